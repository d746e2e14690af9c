"""`osp run --url` while its server is down."""

import asyncio

import pytest

from osprotocol._terminal.display import Display
from osprotocol._terminal.hints import Hints
from osprotocol.cli.interactive.follow import Follower
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.session import Session
from osprotocol.errors import UnreachableError
from tests.http.servers import asks, defined, site, until
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def requests_are_tried_once(monkeypatch):
    monkeypatch.setattr("osprotocol._http.transport._RETRY_DELAYS_S", ())


async def follow(s, execution):
    """Return a task that follows the run, once it has reported the run's request."""
    hints = Hints("osp", "asks", is_remote=True)
    follower = Follower(Session(s.served.url), s.client, execution, Interrupts(), Display(), hints)
    following = asyncio.ensure_future(follower.follow_to_end())
    await until(lambda: follower._unanswered_ids)
    return following


async def test_a_run_is_followed_through_a_restart_of_the_server():
    async with site() as s, defined(asks) as workflow:
        execution = await s.client.start(workflow)
        following = await follow(s, execution)
        await s.served.close()
        transport = s.client._engine.transport
        before = transport.finished_count
        await until(lambda: following.done() or transport.finished_count > before + 8)
        await (await s.backend.get(execution.id)).approve(by="bo")
        await s.serve_again()
        assert await following == "completed"


async def test_following_ends_if_the_server_stays_down(monkeypatch):
    monkeypatch.setattr("osprotocol.cli.interactive.follow._SERVER_OUTAGE_S", 0.01)
    async with site() as s, defined(asks) as workflow:
        following = await follow(s, await s.client.start(workflow))
        await s.served.close()
        with pytest.raises(UnreachableError):
            await asyncio.wait_for(following, PATIENCE_S)
