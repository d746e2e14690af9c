"""Parents, their children and short ids on SQLite, and through a server."""

import pytest

from osprotocol import testing
from tests.server.families import OF_CONSOLE, OF_TERMINAL, more_children_take_no_more_queries, scene

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fact", [*OF_CONSOLE, *OF_TERMINAL])
async def test_on_sqlite(fact, tmp_path, capsys, monkeypatch):
    path = tmp_path / "runs.db"
    async with scene(testing.connect(path=path, autojump=False), str(path), capsys, monkeypatch) as it:
        await fact(it)


@pytest.mark.parametrize("fact", OF_TERMINAL)
async def test_through_a_server(fact, capsys, monkeypatch):
    async with scene(testing.connect(autojump=False), None, capsys, monkeypatch) as it:
        await fact(it)


@pytest.mark.usefixtures("only_when_told")
async def test_more_children_take_no_more_queries(tmp_path, capsys, monkeypatch):
    path = tmp_path / "runs.db"
    async with scene(testing.connect(path=path, autojump=False), str(path), capsys, monkeypatch) as it:
        await more_children_take_no_more_queries(it)
