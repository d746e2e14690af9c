"""Votes that a release stored replay as recorded, although today's rules would reject them."""

import asyncio
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from osprotocol import connect
from tests.releases.catalog import RELEASES
from tests.releases.votes import program
from tests.services.opening import services_of

RESULTS = {
    "address": "approved 500 by ['ann', 'ann@example.org']",
    "invisible": "approved 500 by ['ann', 'ann\\u200b']",
    "editor": "approved 95000 by ['ann']",
    "excluded": "approved 500 by ['ann']",
}


@pytest.fixture(params=RELEASES[:2])
def dump(request):
    return Path(program.__file__).with_name(f"sqlite-{request.param}.sql")


@asynccontextmanager
async def upgraded(url):
    async with connect(url) as client:
        await services_of(client).users.change("ann", account="ann@example.org", by="tests")
        yield client


async def runs_in(client, state):
    """The runs in a state of `program.write`, by case."""
    named = {run.labels["case"]: run.id async for run in client.runs()}
    found = {name.split("-")[0]: await client.get(run_id) for name, run_id in named.items() if name.endswith(state)}
    assert set(program.OF_FIRST_RELEASE) <= found.keys()
    return found


async def finish(execution):
    async def go_on(request):
        assert request.prompt == "Go on?"
        await request.approve(by="cy")

    async with asyncio.timeout(60):
        await execution.attend(go_on)
        return await execution.result


@pytest.mark.parametrize("state", ["used", "unseen"])
async def test_a_closed_request_gives_the_code_the_same(url, state):
    async with upgraded(url) as client:
        for case, execution in (await runs_in(client, state)).items():
            assert await finish(execution) == RESULTS[case]


async def test_a_retry_keeps_the_decision(url):
    async with upgraded(url) as client:
        for case, execution in (await runs_in(client, "failed")).items():
            assert await finish(await execution.retry(by="ann")) == RESULTS[case]


@pytest.mark.parametrize("dump", [RELEASES[1]], indirect=True)
async def test_a_fork_keeps_a_decision_that_its_person_could_have_made(url):
    async with upgraded(url) as client:
        execution = (await runs_in(client, "used"))["excluded"]
        await finish(execution)
        assert await finish(await execution.fork("pay", by="cy")) == RESULTS["excluded"]


async def test_an_open_request_that_counted_one_person_twice_can_be_finished(url):
    """It needs a second person now. That is reported, and a reassignment brings one in."""
    async with upgraded(url) as client:
        runs, services = await runs_in(client, "open"), services_of(client)
        twice = [runs[case] for case in program.OF_FIRST_RELEASE]
        short = {
            request_id for request_id, problem in await services.open_requests.problems() if problem.kind == "quorum"
        }
        assert short == {one.requests[0].id for one in twice}
        await services.reassignment.reassign("ann", "b\ufffcob", by="admin")
        for execution in twice:
            await execution.approve(by="b\ufffcob")
            assert await finish(execution) == "approved 500 by ['ann', 'b\ufffcob']"


async def test_a_user_of_a_release_with_an_invisible_character_is_still_found(url):
    async with upgraded(url) as client:
        assert (await services_of(client).users.find("B\ufffcob")).name == "b\ufffcob"
