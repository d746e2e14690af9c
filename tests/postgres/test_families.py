"""Parents, their children and short ids on PostgreSQL."""

import pytest

from tests.postgres.harness import connect_shared, new_schema
from tests.server.families import OF_CONSOLE, OF_TERMINAL, more_children_take_no_more_queries, scene


@pytest.mark.parametrize("fact", [*OF_CONSOLE, *OF_TERMINAL])
async def test_on_postgres(fact, server, capsys, monkeypatch):
    url = f"{server.url}?schema={new_schema()}"
    async with scene(connect_shared(url), url, capsys, monkeypatch) as it:
        await fact(it)


@pytest.mark.usefixtures("only_when_told")
async def test_more_children_take_no_more_queries(server, capsys, monkeypatch):
    url = f"{server.url}?schema={new_schema()}"
    async with scene(connect_shared(url), url, capsys, monkeypatch) as it:
        await more_children_take_no_more_queries(it)
