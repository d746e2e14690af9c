"""Webhooks that go out: what a server sends, to a receiver that checks it as Standard Webhooks say."""

import json
from datetime import timedelta
from pathlib import Path
from typing import Any

from osprotocol import Context, connect, testing, workflow
from osprotocol._foundation.clock import US_PER_S
from osprotocol._services.background import SendResult
from osprotocol._services.services import Services
from osprotocol._services.webhooks.dispatcher import WebhookDispatcher
from osprotocol.server.outbound.webhooks import WebhookSender
from tests.processes.waiting import until_it
from tests.receiving import Receiving
from tests.server.outbound.webhooks import ADDRESS, quick, serving, told
from tests.services.opening import engine_of, services_of


async def told_all(services: Services) -> bool:
    return (await services.webhooks.info("ci")).oldest_at is None


async def is_off(services: Services) -> bool:
    return (await services.webhooks.info("ci")).off_at is not None


async def test_retry_after_holds_back_the_messages_of_all_runs() -> None:
    async with testing.connect(autojump=False) as client:
        tried = list[str]()

        async def send(webhook: Any, deliveries: list[Any]) -> list[SendResult]:
            tried.extend(one.id for one in deliveries)
            return [SendResult("answered 429", wait_us=600 * US_PER_S) for _ in deliveries]

        await services_of(client).webhooks.set(
            "ci", "https://ci.example.org", ("run.started",), private=False, by="ann"
        )
        dispatcher, counts = WebhookDispatcher(engine_of(client).database, "ci", send, ADDRESS), list[int]()
        for seconds in (0, 599, 1):
            await client.clock.advance(timedelta(seconds=seconds))
            await quick.start()
            await dispatcher.work()
            counts.append(len(tried))
        assert counts == [1, 1, 4]


async def test_a_run_is_told_in_order_signed_and_without_its_data(tmp_path: Path) -> None:
    """With a link to the request, or to the run; the id of a message is made of its run and event."""
    async with connect(tmp_path / "runs.db") as client, Receiving() as ci, serving(client) as services:
        secret = await services.webhooks.set("ci", ci.url, (), private=True, by="ann")
        assert secret is not None
        run = await told.start("Tokyo")
        received = [await ci.next() for _ in range(2)]
        [request] = run.requests
        await run.approve(by="ann")
        received += [await ci.next() for _ in range(2)]
        messages = [one.verified(secret) for one in received]
        common = {"runId": run.id, "workflow": "told"}
        assert messages[0] == {
            "type": "run.started",
            "timestamp": messages[0]["timestamp"],
            "data": {**common, "number": 1, "status": "pending", "url": f"{ADDRESS}/runs/{run.id}"},
        }
        asked = {"requestId": request.id, "kind": "approval", "url": f"{ADDRESS}/requests/{request.id}"}
        assert messages[1]["data"].items() >= {**common, **asked, "outcome": None}.items()
        assert messages[2]["data"].items() >= {**common, **asked, "outcome": "approved"}.items()
        kinds = [message["type"] for message in messages]
        assert kinds == ["run.started", "request.opened", "request.closed", "run.completed"]
        ids = [one.headers["webhook-id"] for one in received]
        assert ids == [f"{run.id}-{message['data']['number']}" for message in messages]
        assert not any(b"Tokyo" in one.body for one in received)


@workflow(name="told.failing")
async def failing(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?")
    raise ValueError("no money")


async def test_a_request_is_told_once_however_often_its_run_is_retried(tmp_path: Path) -> None:
    """The journal of the new run has it too, but nobody is asked again."""
    async with connect(tmp_path / "runs.db") as client, Receiving() as ci, serving(client) as services:
        await services.webhooks.set("ci", ci.url, ["request.opened", "run.failed"], private=True, by="ann")
        first = await failing.start()
        received = [await ci.next()]
        await first.approve(by="ann")
        received.append(await ci.next())
        await first.retry()
        received.append(await ci.next())
        assert [json.loads(one.body)["type"] for one in received] == ["request.opened", "run.failed", "run.failed"]


async def test_what_an_endpoint_missed_arrives_when_it_is_up_again(tmp_path: Path) -> None:
    """Also what happened while no server ran; the same message has the same id."""
    async with connect(tmp_path / "runs.db") as client, Receiving(500) as ci:
        async with serving(client) as services:
            await services.webhooks.set("ci", ci.url, ["run.completed"], private=True, by="ann")
            await (await quick.start()).result
            refused = await ci.next()
        await (await quick.start()).result
        ci.status = 200
        async with serving(client) as services:
            await services.webhooks.switch_on("ci", by="ann")
            received = [await ci.next() for _ in range(2)]
            assert refused.headers["webhook-id"] in {one.headers["webhook-id"] for one in received}
            await until_it(lambda: told_all(services))


async def test_after_a_rotation_both_secrets_sign_for_a_day(tmp_path: Path) -> None:
    """So that the receiver can change its own in peace."""
    async with connect(tmp_path / "runs.db") as client, Receiving() as ci, serving(client) as services:
        old = await services.webhooks.set("ci", ci.url, ["run.completed"], private=True, by="ann")
        new = await services.webhooks.rotate_secret("ci", by="ann")
        assert old is not None
        await (await quick.start()).result
        received = await ci.next()
        assert received.verified(old) == received.verified(new)
        webhook = await services.webhooks.find("ci")
        signatures = received.headers["webhook-signature"].split()
        async with WebhookSender(_Later(engine_of(client).clock.now() + 86_401 * US_PER_S)) as sending:
            await sending.test(webhook)
        assert (len(signatures), len((await ci.next()).headers["webhook-signature"].split())) == (2, 1)


class _Later:
    """A clock that shows one instant."""

    def __init__(self, now: int) -> None:
        self._now = now

    def now(self) -> int:
        return self._now

    def call_at(self, when: int, callback: Any) -> Any:
        raise NotImplementedError


async def test_an_endpoint_that_is_gone_switches_its_webhook_off(tmp_path: Path) -> None:
    """It keeps its place, and the audit log has it."""
    async with connect(tmp_path / "runs.db") as client, Receiving(410) as ci, serving(client) as services:
        await services.webhooks.set("ci", ci.url, ["run.completed"], private=True, by="ann")
        await (await quick.start()).result
        await ci.next()
        await until_it(lambda: is_off(services))
        info = await services.webhooks.info("ci")
        assert (info.off_reason, info.waiting) == ("answered 410", 1)
        [entry] = [one for one in await services.audit_log.entries() if one.action == "webhook.off"]
        assert entry.by == "osprotocol"
