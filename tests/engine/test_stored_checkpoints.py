"""What deleting, moving and restoring do to checkpoints, on both engines."""

from datetime import timedelta

import pytest

from osprotocol import _transfer, connect, current_step, task
from osprotocol._postgres.connections.address import parse_address
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import connect_shared, new_schema
from tests.postgres.step_rows import count
from tests.processes.waiting import until

pytestmark = pytest.mark.slow
is_down = [True]


async def load() -> str | None:
    if is_down[0]:
        current_step().save_checkpoint("half")
        raise OSError("down")
    return current_step().checkpoint


loading = task(name="stored-load")(load)
kept_for_a_day = task(name="stored-load-kept", keep=timedelta(days=1))(load)


@pytest.fixture
def schema(request):
    return lambda: f"{request.getfixturevalue('server').url}?schema={new_schema()}"


@pytest.fixture(params=["file", pytest.param("postgres", marks=pytest.mark.postgres)])
def url(request, tmp_path, schema):
    return tmp_path / "runs.db" if request.param == "file" else schema()


async def fail_halfway(url, definition=loading):
    """Return a failed run whose checkpoint is stored. Later tries return the checkpoint that they get."""
    is_down[0] = True
    run = await definition.start()
    await until(lambda: run.status.is_final)
    assert count(url, "checkpoints") == 1
    is_down[0] = False
    return run


async def result_of_retry(url, run_id):
    async with connect(url) as client:
        return await (await (await client.get(run_id)).retry()).result


async def test_deleting_a_run_deletes_its_checkpoint(url):
    async with connect(url) as client:
        await client.delete((await fail_halfway(url)).id)
    assert count(url, "checkpoints") == 0


async def test_a_prune_deletes_checkpoints(url):
    async with connect(url) as client:
        await fail_halfway(url)
        await client.prune(older_than=0)
    assert count(url, "checkpoints") == 0


async def test_a_checkpoint_is_kept_as_long_as_its_run(url):
    async with connect_shared(url) as client:
        await fail_halfway(url, kept_for_a_day)
        await client.clock.advance(timedelta(hours=23))
        assert count(url, "checkpoints") == 1
        await client.clock.advance(timedelta(hours=2))
        assert (count(url, "runs"), count(url, "checkpoints")) == (0, 0)


async def test_a_run_with_the_id_of_a_deleted_one_starts_over(url):
    keyed = loading.with_options(key="shop")
    async with connect(url) as client:
        first = await fail_halfway(url, keyed)
        await client.delete(first.id)
        second = await keyed.start()
        assert (second.id, await second.result) == (first.id, None)


@pytest.mark.postgres
async def test_a_step_continues_after_a_move(tmp_path, schema):
    file, target = tmp_path / "runs.db", schema()
    async with connect(file):
        run = await fail_halfway(file)
    _transfer.move(file, parse_address(target))
    assert await result_of_retry(target, run.id) == "half"


@pytest.fixture
def restore(url, tmp_path, schema):
    """Restores the file ``backup.db`` as the manual describes, and returns the URL of the result."""

    def restored():
        if url == tmp_path / "runs.db":
            return tmp_path / "backup.db"
        _transfer.move(tmp_path / "backup.db", parse_address(target := schema()))
        return target

    return restored


async def back_up_a_failure(url, folder):
    async with connect(url) as client:
        run = await fail_halfway(url)
        await client.backup(folder / "backup.db")
    return run.id


async def test_a_step_starts_over_after_a_restore(url, tmp_path, restore):
    run_id = await back_up_a_failure(url, tmp_path)
    assert await result_of_retry(restore(), run_id) is None
    assert await result_of_retry(url, run_id) == "half"


async def test_a_retry_that_precedes_the_first_worker_of_a_restore_starts_over(url, tmp_path, restore):
    run_id = await back_up_a_failure(url, tmp_path)
    restored = restore()
    async with connect(restored, worker=False) as client:
        retry = await (await client.get(run_id)).retry()
    async with connect(restored) as client:
        assert await (await client.get(retry.id)).result is None


async def test_a_restored_backup_shows_no_checkpoint(url, tmp_path, restore):
    run_id = await back_up_a_failure(url, tmp_path)
    async with connect(restore(), worker=False) as client:
        assert [record.checkpoint for record in await (await client.get(run_id)).steps()] == [None]
