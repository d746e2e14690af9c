"""The trace of a run. What depends on the store is tested on both engines."""

# ruff: noqa: F811 - a fixture is imported, because tests in several folders use it
import asyncio
import json
import logging
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from opentelemetry.sdk.trace import SpanProcessor
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.sampling import ALWAYS_OFF, ALWAYS_ON
from opentelemetry.trace import StatusCode
from sqlalchemy import create_engine
from sqlalchemy.orm import sessionmaker

from osprotocol import Context, Retry, RunOptions, connect, current_step, step, task, testing, workflow
from osprotocol.cli.json_log import format_record
from tests.postgres.clock import SharedClock
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import PostgresHarness, empty_databases
from tests.processes.site import ENGINES
from tests.served import Served
from tests.tracing.flows import child, note, of_child
from tests.tracing.recording import Recording, span, traces  # noqa: F401

WEEK = timedelta(days=7)
on_both_engines = pytest.mark.parametrize("opened", ENGINES, indirect=True)


@pytest.fixture
def opened(request: pytest.FixtureRequest) -> Any:
    if getattr(request, "param", "sqlite") == "postgres":
        return request.getfixturevalue("opened_on_postgres")
    return partial(testing.connect, always_park=True)


@pytest.fixture(scope="module")
def databases(server: Any) -> Any:
    return empty_databases(server.url)


@pytest.fixture
def opened_on_postgres(server: Any, databases: Any) -> Iterator[Any]:
    harness = PostgresHarness(server.url, always_park=True)

    def client(autojump: bool = True) -> Any:
        clock = SharedClock()
        clock._autojump = autojump
        return harness._client(clock=clock)

    with databases() as harness.url:
        yield client


@step(retry=Retry(attempts=1))
async def charge(card: str) -> str:
    with span("bank"):
        pass
    if current_step().attempt == 1:
        raise ConnectionError(f"no answer for {card}")
    return card


@step
def ship() -> None:
    with span("carrier"):
        pass


@task(name="t.mail")
async def mail() -> None: ...


@workflow(name="t.pay")
async def pay(ctx: Context, card: str) -> str:
    await ctx.step(charge, card)
    await ctx.wait_for_approval(f"Charge {card}?", payload={"card": card})
    await ctx.sleep(WEEK)
    await ctx.step(ship)
    await ctx.run(child)
    return card


async def paid(client: Any) -> Any:
    with span("request"):
        execution = await pay.with_options(labels={"card": "canary"}).start("canary")
    await client.clock.advance(timedelta(hours=1))
    await execution.approve(reason="canary")
    await execution.result
    return execution


@on_both_engines
async def test_a_run_is_one_trace_across_parks_and_a_week(opened: Any, traces: Recording) -> None:
    async with opened() as client:
        await paid(client)
    below = ["step charge", "step charge > bank"] * 2
    below += ["wait approval", "sleep", "step ship", "step ship > carrier", "end t.pay"]
    expected = ["request", "request > start t.pay", *(f"request > start t.pay > {one}" for one in below)]
    assert traces.paths == Counter(expected) + of_child("request", "start t.pay")


async def test_spans_name_the_run_the_outcome_and_the_time_but_no_data(opened: Any, traces: Recording) -> None:
    async with opened() as client:
        execution = await paid(client)
    assert [one.name for one in traces.spans if "osp.run.id" not in one.attributes] == ["request"]
    assert traces.named("carrier")[0].attributes["osp.run.id"] == execution.id
    failed = [(one.name, one.attributes["error.type"]) for one in traces.spans if not one.status.is_ok]
    assert failed == [("step charge", "ConnectionError")]
    assert [one.attributes["osp.step.try"] for one in traces.named("step charge")] == [1, 2]
    assert traces.named("sleep")[0].attributes["osp.elapsed_s"] == WEEK.total_seconds()
    [wait] = traces.named("wait approval")
    assert (wait.attributes["osp.outcome"], round(wait.attributes["osp.elapsed_s"] / 3_600)) == ("approved", 1)
    assert not [one.name for one in traces.spans if "canary" in one.to_json()]


@on_both_engines
async def test_a_repeated_start_exports_nothing(opened: Any, traces: Recording) -> None:
    async with opened():
        for name in ("first", "second"):
            with span(name):
                await (await child.with_options(key="k").start()).result
    assert traces.paths == Counter(["first", "second"]) + of_child("first")


async def test_each_run_of_many_joins_the_caller(opened: Any, traces: Recording) -> None:
    async with opened() as client:
        with span("import"):
            ids = await client.start_many(child, range(2))
        for run_id in ids:
            await (await client.get(run_id)).result
    assert traces.paths == Counter(["import"]) + of_child("import") + of_child("import")


async def test_the_span_around_connect_is_not_the_parent_of_other_runs(opened: Any, traces: Recording) -> None:
    with span("boot"):
        client = await opened().open()
    await (await child.start()).result
    await client.close()
    assert traces.paths == Counter(["boot"]) + of_child()


async def test_runs_and_tasks_that_a_run_starts_join_it(opened: Any, traces: Recording) -> None:
    @step
    async def start_it() -> None:
        await child.start()

    @workflow(name="t.starter")
    async def starter(ctx: Context) -> None:
        await ctx.start(mail)
        await ctx.step(start_it)
        await ctx.sleep(60)

    async with opened():
        await (await starter.start()).result
    assert traces.paths["start t.starter > start t.mail > end t.mail"] == 1
    assert traces.paths >= of_child("start t.starter", "step start_it")


@on_both_engines
async def test_a_worker_begins_the_trace_for_a_starter_without_provider(opened: Any, traces: Recording) -> None:
    """The provider is also configured after the client was opened."""
    with traces.off():
        client = await opened().open()
        execution = await child.with_options(start_at=timedelta(hours=1)).start()
    await execution.result
    await client.close()
    assert traces.paths == of_child()


@on_both_engines
async def test_each_tick_of_a_schedule_begins_a_trace(opened: Any, traces: Recording) -> None:
    async with opened(autojump=False) as client:
        with span("setup"):
            await client.schedule("hourly", timedelta(hours=1), child.create_run())
            for _ in range(2):
                await client.clock.advance(timedelta(hours=1))
    assert traces.paths == Counter(["setup"]) + of_child() + of_child()


@workflow(name="t.broken")
async def broken(ctx: Context) -> None:
    await ctx.step(note)
    await ctx.sleep(1)
    raise KeyError("canary")


@pytest.mark.parametrize("verb", ["retry", "fork"])
@on_both_engines
async def test_a_retry_or_fork_begins_a_trace_with_a_link(opened: Any, traces: Recording, verb: str) -> None:
    """What it has copied has no spans."""
    async with opened() as client:
        first = await client.start(broken)
        await first.wait()
        await (await (first.retry() if verb == "retry" else first.fork(after_step="note"))).wait()
    [start], [again] = traces.named("start t.broken"), traces.named(f"{verb} t.broken")
    assert (again.parent, [link.context.span_id for link in again.links]) == (None, [start.context.span_id])
    assert (len(traces.named("step note")), len(traces.named("sleep"))) == (1, 1 if verb == "retry" else 2)
    assert [one.status.status_code for one in traces.named("end t.broken")] == [StatusCode.ERROR] * 2


@on_both_engines
async def test_each_chapter_begins_a_trace_with_a_link(opened: Any, traces: Recording) -> None:
    @workflow(name="t.loop")
    async def loop(ctx: Context, left: int) -> None:
        await ctx.sleep(60)
        if left:
            await ctx.continue_with(left - 1)

    async with opened():
        await (await loop.start(2)).result
    later = ["continue t.loop", "continue t.loop > sleep"] * 2
    assert traces.paths == Counter(["start t.loop", "start t.loop > sleep", *later, "continue t.loop > end t.loop"])
    roots = [*traces.named("start t.loop"), *traces.named("continue t.loop")]
    assert [one.links[0].context.span_id for one in roots[1:]] == [one.context.span_id for one in roots[:-1]]


async def test_a_run_that_was_not_sampled_stays_so(opened: Any, traces: Recording) -> None:
    """Also for a worker whose sampler takes everything."""
    traces.configure(sampler=ALWAYS_OFF)
    async with opened():
        execution = await broken.with_options(start_at=timedelta(hours=1)).start()
        traces.configure(sampler=ALWAYS_ON)
        await execution.wait()
    assert traces.spans == ()


async def phases(ctx: Context) -> None:
    with span("before"):
        await ctx.step(note)
    with span("across"):
        await ctx.step(note)
        with span("waiting"):
            await ctx.sleep(60)
        with span("after"):
            await ctx.step(ship)


@pytest.mark.parametrize("is_hosted", [False, True])
async def test_spans_of_workflow_code_are_exported_once(
    opened: Any, traces: Recording, caplog: pytest.LogCaptureFixture, is_hosted: bool
) -> None:
    """One that is open at a park ends there, without an error. What follows it hangs under the run."""

    @workflow(name="t.phases")
    async def flow(ctx: Context) -> None:
        await (ctx.host(phases(ctx)) if is_hosted else phases(ctx))
        await ctx.sleep(60)

    async with opened():
        await (await flow.start()).result
    below = ["before", "before > step note", "across", "across > step note", "across > waiting", "sleep", "sleep"]
    below += ["after", "after > step ship", "after > step ship > carrier", "end t.phases"]
    assert traces.paths == Counter(["start t.phases", *(f"start t.phases > {one}" for one in below)])
    assert all(one.status.is_ok for one in traces.spans)
    assert [one.getMessage() for one in caplog.records if one.levelno >= logging.WARNING] == []


async def test_a_transactional_step_has_a_span(opened: Any, traces: Recording, tmp_path: Path) -> None:
    database = create_engine(f"sqlite:///{tmp_path}/shop.db")

    @step(transaction=sessionmaker(database))
    def book() -> None:
        with span("insert"):
            pass

    @workflow(name="t.booking")
    async def booking(ctx: Context) -> None:
        await ctx.step(book)

    async with opened():
        await (await booking.start()).result
    database.dispose()
    assert traces.paths["start t.booking > step book > insert"] == 1


async def test_a_json_log_line_names_the_span_of_its_step(opened: Any, traces: Recording) -> None:
    @task(name="t.logging")
    async def logs() -> str:
        return format_record(logging.makeLogRecord({"msg": "paid", "run_id": "r"}))

    async with opened():
        line = json.loads(await (await logs.start()).result)
    [context] = [one.context for one in traces.spans if one.name.startswith("step ")]
    assert (int(line["trace_id"], 16), int(line["span_id"], 16)) == (context.trace_id, context.span_id)


async def test_a_cancelled_step_is_no_error(opened: Any, traces: Recording) -> None:
    began = asyncio.Event()

    @step
    async def hang() -> None:
        began.set()
        await asyncio.Event().wait()

    @workflow(name="t.hanging")
    async def hanging(ctx: Context) -> None:
        await ctx.step(hang)

    async with opened():
        execution = await hanging.start()
        await began.wait()
        await execution.cancel()
        await execution.wait()
    outcomes = {one.name: (one.attributes.get("osp.outcome"), one.status.is_ok) for one in traces.spans[1:]}
    assert outcomes == {"step hang": ("interrupted", True), "end t.hanging": ("cancelled", True)}


async def test_spans_of_callbacks_join_the_run(opened: Any, traces: Recording) -> None:
    def on_complete(_: None) -> None:
        with span("told"):
            pass

    @workflow(name="t.telling", options=RunOptions(on_complete=on_complete))
    async def telling(ctx: Context) -> None: ...

    async with opened():
        await (await telling.start()).result
    assert traces.paths["start t.telling > told"] == 1


@pytest.mark.parametrize("method", ["on_start", "on_end", "force_flush"])
async def test_a_failing_processor_is_logged_and_fails_no_run(
    opened: Any, traces: Recording, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    def fail(*args: Any, **kwargs: Any) -> None:
        raise OSError(f"collector is down in {method}")

    monkeypatch.setattr("osprotocol._tracing.error_log._QUIET_S", -1)
    traces.configure(type("Failing", (SpanProcessor,), {method: fail})())
    async with opened():
        assert await (await child.start()).result is None
    assert f"collector is down in {method}" in caplog.text


async def test_closing_a_client_flushes(opened: Any, traces: Recording) -> None:
    traces.configure(BatchSpanProcessor(traces.exporter, schedule_delay_millis=3_600_000))
    async with opened():
        await (await child.start()).result
    assert traces.paths == of_child()
    traces.provider.shutdown()


async def test_a_start_over_http_joins_the_caller(opened: Any, traces: Recording) -> None:
    """The server exports no span of the request, whose URL may be a secret."""
    async with opened() as client, Served(client) as server:
        token = await server.token_of("ann")
        async with connect(server.url, token=token.secret) as remote:
            with span("caller"):
                execution = await remote.start(child)
            await execution.result
    assert traces.paths == Counter(["caller"]) + of_child("caller")


@pytest.mark.parametrize("flags", ["01", "00", "zz"])
async def test_a_server_without_provider_passes_the_header_on(opened: Any, traces: Recording, flags: str) -> None:
    """With its sampling decision and its state. An invalid header is ignored."""
    import httpx2

    headers = {"traceparent": f"00-{'a' * 32}-{'b' * 16}-{flags}", "tracestate": "shop=1"}
    async with opened(autojump=False) as client, Served(client) as server, httpx2.AsyncClient(trust_env=False) as http:
        headers["Authorization"] = f"Bearer {(await server.token_of('ann')).secret}"
        body = {"workflow": "t.child", "options": {"startAt": (client.clock.moment + WEEK).isoformat()}}
        with traces.off():
            assert (await http.post(f"{server.url}/api/v1/runs", json=body, headers=headers)).status_code == 201
        await client.clock.advance(2 * WEEK)
    assert traces.paths == {"01": of_child("?"), "00": Counter(), "zz": of_child()}[flags]
    for one in traces.spans if flags == "01" else ():
        assert (f"{one.context.trace_id:x}", one.context.trace_state.to_header()) == ("a" * 32, "shop=1")
