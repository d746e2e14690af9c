"""What concerns one workflow or run costs no more beside 300 other workflows, counted in lines of our code."""

import asyncio
import hashlib
import hmac
import itertools
import sys
import threading
from collections import Counter
from functools import partial

import pytest
from pydantic import BaseModel

import osprotocol
from osprotocol import Context, File, Retry, TerminalError, current_step, task, workflow
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol._store.callback_urls import ADDRESS_SETTING, SECRET_SETTING
from osprotocol.server.agents.tools import RUN_TOOLS
from osprotocol.workflow import known_workflows
from tests.server.agents import calls
from tests.server.security.permissions import declared
from tests.server.security.world import BASE, world

pytestmark = pytest.mark.counts

OTHERS = 300
OURS = osprotocol.__file__.removesuffix("__init__.py")
OF_THE_WORKER = tuple(f"{OURS}_engine/worker/{name}.py" for name in ("membership", "watchdog"))
"""A worker's registration and its periodic checks concern all of its workflows."""
API, RUN, REQUEST = "/api/v1", "/api/v1/runs/{run_id}", "/api/v1/requests/{request_id}"
START = {"workflow": "large.order", "input": {"state": "ended"}}
PDF = b"%PDF-1.7"

# Each route, with the state of the run that it needs, and its body.
ROUTES = {
    f"GET {API}/workflows/{{name}}": (None, None),
    f"POST {API}/workflows/{{name}}/pause": (None, {}),
    f"POST {API}/workflows/{{name}}/resume": (None, {}),
    f"POST {API}/runs": (None, START),
    f"POST {API}/runs/many": (None, {"workflow": "large.order", "inputs": [START["input"]]}),
    f"GET {API}/runs?workflow={{name}}": (None, None),
    f"GET {API}/statistics/failures?workflow={{name}}": (None, None),
    f"GET {API}/statistics/histogram?workflow={{name}}": (None, None),
    **{f"GET {RUN}{part}": ("ended", None) for part in ("", "/steps", "/logs", "/state", "/events", "/stream")},
    f"GET {RUN}/values/{{digest}}": ("large", None),
    f"DELETE {RUN}": ("ended", None),
    f"POST {RUN}/pause": ("approval", {}),
    f"POST {RUN}/resume": ("paused", {}),
    f"POST {RUN}/cancel": ("approval", {}),
    f"POST {RUN}/retry-now": ("retrying", {}),
    f"POST {RUN}/retry": ("failed", {}),
    f"POST {RUN}/fork": ("failed", {}),
    f"POST {RUN}/requests": ("call", {"kind": "approval", "prompt": "Go?"}),
    f"POST {RUN}/messages": ("approval", {"name": "paid"}),
    f"POST {RUN}/calls": ("call", {"name": "total"}),
    f"POST {API}/messages": (None, {"name": "paid"}),
    f"GET {REQUEST}": ("approval", None),
    f"GET {REQUEST}/files/{{sha256}}": ("approval", None),
    **{f"POST {path}/{vote}": ("approval", {}) for path in (RUN, REQUEST) for vote in ("approve", "reject")},
    **{f"POST {path}/respond": ("input", {"value": "1"}) for path in (RUN, REQUEST)},
    **{f"POST {path}/delegate": ("approval", {"to": "approver"}) for path in (RUN, REQUEST)},
    f"POST {API}/schedules": (None, {**START, "name": "large.order", "rule": "0 0 1 1 *"}),
    **{f"POST {API}/schedules/{{name}}/{verb}": ("scheduled", {}) for verb in ("pause", "resume", "delete", "trigger")},
    f"POST {API}/schedules/{{name}}/backfill": (
        "scheduled",
        {"start": "2020-01-01T00:00:00Z", "end": "2020-01-01T00:01:00Z"},
    ),
    "GET /runs/{run_id}": ("approval", None),
    "GET /runs/{run_id}?tab=values": ("failed", None),
    "GET /runs/{run_id}?tab=timeline": ("held", None),
    "GET /runs/{run_id}/log.txt": ("ended", None),
    "POST /runs/{run_id}/{action}": ("approval", {}),
    "GET /requests/{request_id}": ("approval", None),
    "GET /requests/{request_id}/files/{sha256}": ("approval", None),
    "POST /requests/{request_id}/answer": ("approval", {"decision": "approve", "viewed": "yes"}),
    "POST /requests/{request_id}/delegate": ("approval", {"to": "approver"}),
    "GET /workflows/{name}": ("ended", None),
    "GET /workflows/{name}/start": (None, None),
    "POST /workflows/{name}/start": (None, {}),
    "POST /pauses/{kind}/{name}/{action}": (None, {}),
    "GET /schedules/{name}": ("scheduled", None),
    "POST /schedules/{name}/{action}": ("scheduled", {}),
    "POST /schedules/{name}/trigger": ("scheduled", {}),
    "GET /a2a/{workflow}/.well-known/agent-card.json": (None, None),
}
OF_ALL_WORKFLOWS = {
    "/", "/today", "/find", "/inbox", "/inbox/bulk", "/runs", "/runs/bulk", "/runs/prune", "/requests",
    "/requests/bulk", "/requests/reassign", "/workflows", "/schedules", "/events", "/statistics", "/metrics",
    "/.well-known/agent-card.json",
}  # fmt: skip
"""Paths of the console and of the API."""
OF_NO_WORKFLOW = {
    "workers", "queues", "webhooks", "me", "users", "tokens", "audit", "reach", "settings", "sign-in", "sign-out",
    "healthz", "readyz", "openapi.json", "static", "app.webmanifest", "worker.js",
}  # fmt: skip
"""First segments of paths."""


class Invoice(BaseModel):
    number: int = 0
    lines: list[str] = []


async def prepare(state: str) -> str:
    if state == "retrying":
        raise ConnectionError
    return "x" * 100_000 if state == "large" else state


async def callback_url() -> str:
    return current_step().callback_url("paid")


@workflow(name="large.order", retry=Retry(5, delay_ms=86_400_000, backoff="none", jitter=0))
async def order(ctx: Context, state: str = "ended") -> Invoice:
    match await ctx.step(prepare, state):
        case "approval" | "paused":
            await ctx.wait_for_approval("Pay?", payload={"invoice": File(PDF, "invoice.pdf")}, approvers=["ann"])
        case "input":
            await ctx.wait_for_input("Which?", str)
        case "call":
            (await ctx.wait_for_call("total")).reply(1)
        case "callback":
            ctx.publish(url=await ctx.step(callback_url))
            await ctx.wait_for_message("paid")
        case "failed":
            raise TerminalError("no stock")
    return Invoice()


@task(name="large.bill")
async def bill(invoice: Invoice) -> Invoice:
    return invoice


class Application:
    """A server and a worker, and the ways to use one of their workflows. `values` names the current run."""

    def __init__(self, made, browser):
        self.made = made
        self.client = made.client
        self.browser = browser
        self.values = {"name": order.name, "workflow": order.name, "kind": "workflow", "action": "pause"}
        self.values["sha256"] = hashlib.sha256(PDF).hexdigest()
        self.numbers = itertools.count()

    async def arrange(self, state):
        await self.client.resume_workflow(order.name)
        if state == "held":
            await self.client.pause_workflow(order.name)
        if state == "scheduled":
            await (await self.client.schedule(order.name, "* * * * *", order.create_run())).resume()
        elif state is not None:
            await self._start(state)
        await self.client.clock.settle()

    async def _start(self, state):
        run = await order.start(state)
        await self.client.clock.settle()
        self.values["run_id"] = run.id
        if state in ("approval", "input"):
            request = await self.made.question(run.id)
            self.values |= {"request_id": request.id, "seen": request.seen}
        elif state == "paused":
            await run.pause()
        elif state == "large":
            self.values["digest"] = (await run.steps())[0].large.digest
        elif state == "callback":
            self.values |= await run.state()

    async def request(self, route, body):
        method, path = route.format(**self.values).split()
        if path.startswith((API, "/a2a")):
            async with self.made.http("ann") as http:
                response = await http.request(method, path, json=body)
        else:
            hidden = {"seen": self.values.get("seen", ""), "once": f"{next(self.numbers):032}"}
            response = await self.browser.request(method, path, data=None if body is None else body | hidden)
        assert not response.is_error, response.text

    async def request_without_code(self, route):
        """As a server that knows the workflow only from the worker's registration."""
        defined = known_workflows().pop(order.name)
        try:
            await self.request(route, None)
        finally:
            known_workflows()[order.name] = defined

    async def tool(self, name, **arguments):
        given = {key: value.format(**self.values) for key, value in arguments.items()}
        result = await calls.call(self.made, "ann", name, **given)
        assert "content" in result, result
        assert not result.get("isError"), result

    async def mcp_task(self, method):
        result = await calls.mcp(self.made, "ann", method, calls.TASKS, taskId=self.values["run_id"])
        assert "code" not in result, result

    async def a2a_message(self, path):
        message = {"messageId": str(next(self.numbers)), "role": "ROLE_USER", "parts": [{"data": START["input"]}]}
        message["metadata"] = {"skill": order.name}
        assert "task" in await calls.a2a(self.made, "ann", "SendMessage", path, message=message)

    async def a2a_task(self, method):
        assert "status" in await calls.a2a(self.made, "ann", method, id=self.values["run_id"])

    async def deliver(self, url):
        body = Invoice(number=next(self.numbers)).model_dump_json().encode()
        signature = hmac.new(b"secret", body, "sha256").hexdigest()
        headers = {"X-Hub-Signature-256": f"sha256={signature}", "Content-Type": "application/json"}
        async with self.made.http() as http:
            assert (await http.post(url, content=body, headers=headers)).json() == {"runs": 1}


OPERATIONS = {
    **{route: (state, partial(Application.request, route=route, body=body)) for route, (state, body) in ROUTES.items()},
    "a run without its code": ("ended", lambda app: app.request_without_code("GET /runs/{run_id}")),
    "a workflow without its code": ("ended", lambda app: app.request_without_code("GET /workflows/{name}")),
    "POST /mcp": (None, lambda app: app.tool("large_order", state="ended")),
    "list_runs": (None, lambda app: app.tool("list_runs", workflow=order.name)),
    "get_run": ("ended", lambda app: app.tool("get_run", run="{run_id}")),
    "cancel_run": ("approval", lambda app: app.tool("cancel_run", run="{run_id}")),
    "answer": ("input", lambda app: app.tool("answer", request="{request_id}", value="1")),
    "tasks/get": ("ended", lambda app: app.mcp_task("tasks/get")),
    "tasks/cancel": ("approval", lambda app: app.mcp_task("tasks/cancel")),
    "POST /a2a": (None, lambda app: app.a2a_message("/a2a")),
    "POST /a2a/{workflow}": (None, lambda app: app.a2a_message(f"/a2a/{order.name}")),
    "GetTask": ("ended", lambda app: app.a2a_task("GetTask")),
    "CancelTask": ("approval", lambda app: app.a2a_task("CancelTask")),
    "POST /webhooks/{name}": (None, lambda app: app.deliver("/webhooks/shop")),
    "POST /webhooks/runs/{key}/{name}": ("callback", lambda app: app.deliver(app.values["url"])),
    "start": (None, lambda app: app.client.workflow(order.name).start()),
    "start in a queue": (None, lambda app: order.with_options(queue="big").start()),
    "start while paused": ("held", lambda app: order.start()),
    "blocking start": (None, lambda app: asyncio.to_thread(osprotocol.start, order)),
    "delay": (None, lambda app: asyncio.to_thread(bill.delay, Invoice())),
    "tick": ("scheduled", lambda app: app.client.clock.advance(60)),
}
FOR_UNLIMITED_USERS = {f"DELETE {RUN}", f"POST {API}/messages"}


class Meter:
    """Counts the lines of our code that any thread executes, except in and below `OF_THE_WORKER`."""

    def __init__(self):
        self.lines = []

    def trace(self, frame, event, argument):
        file = frame.f_code.co_filename
        if file in OF_THE_WORKER or getattr(frame.f_back, "f_trace", None) == self._skip:
            return self._skip
        return self._count if file.startswith(OURS) else None

    def _skip(self, frame, event, argument):
        return self._skip

    def _count(self, frame, event, argument):
        if event == "line":
            self.lines.append((frame.f_code.co_filename, frame.f_lineno))
        return self._count

    async def lines_of(self, app, name):
        """How often each line runs in both of two rounds, since the first fills caches."""
        return await self._round(app, name) & await self._round(app, name)

    async def _round(self, app, name):
        state, operation = OPERATIONS[name]
        await app.arrange(state)
        self.lines.clear()
        sys.settrace(self.trace)
        try:
            await operation(app)
        finally:
            sys.settrace(None)
        return Counter(self.lines.copy())


async def measure(meter, scope, with_a_run):
    async with world(queues=["default", "big"]) as made:
        await asyncio.gather(*(other.start(Invoice()) for other in with_a_run))
        await made.services.settings.set(ADDRESS_SETTING, BASE)
        await made.services.settings.set(SECRET_SETTING, "secret")
        roles = ["admin", "operator", "approver"] if scope is None else ["operator", "approver"]
        await made.services.users.add("ann", roles, workflows=scope, by="setup")
        await made.add_token("ann", "ann", *roles)
        await made.services.receivers.set(Receiver("shop", "github", "secret", None, bill.name), by="setup")
        app = Application(made, await made.browser("ann"))
        names = [name for name in OPERATIONS if scope is None or name not in FOR_UNLIMITED_USERS]
        try:
            return {name: await meter.lines_of(app, name) for name in names}
        finally:
            await made.app.state.mcp.close()


@pytest.fixture
def meter(monkeypatch, only_when_told):
    monkeypatch.setattr(sys.modules["osprotocol.workflow"], "_workflows", {order.name: order, bill.name: bill})
    meter = Meter()
    threading.settrace(meter.trace)
    yield meter
    threading.settrace(None)


@pytest.mark.parametrize("scope", [None, [order.name]], ids=["unlimited user", "limited user"])
async def test_other_workflows_add_no_work(meter, scope):
    async def other(ctx: Context, invoice: Invoice) -> Invoice:
        return invoice

    small = await measure(meter, scope, [workflow(name="large.other-0")(other)] * OTHERS)
    large = await measure(meter, scope, [workflow(name=f"large.other-{number}")(other) for number in range(OTHERS)])
    assert all(small.values())
    # A loop over the workflows repeats some line for each. Totals would also vary with the number of polls.
    growth = {(name, line): more for name in small for line, more in (large[name] - small[name]).items()}
    assert {where: more for where, more in growth.items() if more > OTHERS * 2 / 3} == {}


async def test_every_route_and_tool_is_measured_or_concerns_no_single_workflow():
    def is_general(path):
        path = path.removeprefix(API)
        return path in OF_ALL_WORKFLOWS or path.split("/")[1] in OF_NO_WORKFLOW

    async with world() as made:
        routes = {f"{method} {path}" for method, path, _ in declared(made.app.routes) if not is_general(path)}
    assert {*routes, *RUN_TOOLS} - {name.partition("?")[0] for name in OPERATIONS} == set()
