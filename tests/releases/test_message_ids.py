"""Ids of messages as 62416b8 stored them: with the name, and without the key."""

import pytest

from osprotocol import connect
from tests.releases import dumps


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def dump(request, tmp_path):
    store = request.param
    table = "messages" if store == "sqlite" else "recorded_release.messages"
    changed = tmp_path / f"{store}.sql"
    changed.write_text(
        dumps.read(dumps.path_of("62416b8", store))
        + f"""UPDATE {table} SET sent_as = '["word","m1"]' WHERE value = '"one"';""",
        encoding="utf-8",
    )
    return changed


def audited(client) -> int:
    """A message that is stored leaves an audit record; a repetition does not."""
    return len(client._engine.store.loop_reader.rows("whole_audit"))


async def test_an_id_of_a_release_counts_once_for_its_key_only(url):
    async with connect(url, worker=False) as client:
        before, accepted = audited(client), []
        for key in ("tally", "other", "other", "tally"):
            await client.send("word", "one", key=key, id="m1")
            accepted.append(audited(client) - before)
        assert accepted == [0, 1, 1, 1]


async def test_a_process_of_a_release_recognizes_a_new_id(url):
    async with connect(url, worker=False) as client:
        await client.send("word", "three", key="tally", id="m3")
        its_id, topic = '["word","m3"]', '["word","tally"]'  # the release relies on the unique column alone
        assert client._engine.store.loop_reader.query("sent_call", its_id, its_id, topic)
