"""An upgrade converts the rows that releases stored in another spelling, on both engines."""

import contextlib
import json

import apsw
import pytest

from osprotocol import connect
from osprotocol._engine.views.worker_details import read_worker_details
from osprotocol._lifecycle.interrupts import is_interrupt
from tests.postgres.harness import new_schema
from tests.releases import databases, dumps
from tests.releases.agent_runs import DUMP_BY_RELEASE
from tests.releases.checkouts import checked_out
from tests.releases.old_workers import PREVIOUS_RELEASE, sql


def each_engine(*dump_pairs):
    """The dumps of these pairs of a release, and the release that has started the runs."""
    cases = [
        pytest.param(dumps.path_of(release, store, started_by), marks=marks, id=f"{store}-{started_by}")
        for release, started_by in dump_pairs
        for store, marks in (("sqlite", []), ("postgres", [pytest.mark.postgres]))
    ]
    return pytest.mark.parametrize("dump", cases)


def execute(url, text):
    if url.startswith("postgres"):
        return sql(url, text)
    with contextlib.closing(apsw.Connection(url)) as connection:
        return connection.execute(text).fetchall()


@pytest.fixture(autouse=True)
def quick_upgrade(url, request):
    if url.startswith("postgres"):
        request.getfixturevalue("no_observation")


@each_engine(("62416b8", "376b92e"), ("62416b8", "62416b8"))
async def test_a_worker_of_the_first_release_is_listed_with_its_workflows(url):
    [(worker_id, stored)] = execute(url, "SELECT id, workflows FROM workers")
    async with connect(url, worker=False) as client:
        [worker] = await client.workers()
        details = (await client._engine.readers.read(read_worker_details))[worker_id]
    assert [*worker.workflows] == sorted(details.definition_by_workflow) == sorted(json.loads(stored)) != []


@each_engine(("f22270a5", "f22270a5"))
async def test_the_settings_that_nothing_reads_are_deleted(url):
    names = ("problems mailto:ops@example.com", "client of token 7", "limit problems")
    execute(url, "INSERT INTO settings VALUES " + ", ".join(f"('{name}', '{{}}')" for name in names))
    async with connect(url, worker=False):
        pass
    assert {name for (name,) in execute(url, "SELECT name FROM settings")} & {*names} == {"limit problems"}


async def open_inputs(url):
    """For each open input, whether it takes approve and reject."""
    async with connect(url, worker=False) as client:
        return [is_interrupt(request) async for request in client.requests() if request.kind == "input"]


@pytest.mark.parametrize("dump", [DUMP_BY_RELEASE["a2245f52"]], ids=["agents"])
async def test_the_interrupts_in_a_file_are_marked(url):
    assert await open_inputs(url) == [True] * 5


@pytest.mark.postgres
@pytest.mark.parametrize("dump", [DUMP_BY_RELEASE["a2245f52"]], ids=["agents"])
@pytest.mark.parametrize("moved_by", ["a2245f52", PREVIOUS_RELEASE])
async def test_the_interrupts_in_a_schema_are_marked(url, moved_by, server):
    target = f"{server.url}?schema={new_schema()}"
    databases.osp(checked_out(moved_by), "move", url, target)
    assert await open_inputs(target) == [True] * 5


@each_engine(("a2245f52", "a2245f52"))
async def test_other_inputs_are_not_marked(url):
    assert set(await open_inputs(url)) == {False}
