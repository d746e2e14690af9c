"""A request is sent again only where that is safe, and then it counts once."""

import asyncio

import pytest

from osprotocol.connect import connect
from osprotocol.context import Context
from osprotocol.errors import TooManyRequestsError, UnreachableError
from tests.http.servers import LossyProxy, asks, defined, echo, site, until


async def replies(ctx: Context) -> None:
    (await ctx.wait_for_call("ping")).reply("pong")


@pytest.mark.slow
async def test_a_start_whose_answer_was_lost_is_one_run() -> None:
    """When the answer of a start is lost it is sent again, and there is one run."""
    async with LossyProxy() as proxy, site(allow_hosts=(f"127.0.0.1:{proxy.port}",)) as s, defined(echo) as workflow:
        proxy.to = s.served.port
        async with connect(f"http://127.0.0.1:{proxy.port}", token=await s.token()) as client:
            proxy.lose = 2
            execution = await client.create_run(workflow, "a").start()
            assert await execution.result == "a"
            assert [run.id for run in (await client.runs()).items] == [execution.id]
        assert proxy.requests.count("POST /api/v1/runs HTTP/1.1") == 3


@pytest.mark.slow
async def test_an_answer_whose_confirmation_was_lost_counts_once() -> None:
    """When the confirmation of a vote without a request id is lost it is sent again, and is one vote."""
    async with LossyProxy() as proxy, site(allow_hosts=(f"127.0.0.1:{proxy.port}",)) as s, defined(asks) as workflow:
        proxy.to = s.served.port
        async with connect(f"http://127.0.0.1:{proxy.port}", token=await s.token()) as client:
            execution = await client.create_run(workflow).start()
            await until(lambda: execution.requests)
            proxy.lose = 1
            request = await execution.approve("fine")
            assert [(response.by, response.reason) for response in request.responses] == [("ann", "fine")]
            assert await execution.result == "approved"


async def test_it_gives_up_after_some_tries(monkeypatch: pytest.MonkeyPatch) -> None:
    """When no answer comes through, it gives up after a few tries and says so."""
    monkeypatch.setattr("osprotocol._http.transport._RETRY_DELAYS_S", (0.0, 0.0, 0.0))
    async with LossyProxy() as proxy, site(allow_hosts=(f"127.0.0.1:{proxy.port}",)) as s, defined(echo) as workflow:
        proxy.to = s.served.port
        async with connect(f"http://127.0.0.1:{proxy.port}", token=await s.token()) as client:
            proxy.lose = 1_000
            with pytest.raises(UnreachableError):
                await client.create_run(workflow, "a").start()
            assert 1 < proxy.requests.count("POST /api/v1/runs HTTP/1.1") < 10
            proxy.lose = 0
            assert len((await client.runs()).items) == 1


@pytest.mark.slow
async def test_a_call_waits_for_the_server_until_its_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """A call outlasts an outage at which other requests give up."""
    monkeypatch.setattr("osprotocol._http.transport._RETRY_DELAYS_S", (0.0,))
    async with LossyProxy() as proxy, site(allow_hosts=(f"127.0.0.1:{proxy.port}",)) as s, defined(replies) as workflow:
        proxy.to = s.served.port
        async with connect(f"http://127.0.0.1:{proxy.port}", token=await s.token()) as client:
            execution = await client.create_run(workflow).start()
            proxy.lose = 5
            assert await execution.call("ping") == "pong"
            proxy.lose = 1_000
            with pytest.raises(UnreachableError):
                await execution.call("ping", timeout=0.001)


async def test_a_question_waits_for_a_server_that_restarts() -> None:
    """A question asked while the server restarts is answered by the next one."""
    async with site() as s:
        await s.served.close()
        asking = asyncio.ensure_future(s.client.runs())
        await asyncio.sleep(0)
        await s.serve_again()
        assert (await asking).items == ()


async def test_a_delete_is_sent_once() -> None:
    """A delete that meets no server is not sent again: it is an UnreachableError at once."""
    async with site() as s, defined(echo) as workflow:
        execution = await s.client.create_run(workflow, "a").start()
        await execution.result
        await s.served.close()
        with pytest.raises(UnreachableError):
            await s.client.delete(execution.id)
        await s.serve_again()
        await s.client.delete(execution.id)
        assert (await s.client.runs()).items == ()


@pytest.mark.slow
async def test_too_many_requests_are_asked_again_later() -> None:
    """A refusal that says when to come back is obeyed, and the question asked again then."""
    async with site() as s:
        throttle = s.served.app.state.authenticator.rate_limiter
        [token] = await s.served.services.tokens.all("ann")

        def ask_for_ever() -> None:
            while True:
                throttle.check_request(f"token {token.id}", "GET", "/")

        with pytest.raises(TooManyRequestsError):
            ask_for_ever()
        assert (await s.client.runs()).items == ()
