"""A secret in every kind of value, and every route as each kind of person, on a server that lacks the code."""

import asyncio
import re
from contextlib import suppress
from dataclasses import dataclass
from importlib import import_module
from itertools import product
from typing import Annotated, Any

import pytest
from pydantic import BaseModel, Field
from typing_extensions import TypedDict

from osprotocol import Context, TerminalError, current_step, step, task, workflow
from osprotocol.server.console.pages.run_tabs import HISTORY_FILTERS, TABS
from tests.server.agents.calls import a2a, call
from tests.server.security.permissions import declared
from tests.server.security.world import ROLES, RawStream, World, world

pytestmark = pytest.mark.slow

Pin = Annotated[str, Field(json_schema_extra={"writeOnly": True})]
LARGE = "x " * 33_000
KINDS = {
    *("input", "bare", "chapter", "result", "step", "keyed", "union", "typed", "large", "child", "started", "state"),
    *("part", "live", "raised", "message", "call", "reply", "payload", "edit", "answer", "schedule", "http"),
    *("largeinput", "largechild", "largestate", "largeanswer"),
}
"""Each secret is ``canary-KIND``. Nobody sees that of the kind ``argument``, because it is not stored."""
QUERIES = {
    "/runs/{run_id}": [f"?tab={tab}" for tab in (*TABS, *HISTORY_FILTERS)],
    "/runs": ["", "?arguments=canary"],
    "/api/v1/runs": ["", "?arguments=canary"],
    "/api/v1/events": ["?limit=200", "?after=200&limit=200"],
    "/api/v1/requests": ["", "?open=false"],
    "/inbox": ["?view=all", "?view=done"],
    "/find": ["?q=canary", "?q=Kim"],
}


class Card(BaseModel):
    holder: str = "Kim"
    pin: Pin
    note: str = ""


class Door(TypedDict):
    code: Annotated[str, Field(json_schema_extra={"format": "password"})]


@dataclass
class Wallet:
    by_name: dict[str, Card]
    mixed: list[int | Card]
    door: Door


class DeclinedError(TerminalError):
    card: Card


def card(kind: str) -> Card:
    return Card(pin=f"canary-{kind}", note=LARGE if kind.startswith("large") else "x " * 1_100 * (kind == "input"))


@step
async def issue(kind: str) -> Card:
    current_step().send({"cards": [card("part")]})
    return card(kind)


@step
async def fill() -> Wallet:
    return Wallet({str(key): card("keyed") for key in range(40)}, [1, card("union")], {"code": "canary-typed"})


@step(raises=(DeclinedError,))
async def decline(pin: Pin, door: Door, anything: Any) -> None:
    error = DeclinedError("declined")
    error.card = card("raised")
    raise error


@task(name="planted-elsewhere")
async def elsewhere(given: Card) -> Card:
    return given


@workflow(name="planted", keep_stream=True)
async def planted(ctx: Context, given: Card, pin: Pin) -> Pin:
    if given.pin == "canary-input":
        await ctx.continue_with(card("chapter"), pin)
    await ctx.gather(ctx.step(fill), ctx.map(issue, ["step", "large"]))
    with suppress(DeclinedError):
        await ctx.step(decline, "canary-argument", {"code": "canary-argument"}, [card("argument")])
    await ctx.first(ctx.run(elsewhere, card("child")), ctx.sleep(3_600))
    await ctx.host(ctx.run(elsewhere, card("largechild")))
    await ctx.start(elsewhere, card("started"))
    ctx.publish(small=card("state"), large=card("largestate"))
    ctx.log("drawn", values=str((ctx.now(), ctx.uuid(), ctx.random(), ctx.patched("new"))))
    ctx.report_progress(1, 2)
    await ctx.wait_for_message("card")
    (await ctx.wait_for_call("card")).reply(card("reply"))
    await ctx.wait_for_approval("Issue?", payload={"old": card("payload")}, edit=dict)
    await ctx.wait_for_input("Which?", dict)
    await ctx.wait_for_input("And?", dict)
    return "canary-result"


@workflow(name="planted-fails")
async def fails(ctx: Context, given: Card) -> None:
    await ctx.step(issue, "step")
    raise TerminalError("declined")


@task(name="planted-live")
async def live() -> None:
    current_step().send(card("live"))
    await asyncio.Event().wait()


async def plant(it: World) -> str:
    """Make runs that have all `KINDS` but ``live``, and return the id of the one that uses every operation."""
    run = await planted.start(card("input"), "canary-bare")
    await it.client.clock.settle()
    await run.send("card", card("message"))
    await run.call("card", card("call"))
    await it.client.clock.settle()
    await run.approve(by="approver", value={"old": {"pin": "canary-edit"}, "new": card("edit")})
    for kind in ("answer", "largeanswer"):
        await it.client.clock.settle()
        await run.respond(card(kind), by="approver")
    assert await run.result == "canary-result"
    failed = await it.client.get(await it.start("operator", fails.name, {"given": {"pin": "canary-http"}}))
    await failed.retry()
    await (await fails.start(card("largeinput"))).fork()
    await it.client.schedule("planted", "* * * * *", fails.create_run(card("schedule")))
    await it.client.clock.advance(60)
    await it.client.clock.settle()
    return run.id


async def addresses(it: World, main: str, runs: list[str]) -> list[tuple[str, str]]:
    """Every method and path of the app, with each thing that a path can name."""
    requests = [one.id for one in await it.client.requests(open=None)]
    named = {"run_id": runs, "request_id": requests}
    found = []
    for method, path, _ in declared(it.app.routes):
        names = re.findall(r"\{(\w+)", path)
        choices = [named.get(name, ["planted"]) if method == "GET" else ["none"] for name in names]
        for *values, query in product(*choices, QUERIES.get(path, [""])):
            if path != "/runs/{run_id}" or main in values or (query == "?tab=values" and values[0] in runs[:3]):
                found.append((method, path.format(**dict(zip(names, values, strict=True))) + query))
    for one in await (await it.client.get(main)).steps():
        found.append(("GET", f"/runs/{main}?step={one.key}"))
        found += [("GET", f"/api/v1/runs/{main}/values/{one.large.digest}")] if one.large else []
    return sorted(found, key=lambda one: one[1] == "/sign-out")


async def streamed(it: World, person: str, path: str, until: bytes) -> str:
    headers = {"Authorization": f"Bearer {it.secrets[person]}"} | ({} if "stream" in path else {"Last-Event-ID": "0"})
    stream = RawStream(it.app, f"/api/v1{path}", headers)
    await stream.until(until)
    await stream.close()
    return stream.received.decode()


async def test_no_route_shows_a_secret_to_a_viewer_or_fails(client, monkeypatch):
    async with world(given=client) as it:
        main = await plant(it)
        runs = [one.id async for one in client.runs()]
        table, running = await addresses(it, main, runs), await live.start()
        await streamed(it, "admin", f"/runs/{running.id}/stream", b"Kim")
        for person, role in (("limited-viewer", "viewer"), ("limited-operator", "operator")):
            await it.services.users.add(person, [role], workflows=[planted.name, live.name], by="setup")
            await it.add_token(person, person, role)
        for name, registry in (("workflow", "_workflows"), ("_definition.known_steps", "_steps")):
            module = import_module(f"osprotocol.{name}")
            monkeypatch.setattr(module, registry, type(getattr(module, registry))())
        monkeypatch.setattr("osprotocol._engine.views.arguments.SECRETS_SETTING_PREFIX", "no worker has stored ")

        for person in (*ROLES, "limited-viewer", "limited-operator"):
            browser, program, texts = await it.browser(person), it.http(person), {}
            for method, path in table:
                answer = await (program if path.startswith("/api/") else browser).request(method, path)
                assert answer.status_code < 500, (person, method, path)
                texts[f"{method} {path}"] = answer.text
            for run in runs:
                texts[f"MCP {run}"] = str(await call(it, person, "get_run", run=run))
                texts[f"A2A {run}"] = str(await a2a(it, person, "GetTask", id=run))
            for path, until in (
                ("/events", live.name.encode()),
                (f"/runs/{main}/events", b"run.completed"),
                (f"/runs/{running.id}/events", b"Kim"),
                (f"/runs/{running.id}/stream", b"Kim"),
            ):
                texts[f"SSE {path}"] = await streamed(it, person, path, until)

            seen = {(where, kind) for where, text in texts.items() for kind in re.findall(r"canary-(\w+)", text)}
            assert sorted(one for one in seen if "viewer" in person or "/audit" in one[0]) == [], person
            assert not any(run in texts["GET /api/v1/runs?arguments=canary"] for run in runs)
            if person in ("operator", "approver", "admin"):
                assert {kind for _, kind in seen} >= KINDS
            elif "limited" in person:
                assert [where for where, text in texts.items() if elsewhere.name in text] == []
        await running.cancel()
        await it.app.state.mcp.close()
