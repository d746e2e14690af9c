"""With the guide's hook, no step inherits another's `scoped_session`, and none keeps a connection."""

from unittest import mock

import pytest
from sqlalchemy import create_engine, text

from osprotocol import task, testing
from osprotocol._definition.hooks import step_hooks
from tests.docs.recipes.pages import EXAMPLES

guide = {}


@task(name="scoped_session.enroll")
def enroll(number: int, ending: str) -> None:
    session = guide["Session"]
    session.execute(text("INSERT INTO members VALUES (:number)"), {"number": number})
    if ending == "raise":
        raise ValueError("the card was declined")
    if ending == "commit":
        session.commit()


@pytest.mark.parametrize("ending", ["raise", "return"])
async def test_a_later_task_commits_only_its_own_rows(tmp_path, ending):
    engine = create_engine(f"sqlite:///{tmp_path}/club.db")
    with engine.begin() as connection:
        connection.execute(text("CREATE TABLE members (number)"))
    with mock.patch.dict(step_hooks), mock.patch.dict(guide, __name__="guide"):
        exec(EXAMPLES["scoped-session"].code, guide)
        guide["Session"].configure(bind=engine)
        async with testing.connect():
            await (await enroll.start(1, ending)).wait()
            assert engine.pool.checkedout() == 0
            await (await enroll.start(2, "commit")).result
    with engine.connect() as connection:
        assert connection.scalars(text("SELECT number FROM members")).all() == [2]
    engine.dispose()
