"""Webhooks that come in: who may send them, and what becomes of them."""

import base64
import json
from typing import Any

import pytest

from osprotocol import Context, workflow
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol.errors import RunFailedError
from osprotocol.server.routes.receivers import value_at
from osprotocol.server.serve import make_known
from tests.server.routes.senders import SECRET, SIGN, calls, github, now_of, standard
from tests.server.security.world import World, world

EVENT = {"id": "evt_1", "type": "paid", "data": {"object": {"metadata": {"order": "7"}}}}


@workflow(name="webhook.waits")
async def waits(ctx: Context, order: str) -> str:
    paid = await ctx.wait_for_message("shop", dict, key=order)
    return str(paid["type"])


@workflow(name="webhook.started")
async def begun(ctx: Context, event: dict[str, Any]) -> str:
    return str(event["id"])


async def deliver(made: World, headers: dict[str, str], body: bytes, name: str = "shop") -> Any:
    async with made.http() as http:
        given = headers | {"content-type": "application/json"}
        answer = await http.post(f"/webhooks/{name}", content=body, headers=given)
    await made.client.clock.settle()
    return answer


@pytest.mark.parametrize("scheme", SIGN)
async def test_a_signed_delivery_continues_the_run_that_waits_for_it(scheme: str) -> None:
    """By the key that stands in its body, and once however often it is delivered."""
    async with world() as made:
        path = "data.object.metadata.order"
        await made.services.receivers.set(Receiver("shop", scheme, SECRET, path, None), by="root")
        run = await made.client.create_run(waits, "7").start()
        await made.client.clock.settle()
        body = json.dumps(EVENT).encode()
        answers = [await deliver(made, SIGN[scheme](body, now_of(made)), body) for _ in range(2)]
        assert [(one.status_code, one.json()) for one in answers] == [(200, {"runs": 1}), (200, {"runs": 0})]
        assert await run.result == "paid"


@pytest.mark.parametrize("scheme", SIGN)
async def test_a_delivery_that_is_not_signed_by_the_service_is_refused(scheme: str) -> None:
    """Without a signature, with another secret's, for another body, or an old one; nothing is stored."""
    async with world() as made:
        await made.services.receivers.set(Receiver("shop", scheme, SECRET, "id", None), by="root")
        body, now = json.dumps(EVENT).encode(), now_of(made)
        other = base64.b64encode(b"o" * 24).decode()
        wrong = [{}, SIGN[scheme](body, now, other), SIGN[scheme](b"{}", now)]
        wrong += [] if scheme == "github" else [SIGN[scheme](body, now - 301), SIGN[scheme](body, now + 301)]
        answers = [await deliver(made, headers, body) for headers in wrong]
        assert {(one.status_code, one.json()["code"]) for one in answers} == {(401, "invalid-signature")}
        assert made.services.engine.store.loop_reader.rows("SELECT count(*) FROM messages") == [(0,)]


@pytest.mark.parametrize(("prefix", "size"), [("svix", 24), ("webhook", 25), ("webhook", 32)])
async def test_the_headers_of_svix_and_unpadded_secrets_are_accepted(prefix: str, size: int) -> None:
    async with world() as made:
        secret, body = base64.b64encode(b"k" * size).decode(), json.dumps(EVENT).encode()
        await made.services.receivers.set(Receiver("shop", "standard", secret.rstrip("="), "id", None), by="root")
        headers = {name.replace("webhook", prefix): one for name, one in standard(body, now_of(made), secret).items()}
        assert [(await deliver(made, headers, one)).status_code for one in (body, b"{}")] == [200, 401]


async def test_a_delivery_may_start_a_run() -> None:
    """Once, however often it is delivered."""
    async with world() as made:
        await made.services.receivers.set(Receiver("shop", "github", SECRET, None, begun.name), by="root")
        body = json.dumps(EVENT).encode()
        for _ in range(2):
            assert (await deliver(made, github(body, 0), body)).status_code == 200
        (run,) = (await made.client.runs(workflow=begun)).items
        assert await (await made.client.get(run.id, begun)).result == "evt_1"


async def test_an_unknown_receiver_is_not_found() -> None:
    """Whatever is sent there."""
    async with world() as made:
        assert (await deliver(made, {}, b"{}", "nobody")).status_code == 404


async def call(made: World, url: str, body: bytes) -> Any:
    """As a service of another machine does."""
    async with made.http() as http:
        answer = await http.post(url, content=body)
    await made.client.clock.settle()
    return answer


async def test_a_service_answers_at_the_url_that_a_step_gave_it() -> None:
    """Once for each body, whether the step runs on the event loop or in a thread."""
    async with world() as made:
        await make_known(made.services, "http://127.0.0.1:8321")
        run = await made.client.create_run(calls, "Tides").start()
        for body in (b'{"pages": 30}', b'"in linen"'):
            await made.client.clock.settle()
            url = (await run.read_logs())[-1].message
            assert (await call(made, url, body)).json() == {"runs": 1}
            assert (await call(made, url, body)).json() == {"runs": 0}
        assert await run.result == "30 in linen"


async def test_nobody_else_finds_such_a_url() -> None:
    """With another token, for another run or message, or before there was a server, nothing is taken."""
    async with world() as made:
        assert (await call(made, "/webhooks/runs/x/printed?token=", b"{}")).status_code == 401
        await make_known(made.services, "http://127.0.0.1:8321")
        run = await made.client.create_run(calls, "Tides").start()
        await made.client.clock.settle()
        url = (await run.read_logs())[-1].message
        for other in (url[:-1], url.replace("printed", "bound"), url.replace(run.id, "1" * 20), url.split("?")[0]):
            assert (await call(made, other, b"{}")).json()["code"] == "invalid-signature"
        assert (await call(made, url, b"{")).status_code == 422
        assert made.services.engine.store.loop_reader.rows("SELECT count(*) FROM messages") == [(0,)]


async def test_without_a_server_a_step_gets_no_callback_url() -> None:
    """The error says what to start."""
    async with world() as made:
        run = await made.client.create_run(calls, "Tides").start()
        with pytest.raises(RunFailedError, match="osp serve"):
            await run.result


@pytest.mark.parametrize(
    ("path", "found"),
    [
        ("id", "evt_1"),
        ("data.object.metadata.order", "7"),
        ("data", None),
        ("data.missing.order", None),
        ("id.x", None),
    ],
)
def test_a_key_is_found_at_its_path(path: str, found: str | None) -> None:
    """Or nothing is, where there is none."""
    assert value_at(EVENT, path) == found
