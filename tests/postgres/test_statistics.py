"""No statement of a mixed workload reads a backlog, whatever the statistics were when it was planned.

The server logs the plan of each statement that it executes, also in triggers, so a new query is covered too.
"""

import asyncio
import contextlib
import json
import re
import uuid
from collections.abc import AsyncIterator, Iterator
from datetime import timedelta
from typing import Any
from urllib.parse import quote

import psycopg
import pytest

from osprotocol import Client, Context, Limit, step, task, workflow
from osprotocol._postgres.commits.read_cache import ReadCache, only_reads
from osprotocol._postgres.connections import connection
from osprotocol._postgres.migrations import migrate_and_grant
from osprotocol._postgres.queries import Queries
from osprotocol._postgres.reads import batches
from osprotocol._services.background import SendResult
from osprotocol._services.incidents.watch import IncidentWatch
from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol._services.webhooks.dispatcher import WebhookSupervisor
from osprotocol.connect import connect_hooked
from osprotocol.errors import RunError
from osprotocol.protocol.reach import Address
from tests.notifying import CHANNELS
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.processes.waiting import until
from tests.services.opening import services_of

pytestmark = pytest.mark.postgres

BACKLOG = 1_000
"""Of each kind of run."""
_WHOLE = {
    "count_deliveries": "an outbox has at most MAX_PENDING",
    "count_ready": "for the warning that a workflow has no worker",
    "all_notifications": "after runs were deleted",
    "open_questions": "likewise",
}
"""What is meant to read the backlog."""
_FAR = 4 * 10**15
_EXPLAIN = "-csession_preload_libraries=auto_explain " + " ".join(
    f"-cauto_explain.log_{setting}"
    for setting in ("min_duration=0", "analyze=on", "buffers=on", "timing=off", "nested_statements=on", "format=json")
)
_OLDER = "SELECT FROM pg_stat_activity WHERE xact_start < %s AND application_name ~ '^osprotocol '"
_FINISHED = "status, ended_at, line, placed_at, keep_us", f"'completed', 1, 'planned_limited', 1, {_FAR}"
_UNFINISHED = (
    ("status, ready_at, idempotency_key", "'pending', n, n"),
    ("status, ready_at, parent", "'pending', n, 1"),
    ("status, ready_at, queue, expires_at", f"'pending', n, 'other', {_FAR}"),
    ("status, line", "'pending', 'other'"),
    ("status, line, placed_at", "'awaiting', 'other ' || n, 1"),
    ("status, wake_at, due_at, line", f"'pending', {_FAR}, {_FAR}, 'planned_limited'"),
)
_RUNS = """
INSERT INTO runs (
  key, id, seed, workflow, cancel, policy, labels, input_digest, event, format, attempt, epoch, executing, wake,
  active_us, timed_out, paused_us, judged, deaths, depth, children_moving, children_waiting, open_requests,
  progress_current, progress_total, created_at, updated_at, head_start, {columns}
) SELECT n, n, n, 'other', 'none', '{{}}', '{{"other":"one"}}', '', 1, 1, {zeros}, {values} FROM {keys};
INSERT INTO journal (id, run, number, at, type, checksum) SELECT 0, n, 1, 1, 'run.started', 0 FROM {keys};
"""
_OTHER_ROWS = """
INSERT INTO requests (
  key, id, run, kind, status, topic, prompt, digest, revision, approvers, required, threshold, auto_approve, on_reject,
  opened_at, responses
) SELECT 2 * n + odd, 2 * n + odd, n, kind, 'open', topic || n, '', '', 1, '["other"]', 1, 1, 0, 'return', 1, '[]'
FROM {keys}, (VALUES (0, 'approval', NULL), (1, 'message', 'other')) AS kinds (odd, kind, topic);
INSERT INTO messages (sent_as, topic, value, by, at, event) SELECT n, 'other,' || n, '1', '', {far}, 1 FROM {keys};
INSERT INTO taken SELECT n, -n, n FROM {keys};
INSERT INTO logs (run, at, level, message, attempt) SELECT n, 1, '', '', 1 FROM {keys};
INSERT INTO deliveries SELECT 'ci', -n, n, n, 1, '', 0, NULL, {far} FROM {keys};
INSERT INTO notifications SELECT n, 2 * n, (SELECT min(address) FROM addresses), 1, {far} FROM {keys};
INSERT INTO joined_keys SELECT 'other', n, '', n FROM {keys};
"""


@step
async def echoed(number: int) -> int:
    return number


@task(name="planned_limited", limit=Limit(1, starts=1_000, per=60))
async def limited(number: int) -> float:
    return 1 / number


@workflow(name="planned_asking")
async def asking(ctx: Context) -> None:
    await ctx.wait_for_approval("Go?", approvers=["ann"])


@workflow(name="planned_mixed", limit=Limit(1, when_full="join"), labels={"kind": "mixed"})
async def mixed(ctx: Context, key: str) -> None:
    await ctx.step(echoed, 1)
    await ctx.step(echoed, 2)
    await ctx.sleep(0.01)
    await ctx.gather(*(ctx.run(limited, number) for number in (1, 2, 3)))
    await ctx.run(asking)
    await ctx.wait_for_message("go", key=key)


async def reach(run: Any, status: str) -> None:
    async with contextlib.aclosing(run.events()) as events:
        async for event in events:
            if event.status == status:
                return


async def work(client: Client) -> None:
    """Something of everything that applications do all day."""
    key = uuid.uuid4().hex
    run = await client.start(mixed.with_options(key=key), key)
    await client.start(mixed.with_options(key=f"{key} joined"), key)
    await reach(run, "awaiting")
    [request] = (await client.requests(person="ann")).items
    await (await client.find_request(request.id))[0].approve(by="ann")
    await client.send("go", key=key, id=key)
    await run.result
    await run.read_logs()
    cancelled = await client.start(mixed, "never")
    await reach(cancelled, "awaiting")
    await cancelled.cancel()
    await reach(cancelled, "cancelled")
    failed = await client.get((await client.start_many(limited, [1, 2, 0]))[-1])
    await reach(failed, "failed")
    with pytest.raises(RunError):
        await (await failed.retry()).result
    await client.delete(run.id)
    await reach(await client.start(asking.with_options(queue="other", expires=0.001)), "cancelled")


@contextlib.asynccontextmanager
async def deployed(url: str) -> AsyncIterator[Client]:
    """A client that also sends webhooks and notifications, beside a worker."""

    async def post(_: object, deliveries: list[Any]) -> list[SendResult]:
        return [SendResult()] * len(deliveries)

    async def notify(_: object) -> None:
        is_notified.set()

    is_notified = asyncio.Event()
    async with (
        asyncio.timeout(PATIENCE_S),
        connect_hooked(url, worker=False, durability="off") as client,
        connect_hooked(url, linger_ms=0, durability="off"),
    ):
        services = services_of(client)
        await services.webhooks.set("ci", "https://ci.example.org", ["run.completed"], private=False, by="ann")
        await services.addresses.set_channels(CHANNELS)
        await services.users.add("ann", ["approver"], by="ann")
        await services.addresses.set("ann", [Address(channel="chat")], by="ann")
        async with (
            WebhookSupervisor(services.database, post, "https://osp.example.org"),
            NotificationDispatcher(
                services.database, send=notify, channels=CHANNELS, watch=IncidentWatch(services.database), strict=True
            ),
        ):
            first = await client.start(asking)
            await is_notified.wait()
            await first.approve(by="ann")
            await client.schedule("ticking", timedelta(seconds=1), limited.create_run(1))
            yield client


def add_runs(owner: Any, kind: tuple[str, str], first: int, count: int) -> None:
    keys = f"generate_series({first}, {first + count - 1}) AS n"
    owner.execute(_RUNS.format(columns=kind[0], values=kind[1], zeros=", ".join("0" * 18), keys=keys))


def add_backlog(owner: Any) -> None:
    with owner.transaction():
        for number, kind in enumerate((*_UNFINISHED, _FINISHED)):
            add_runs(owner, kind, 1 + number * BACKLOG, BACKLOG)
        owner.execute("UPDATE runs SET workflow = 'planned_asking' WHERE queue = 'other' AND ended_at IS NULL")
        owner.execute(_OTHER_ROWS.format(keys=f"generate_series(1, {BACKLOG}) AS n", far=_FAR))


def also_read_as_in_a_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = ReadCache.rows

    def twice(cache, need):
        if only_reads(need[0]) and need[0] not in _WHOLE and need[1] and {*map(type, need[1])} <= {int, str}:
            cache._connection.rows(*batches._merge_group([need, need]))
        return rows(cache, need)

    monkeypatch.setattr(ReadCache, "rows", twice)


def plans_in(log: str) -> list[dict[str, Any]]:
    return [json.loads(text) for text in re.findall(r"plan:\n(\t\{.*?\n\t\})", log, flags=re.DOTALL)]


def large_scans(node: dict[str, Any]) -> Iterator[str]:
    """The indexes and tables of which a plan has read as many rows as a backlog has."""
    rows = (node["Actual Rows"] + node.get("Rows Removed by Filter", 0)) * node["Actual Loops"]
    if "Relation Name" in node and rows >= BACKLOG:
        yield node.get("Index Name", node["Relation Name"])
    for below in node.get("Plans", ()):
        yield from large_scans(below)


@pytest.mark.parametrize(("finished", "analyzed"), [(0, "never"), (0, "before"), (20, "before"), (20, "after")])
async def test_no_statement_reads_a_burst(
    server: Server, monkeypatch: pytest.MonkeyPatch, finished: int, analyzed: str
) -> None:
    monkeypatch.setattr(connection, "_GROWTH_CHECK_S", 0)
    also_read_as_in_a_batch(monkeypatch)
    schema = new_schema()
    url, queries = f"{server.url}?schema={schema}", Queries(schema)
    migrate_and_grant(url, [])
    owner: Any
    with psycopg.connect(server.url, autocommit=True, options=f"-csearch_path={schema}") as owner:
        tables = [name for (name,) in owner.execute("SELECT tablename FROM pg_tables WHERE schemaname = %s", [schema])]
        owner.execute(";".join(f"ALTER TABLE {table} SET (autovacuum_enabled = off)" for table in tables))
        add_runs(owner, _FINISHED, 10**6, finished)
        if analyzed == "before":
            owner.execute(f"ANALYZE {', '.join(tables)}")
        async with deployed(f"{url}&options={quote(_EXPLAIN)}") as client:
            await work(client)  # the connections now have plans for small tables
            add_backlog(owner)
            if analyzed == "after":
                owner.execute(f"ANALYZE {', '.join(tables)}")
            # Transactions that began before the burst keep their plans.
            [(burst_at,)] = owner.execute("SELECT now()")
            await until(lambda: not owner.execute(_OLDER, [burst_at]).fetchall())
            start = server.log.stat().st_size
            await work(client)
            await until(lambda: b"scheduled-at" in server.log.read_bytes()[start:])
    plans = plans_in(server.log.read_bytes()[start:].decode())
    whole = {queries[name] for name in _WHOLE}
    assert len(plans) > 100
    scans = {(scan, one["Query Text"]) for one in plans for scan in large_scans(one["Plan"])}
    assert [(scan, query) for scan, query in scans if query not in whole] == []
