"""A result that comes back from the receipt of a transactional step behaves as in plain Python."""

from dataclasses import replace

import pytest
from sqlalchemy import StaticPool, create_engine, event
from sqlalchemy.orm import sessionmaker

from osprotocol import current_step
from tests.oracle.cases import Case
from tests.oracle.search import Oracle
from tests.oracle.table import as_result
from tests.oracle.values import GROUPS, Storage

SESSIONS = sessionmaker()
TRANSACTIONAL = f"from {__name__} import SESSIONS\n@step(transaction=SESSIONS, retry=1)\ndef make"


@event.listens_for(SESSIONS, "after_commit")
def _lose_the_answer(session):
    """So only the second try returns, with what the receipt has."""
    if session.bind.table_exists and current_step().attempt == 1:
        raise ConnectionError("the answer to the commit is lost")
    session.bind.table_exists = True


@pytest.mark.slow
@pytest.mark.parametrize(
    "number", [n for n, group in enumerate(GROUPS) if any(one.storage == Storage.KEPT for one in group)]
)
def test_a_kind_of_value_comes_back_from_a_receipt(number):
    engine = create_engine("sqlite://", poolclass=StaticPool, connect_args={"check_same_thread": False})
    engine.table_exists = False
    SESSIONS.configure(bind=engine)
    programs = [next(as_result(kind)) for kind in GROUPS[number] if kind.storage == Storage.KEPT]
    try:
        for program in programs:
            source = program.source.replace("@step\nasync def make", TRANSACTIONAL)
            assert source != program.source
            assert Oracle().check(Case(replace(program, source=source))).endings
    finally:
        engine.dispose()
