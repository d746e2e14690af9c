"""A transactional step writes its rows exactly once, in the application's PostgreSQL database."""

import psycopg
import pytest
from sqlalchemy import NullPool, create_engine
from sqlalchemy.orm import sessionmaker

from osprotocol import step
from tests.postgres.harness import new_schema
from tests.runtime.receipts.errors import error_of
from tests.runtime.receipts.libraries import LIBRARIES
from tests.runtime.receipts.stories import EXPECTED, played


@pytest.fixture
def url(server):
    name = new_schema()
    with psycopg.connect(server.url, autocommit=True) as owner:
        owner.execute(f"CREATE DATABASE {name}")
    return f"{server.url.rpartition('/')[0]}/{name}".replace("postgresql:", "postgresql+psycopg:")


@pytest.mark.parametrize("library", LIBRARIES)
def test_every_story_leaves_its_rows(library, url, tmp_path):
    assert played(library, url, tmp_path) == EXPECTED


async def test_an_engine_without_transactions_is_rejected(url):
    sessions = sessionmaker(create_engine(url, connect_args={"autocommit": True}, poolclass=NullPool))
    assert "without AUTOCOMMIT" in await error_of(step(transaction=sessions, name="book")(lambda: None))


async def test_a_role_that_may_not_create_the_table_gets_the_statement(server, url):
    role = new_schema()
    with psycopg.connect(server.url, autocommit=True) as owner:
        owner.execute(f"CREATE ROLE {role}")
    engine = create_engine(url, connect_args={"options": f"-c role={role} -c search_path=none"}, poolclass=NullPool)
    error = await error_of(step(transaction=sessionmaker(engine), name="book")(lambda: None))
    assert "create it yourself: CREATE TABLE IF NOT EXISTS osp_receipts" in error
