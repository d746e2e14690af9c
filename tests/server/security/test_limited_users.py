"""A user who is limited to some workflows learns nothing of the others, and changes nothing in them."""

import re
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import product
from typing import Any
from urllib.parse import quote

import httpx2
import pytest

from osprotocol import Context, File, Limit, Retry, TerminalError, step, workflow
from osprotocol.errors import ChildFailedError, InvalidOptionError
from osprotocol.protocol.reach import Address
from tests.notifying import office
from tests.server.agents.calls import call, mcp
from tests.server.security.permissions import declared
from tests.server.security.world import ROLES, RawStream, World, world

pytestmark = pytest.mark.slow

MARKER = "zebra"
"""Is in everything that belongs to the other team."""
HIDDEN = f"{MARKER}-payroll"
OURS = ("team-parent", "team-child", "team-queued")
SCAN = File(MARKER.encode(), "scan.txt")
SHARED = Limit(runs=1, name="team-shared")


@workflow(name=HIDDEN, title=f"{MARKER} {{what}}")
async def payroll(ctx: Context, what: str) -> str:
    ctx.log(f"{MARKER} log")
    if what == "fail":
        raise TerminalError(f"{MARKER} error")
    if what == "delegate":
        await ctx.run(child)
    if what == "ask":
        await ctx.wait_for_approval(
            f"Raise for {MARKER}?", payload={"name": MARKER, "scan": SCAN}, approvers=["ann", MARKER]
        )
    return MARKER * (20_000 if what == "large" else 1)


@workflow(name=f"{MARKER}-holder", limit=SHARED)
async def holder(ctx: Context) -> None:
    await ctx.wait_for_approval(f"Hold {MARKER}?")


@workflow(name="team-queued", limit=SHARED)
async def queued(ctx: Context) -> None:
    pass


@workflow(name="team-child")
async def child(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?")


@workflow(name="team-parent")
async def parent(ctx: Context, what: str) -> None:
    try:
        await ctx.run(payroll, what)
    except ChildFailedError as error:
        ctx.log(str(error))
        raise


@step(retry=Retry(1, delay_ms=0))
async def report(problem: str) -> None:
    raise ConnectionError(f"cannot report {problem}")


def raise_again(error: Exception, retry: int) -> None:
    raise error


@workflow(name="team-reporter", retry=Retry(1, delay_ms=0, on_retry=raise_again))
async def reporter(ctx: Context) -> None:
    try:
        await ctx.run(payroll, "fail")
    except ChildFailedError as error:
        await ctx.step(report, str(error))


@step
async def describe(problem: str) -> str:
    return problem


@workflow(name="team-describer")
async def describer(ctx: Context) -> str:
    try:
        return await ctx.run(payroll, "fail")
    except ChildFailedError as error:
        return await ctx.step(describe, str(error))


@dataclass
class Teams:
    """A server on which ``ann`` has every role, for `OURS` only.

    Attributes:
        values: what to try for each parameter of a path.
        secrets: what no reply to ann may hold.
    """

    it: World
    values: dict[str, list[str]]
    secrets: list[str]

    def leaks(self, reply: str, sent: str = "") -> list[str]:
        """The secrets in a reply, apart from those that the request itself had."""
        return [secret for secret in self.secrets if secret not in sent and secret in reply.lower()]

    async def hidden_state(self) -> list[Any]:
        """All that a change to the other team's runs or schedules would alter."""
        runs = [await self.it.client.runs(workflow=name, children=False) for name in (HIDDEN, holder.name)]
        schedules = [one for one in await self.it.client._engine.schedules() if one.workflow == HIDDEN]
        return [[(run.id, run.event) for page in runs for run in page], schedules]


@asynccontextmanager
async def teams() -> AsyncIterator[Teams]:
    async with world() as it:
        it.app.state.authenticator.rate_limiter.check_request = lambda *_: None
        await it.add_person("ann", *ROLES)
        await it.add_person("boss", *ROLES)
        await it.services.users.change("ann", workflows=OURS, by="setup")
        for what in ("done", "fail", "ask", "large", "delegate"):
            await it.start("boss", HIDDEN, what)
        for what in ("fail", "ask", "large"):
            await it.start("boss", parent.name, what)
        for name in (holder.name, queued.name):
            await it.start("boss", name, None)
        decided = await it.question(await it.start("operator", HIDDEN, "ask"))
        await decided.approve(f"{MARKER} reason", by=MARKER)
        async with it.http("boss") as http:
            schedule = {"name": f"{MARKER}-monthly", "workflow": HIDDEN, "input": "done", "rule": "@monthly"}
            assert (await http.post("/api/v1/schedules", json=schedule)).status_code == 200
        await it.client.clock.settle()
        runs = list(await it.client.runs(children=None))
        events = await it.client._engine.read_events(None, 0, 200)
        digests = sorted({event.large.digest for event in events if event.large is not None})
        values = {
            "run_id": [run.id for run in runs],
            "request_id": [request.id for request in await it.client.requests(open=None)],
            "digest": digests,
            "sha256": [SCAN.sha256],
            "name": [HIDDEN, schedule["name"], parent.name, "ann"],
            "workflow": [HIDDEN, parent.name],
            "action": ["pause", "retry"],
        }
        try:
            yield Teams(it, values, [MARKER, *digests, *(run.id for run in runs if run.workflow not in OURS)])
        finally:
            await it.app.state.mcp.close()


QUERIES = {
    "/runs/{run_id}": [f"tab={tab}" for tab in ("logs", "values", "events", "requests", "audit")] + ["step=1"],
    "/runs": ["children=too", "status=failed&children=too", "text=payroll"],
    "/api/v1/runs": ["text=payroll", "text=error"],
    "/api/v1/requests": ["open=all", "mine=true", "person=boss"],
    "/api/v1/events": ["newest=true"],
    "/api/v1/tokens": ["everybody=true"],
    "/inbox": ["view=all", "view=done"],
    "/find": ["q=payroll", "q=zeb"],
    "/audit/decisions": ["format=ndjson"],
}
"""What shows more than the route does by itself."""


def addresses(made: Teams, method: str) -> Iterator[str]:
    """Every route with every value that its parameters may have."""
    for known, path, _ in declared(made.it.app.routes):
        if known != method or path == "/sign-out":
            continue
        choices = [made.values.get(name, ["1"]) for name in re.findall(r"\{(\w+)[^}]*\}", path)]
        for chosen, query in product(product(*choices), ["", *QUERIES.get(path, ())] if method == "GET" else [""]):
            yield re.sub(r"\{[^}]*\}", "{}", path).format(*map(quote, chosen)) + (query and f"?{query}")


async def leaks_in_all_pages(made: Teams, http: httpx2.AsyncClient) -> AsyncIterator[tuple[str, list[str]]]:
    for address in addresses(made, "GET"):
        reply = await http.get(address)
        assert reply.status_code < 500, address
        if found := made.leaks(f"{reply.headers} {reply.text}", address):
            yield address, found


async def test_no_route_tells_of_another_workflow() -> None:
    """It walks all routes of the application, so a new one is covered too."""
    async with teams() as made:
        browser, before = await made.it.browser("ann"), await made.hidden_state()
        assert [leak async for leak in leaks_in_all_pages(made, browser)] == []
        everything = {"action": "cancel", "filter": {"workflow": HIDDEN}, "value": 1, "name": "x", "to": "boss"}
        form = {"decision": "approve", "action": "cancel", "pick": made.values["request_id"]}
        for method in ("POST", "PUT", "PATCH", "DELETE"):
            for address in addresses(made, method):
                body: dict[str, Any] = {"json": everything} if address.startswith("/api/") else {"data": form}
                reply = await browser.request(method, address, **body)
                assert reply.status_code < 500, address
                assert made.leaks(reply.text, address) == [], address
        await made.it.client.clock.settle()
        assert await made.hidden_state() == before


async def test_the_walk_finds_what_an_unlimited_user_sees() -> None:
    """Else the test above would prove nothing."""
    async with teams() as made, made.it.http("boss") as http:
        assert await anext(leaks_in_all_pages(made, http), None) is not None
        for run in await made.it.client.runs(children=None):
            if run.workflow in OURS:
                replies = [await http.get(f"/api/v1/runs/{run.id}{part}") for part in ("", "/events")]
                assert made.leaks("".join(reply.text for reply in replies)), run.workflow


async def test_agents_learn_nothing_of_another_workflow() -> None:
    """MCP and A2A, with a token that is older than the limit."""
    async with teams() as made, made.it.http("ann") as http:
        listed = [await mcp(made.it, "ann", "tools/list"), await call(made.it, "ann", "list_runs")]
        task = {"jsonrpc": "2.0", "id": 1, "method": "ListTasks", "params": {}}
        listed.append((await http.post(f"/a2a/{parent.name}", json=task, headers={"A2A-Version": "1.0"})).json())
        assert all(parent.name in str(one) or "tasks" in one["result"] for one in listed)
        assert made.leaks(str(listed)) == []
        for run_id in made.values["run_id"]:
            state = await call(made.it, "ann", "get_run", run=run_id, wait=0)
            assert made.leaks(str(state), run_id) == []
            assert ("status" in str(state)) == (run_id not in made.secrets)


async def test_counts_are_those_of_the_users_workflows() -> None:
    async with teams() as made, made.it.http("ann") as http:
        counts = (await http.get("/api/v1/statistics")).json()
        assert (sum(counts["runs"].values()), counts["openRequests"], counts["failedLastDay"]) == (5, 1, 1)
        assert (await http.get("/api/v1/statistics/failures")).json()["runs"] == 1
        columns = (await http.get("/api/v1/statistics/histogram")).json()["columns"]
        assert sum(column["completed"] + column["failed"] for column in columns) == 2
        assert (await http.get("/metrics")).status_code == 403


async def test_pages_are_full_however_much_the_other_team_has() -> None:
    async with teams() as made, made.it.http("ann") as http:
        requests = (await http.get("/api/v1/requests?limit=1")).json()
        assert (len(requests["items"]), requests["nextCursor"]) == (1, None)
        assert len((await http.get("/api/v1/runs?limit=4")).json()["items"]) == 4
        assert len((await http.get("/api/v1/audit?limit=4")).json()["items"]) == 4


async def test_a_stream_tells_nothing_of_children_in_another_workflow() -> None:
    """Neither among the events that it missed, nor live."""
    async with teams() as made:
        stream = RawStream(made.it.app, "/api/v1/events", {"Authorization": f"Bearer {made.it.secrets['ann']}"})
        await stream.until(queued.name.encode())
        await made.it.start("boss", parent.name, "fail")
        last = await made.it.start("boss", child.name, None)
        await stream.until(last.encode())
        await stream.close()
        assert stream.received.count(b'"child.completed"') == 3
        assert made.leaks(stream.received.decode()) == []


@pytest.mark.parametrize("path", ["/api/v1/runs/{}/events", "/api/v1/runs/{}/steps", "/runs/{}"])
async def test_a_step_or_callback_that_fails_does_not_quote_a_hidden_child(path: str) -> None:
    async with world() as it:
        await it.add_token("limited", "operator", "operator", workflows=[reporter.name])
        address = path.format(await it.start("operator", reporter.name, None))
        async with it.http("limited") as limited, it.http("operator") as unlimited:
            assert f"{MARKER} error" in (await unlimited.get(address)).text
            assert MARKER not in (await limited.get(address)).raise_for_status().text


async def test_a_result_stays_exact_although_it_quotes_a_hidden_child() -> None:
    async with world() as it:
        await it.add_token("limited", "operator", "operator", workflows=[describer.name])
        run_id = await it.start("operator", describer.name, None)
        async with it.http("limited") as http:
            events = (await http.get(f"/api/v1/runs/{run_id}/events")).json()["items"]
        results = [event["data"]["result"] for event in events if event["type"] in ("step.completed", "run.completed")]
        assert results == [await (await it.client.get(run_id)).result] * 2


async def test_an_open_stream_ends_before_it_tells_of_a_workflow_that_was_taken_away() -> None:
    """Also when another process changes the user, so that nothing tells this server."""
    async with world() as it:
        stream = RawStream(it.app, "/api/v1/events", {"Authorization": f"Bearer {it.secrets['viewer']}"})
        await stream.until((await it.start("operator", "guarded", "x")).encode())
        await it.services.users.change("viewer", workflows=["guarded"], by="root")
        await it.start("operator", HIDDEN, "done")
        await stream.ended.wait()
        assert MARKER.encode() not in stream.received


async def test_a_link_opens_no_request_of_a_workflow_that_was_taken_away() -> None:
    async with world() as it, it.http() as http:
        request = await it.question(await it.start("operator", "secluded", "x"))
        address = f"/requests/{request.id}?code={await it.services.links.create_answer('approver', request.id)}"
        assert (await http.get(address)).status_code == 200
        await it.services.users.change("approver", workflows=["guarded"], by="root")
        assert (await http.get(address)).status_code == 404


async def test_a_token_has_the_workflows_that_both_it_and_its_user_have() -> None:
    async with world() as it:
        await it.add_token("both", "viewer", "viewer", workflows=["a", "b"])
        await it.add_token("apart", "viewer", "viewer", workflows=["a"])

        async def workflows() -> list[Any]:
            tokens = [await it.services.tokens.find(it.secrets[key]) for key in ("viewer", "both", "apart")]
            return [token and token.workflows for token in tokens]

        await it.services.users.change("viewer", workflows=["b", "c"], by="root")
        assert await workflows() == [("b", "c"), ("b",), ()]
        with pytest.raises(InvalidOptionError, match="viewer cannot use the workflow a"):
            await it.add_token("new", "viewer", "viewer", workflows=["a", "b"])
        await it.start("operator", "guarded", "x")
        async with it.http("apart") as http:
            for path in ("runs", "requests", "events", "statistics/failures"):
                assert (await http.get(f"/api/v1/{path}")).json()["items"] == []
        await it.services.users.change("viewer", all_workflows=True, by="root")
        assert await workflows() == [None, ("a", "b"), ("a",)]


async def test_a_limited_admin_cannot_get_past_the_limit() -> None:
    async with world() as it:
        await it.services.users.change("admin", workflows=["guarded"], by="root")
        browser = await it.browser("admin")
        for method, path, body in (
            ("PATCH", "users/admin", {"allWorkflows": True}),
            ("POST", "users", {"name": "twin", "roles": ["admin"]}),
            ("POST", "tokens", {"user": "viewer", "roles": ["viewer"]}),
            ("POST", "tokens", {"workflows": ["secluded"]}),
            ("POST", "webhooks", {"name": "all", "url": "https://example.org"}),
            ("PUT", "reach/*", {"addresses": []}),
        ):
            assert (await browser.request(method, f"/api/v1/{path}", json=body)).status_code == 403, path
        assert (await browser.post("/settings/users/viewer", data={"action": "link"})).status_code == 403
        assert (await browser.post("/api/v1/tokens", json={})).json()["workflows"] == ["guarded"]
        assert len((await browser.get("/api/v1/tokens")).json()["items"]) == 2


async def test_an_admin_limits_a_user_and_lifts_the_limit() -> None:
    """Over HTTP and in the console; the only admin who can undo that stays unlimited."""
    async with world() as it:
        browser = await it.browser("admin")
        added = await browser.post("/api/v1/users", json={"name": "bo", "roles": ["viewer"], "workflows": ["b", "a"]})
        assert added.json()["workflows"] == ["a", "b"]
        assert (await browser.patch("/api/v1/users/bo", json={"workflows": None})).json()["workflows"] == ["a", "b"]
        assert (await browser.patch("/api/v1/users/bo", json={"workflows": []})).status_code == 422
        assert (await browser.patch("/api/v1/users/bo", json={"allWorkflows": True})).json()["workflows"] is None
        for typed, stored in (("x, y", ("x", "y")), ("", None)):
            await browser.post("/settings/users/bo", data={"action": "roles", "role": "viewer", "workflows": typed})
            assert [user.workflows for user in await it.services.users.all() if user.name == "bo"] == [stored]
        assert (await it.services.audit_log.entries(limit=1))[0].detail["workflowsBefore"] == ["x", "y"]
        assert (await browser.patch("/api/v1/users/admin", json={"workflows": ["a"]})).status_code == 400


async def test_nobody_is_notified_of_another_workflow() -> None:
    """Not by name, not in a group, and not of the end of a run that they started before."""
    async with office() as made:
        await made.add("dee", "finance")
        await made.reach("cy", Address(channel="mail", to="cy@example.org", outcomes=True))
        run = await made.ask("ann", "bo", "@finance", by="cy")
        for name in ("ann", "cy", "dee"):
            await made.services.users.change(name, workflows=["other"], by="root")
        assert await made.look() == ["bo mail"]
        await run.approve(by="bo")
        await made.client.clock.settle()
        assert await made.look() == []
