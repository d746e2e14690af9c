"""``if interrupt(...)`` gets True from approve, and False from reject."""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from langgraph.types import interrupt

from osprotocol import connect, testing, workflow
from osprotocol.errors import RequestClosedError, RequestNotFoundError
from tests.agents.langgraph_flows import IN_STEPS, REPLAYED, flow_of
from tests.agents.suite.langgraph_programs import Log, chain
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents
PLACES = {name: make for name, make in (IN_STEPS | REPLAYED).items() if name != "tool with a checkpointer"}


@pytest.mark.parametrize("place", PLACES)
def test_votes_are_the_values_of_interrupts(place):
    got = []

    def pay(_):
        got[:] = interrupt("Pay?"), interrupt({"amount": 5}), interrupt("Sure?", response_schema=bool)

    with testing.blocking() as client:
        run = client.start(PLACES[place](pay))
        run.reject()
        run.approve()
        run.reject()
        run.result()
    assert got == [False, True, False]


@pytest.mark.parametrize("ending", ["expired", "cancelled"])
def test_a_late_vote_does_not_count_and_a_retry_asks_again(ending):
    graph = chain(Log, ("pay", lambda _: {"log": ["paid" if interrupt("Pay?") else "declined"]}))
    with testing.blocking() as client:
        run = client.start(flow_of(graph, timeout=60))
        [request] = run.requests
        if ending == "cancelled":
            run.cancel()
        run.wait()
        with pytest.raises(RequestClosedError, match=ending):
            request.approve()
        again = run.retry()
        again.reject()
        assert "declined" in again.result()


def test_the_interrupt_of_a_fork_takes_a_vote():
    graph = chain(Log, ("pay", lambda _: {"log": ["paid" if interrupt("Pay?") else "declined"]}))
    with testing.blocking() as client:
        run = client.start(flow_of(graph))
        run.approve()
        run.result()
        fork = run.fork(after_step=run.steps()[0].key)
        fork.reject()
        assert "declined" in fork.result()


@workflow
async def hosts_an_input(ctx):
    async def ask(depth):
        await (ctx.host(ask(depth - 1), key="interrupt 1") if depth else ctx.wait_for_input("Pay?", Any))

    await ask(2)


def test_other_schemas_and_other_hosted_inputs_take_no_vote():
    with testing.blocking() as client:
        for flow in (PLACES["node"](lambda _: interrupt("How much?", response_schema=int)), hosts_an_input):
            with pytest.raises(RequestNotFoundError):
                client.start(flow).approve()


@pytest.mark.slow
@pytest.mark.parametrize("release", ["762eaf45", "f22270a5", "a2245f52"])
async def test_an_interrupt_that_a_release_left_waiting_takes_a_vote(tmp_path, release):
    if not is_in_history(release):
        pytest.skip("git lacks the release")
    for checkout in (shared_checkout(release), ROOT):
        execute(tmp_path, checkout)
        async with connect(tmp_path / "runs.db") as client:
            [request] = (await client.requests()).items
            await request.reject()
    assert execute(tmp_path, ROOT) == "False False\n"


def execute(folder, checkout):
    done = subprocess.run(
        [sys.executable, "-P", Path(__file__).with_name("langgraph_old_interrupts.py")],
        cwd=folder, env=environment_of(checkout), capture_output=True, text=True, check=False, timeout=PATIENCE_S,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return done.stdout
