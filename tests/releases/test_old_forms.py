"""The calls of 376b92e do what they did there, and warn at the caller's line with today's form."""

import asyncio
import importlib
import pickle
import warnings
from contextlib import contextmanager
from datetime import timedelta
from operator import attrgetter

import pytest

import osprotocol
from osprotocol import (
    ApprovalConfig,
    Cancel,
    Context,
    Retry,
    RunOptions,
    Timeout,
    current_step,
    errors,
    testing,
    workflow,
)
from osprotocol._compat import attempt as old_attempt
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.history import History
from osprotocol.testing.watching import Placed
from osprotocol.workflow import served_workflow
from tests.releases import surface

LABELED = RunOptions(labels={"team": "a"})
TWO_VOTES = ApprovalConfig(required_approvals=2)


@contextmanager
def deprecated(today):
    with warnings.catch_warnings(record=True, action="always", category=DeprecationWarning) as caught:
        yield
    assert any(today in str(one.message).partition("; use ")[2] for one in caught), [one.message for one in caught]
    assert {one.filename for one in caught} == {__file__}


@workflow(name="old.double")
async def double(ctx: Context, n: int) -> int:
    return 2 * n


@workflow(name="old.nothing")
async def nothing(ctx: Context) -> str:
    return "done"


@workflow(name="old.optional")
async def optional(ctx: Context, n: int | None) -> str:
    return repr(n)


@workflow(name="old.defaulted")
async def defaulted(ctx: Context, limit: int | None = 10) -> str:
    return repr(limit)


@workflow(name="old.input")
async def named_input(ctx: Context, input: int) -> int:
    return input


@workflow(name="old.options")
async def named_options(ctx: Context, options: int) -> int:
    return options


@workflow(name="old.url")
async def named_url(ctx: Context, url: str) -> str:
    return url


@workflow(name="old.pair")
async def pair(ctx: Context, a: int, b: int = 0) -> int:
    return a + b


async def started(client, call):
    """A run whose code awaits `call(ctx)`, once it has ended or waits."""

    @workflow(name="old.calling")
    async def calling(ctx: Context):
        return await call(ctx)

    execution = await calling.start()
    await client.clock.settle()
    return await execution.refresh()


STARTS = [
    (double, (2, LABELED), {}, 4),
    (double, (2, None), {}, 4),
    (double, (2,), {"options": LABELED}, 4),
    (double, (), {"input": 2}, 4),
    (double, (), {"input": 2, "options": LABELED}, 4),
    (nothing, (None,), {}, "done"),
    (nothing, (None, LABELED), {}, "done"),
    (nothing, (), {"options": LABELED}, "done"),
    (optional, (), {}, "None"),
    (optional, (), {"options": LABELED}, "None"),
    (defaulted, (None, LABELED), {}, "10"),
    (defaulted, (0, LABELED), {}, "0"),
    (defaulted, (), {"options": LABELED}, "10"),
    (named_input, (), {"input": 3, "options": LABELED}, 3),
    (named_options, (3,), {"options": LABELED}, 3),
]


@pytest.mark.parametrize(("flow", "args", "kwargs", "result"), STARTS, ids=range(len(STARTS)))
@pytest.mark.parametrize("way", ["start", "child"])
async def test_a_start_takes_input_and_options(way, flow, args, kwargs, result):
    async with testing.connect(always_park=True) as client:
        with deprecated(".start("):
            if way == "start":
                execution = await flow.start(*args, **kwargs)
            else:
                execution = await started(client, lambda ctx: ctx.run(flow, *args, **kwargs))
            assert await execution.result == result
        [run] = await client.runs(workflow=flow)
        assert run.labels == (LABELED.labels if LABELED in (*args, *kwargs.values()) else {})


@pytest.mark.parametrize(("flow", "data"), [(optional, b'{"n":null}'), (defaulted, b"{}"), (nothing, b"{}")])
def test_a_workflow_that_only_a_server_has_takes_options(flow, data):
    with deprecated("with_options"):
        run = served_workflow(flow.info).create_run(options=LABELED)
    assert (run._data, run.options) == (data, LABELED)


@pytest.mark.parametrize(
    ("flow", "kwargs"), [(named_input, {"input": 3}), (named_options, {"options": 3}), (defaulted, {})]
)
def test_a_start_that_is_valid_today_is_no_old_form(flow, kwargs):
    assert flow.create_run(**kwargs).options == RunOptions()


@pytest.mark.parametrize(
    ("flow", "args", "kwargs", "problem"),
    [
        (double, (), {}, "Field required"),
        (double, (1, 2), {}, "takes only n"),
        (double, (1,), {"input": 2}, "input"),
        (double, (1,), {"options": {"retry": 3}}, "options"),
        (nothing, (1,), {}, "takes no arguments"),
        (pair, (1,), {"options": LABELED}, "options"),
    ],
)
def test_a_wrong_start_keeps_its_error(flow, args, kwargs, problem):
    with pytest.raises(errors.InvalidValueError, match=problem):
        flow.create_run(*args, **kwargs)


def test_old_options_do_not_silently_replace_an_idempotency_key():
    with pytest.raises(errors.InvalidOptionError, match="with_options"):
        double.with_options(key="k").create_run(1, LABELED)


async def test_a_client_takes_the_workflow_by_name():
    async with testing.connect() as client:
        with deprecated("by position"):
            run = client.create_run(workflow=double, input=2)
        assert await (await run.start()).result == 4


async def test_the_idempotency_key_of_a_child_is_ignored():
    keyed = RunOptions(idempotency_key="k")
    async with testing.connect() as client:
        with deprecated("options without one"):
            execution = await started(
                client,
                lambda ctx: ctx.gather(ctx.run(double, 1, keyed), ctx.run(workflow=double, input=2, options=keyed)),
            )
            assert await execution.result == [2, 4]


def test_run_takes_the_settings_of_connect(tmp_path):
    with deprecated("OSP_URL"):
        assert osprotocol.run(workflow=named_url, input="x", url=tmp_path / "runs.db", worker=None, linger_ms=0) == "x"
    assert (tmp_path / "runs.db").exists()


def test_run_gives_a_workflow_its_own_url(tmp_path, monkeypatch):
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    assert osprotocol.run(named_url, url="x") == "x"


async def test_worker_none_executes_runs(tmp_path):
    with deprecated("without worker"):
        client = osprotocol.connect(tmp_path / "runs.db", worker=None)
    async with client:
        assert await (await double.start(2)).result == 4


async def test_connect_takes_a_clock(tmp_path):
    clock = testing.VirtualClock(autojump=False)
    with deprecated("testing.connect"):
        client = osprotocol.connect(tmp_path / "runs.db", clock=clock, ids=None, linger_ms=None)
    async with client:
        assert (await double.start(2)).snapshot.created_at == clock.moment


async def test_the_test_client_takes_its_old_defaults():
    with deprecated("without url"):
        client = testing.connect(url=None, linger_ms=None)
    async with client:
        assert await (await double.start(2)).result == 4


async def test_an_approval_takes_config_and_payload_by_position():
    async with testing.connect() as client:
        with deprecated("config=..., payload=..."):
            execution = await started(client, lambda ctx: ctx.wait_for_approval("Pay?", TWO_VOTES, {"eur": 5}))
        assert [(one.required_approvals, one.payload) for one in execution.requests] == [(2, {"eur": 5})]


async def test_a_gate_takes_config_and_payload_by_position():
    ann, bob = testing.Person("ann").approve(), testing.Person("bob").approve()
    async with testing.connect(people=testing.People(ann, bob)) as client:
        execution = await started(client, lambda ctx: ctx.wait_for_message("never"))
        with deprecated("config=..., payload=..."):
            await execution.wait_for_approval("Pay?", TWO_VOTES, {"eur": 5})
        assert (ann.shown[-1].required_approvals, ann.shown[-1].payload) == (2, {"eur": 5})


@pytest.mark.parametrize(
    "call",
    [
        pytest.param(lambda ctx: ctx.sleep(ms=1_001), id="sleep"),
        pytest.param(lambda ctx: ctx.sleep(None, ms=1_001), id="sleep with None"),
        pytest.param(lambda ctx: ctx.wait_for_input("?", int, 1_001), id="input by position"),
        pytest.param(lambda ctx: ctx.wait_for_input("?", timeout_ms=timedelta(seconds=1.001)), id="input by name"),
    ],
)
async def test_a_wait_takes_milliseconds(call):
    async with testing.connect() as client:
        with deprecated("seconds or a timedelta"):
            execution = await started(client, call)
        await execution.wait()
        assert execution.snapshot.ended_at - execution.snapshot.created_at == timedelta(milliseconds=1_001)


async def test_an_input_gate_takes_milliseconds():
    async with testing.connect() as client:
        execution = await started(client, lambda ctx: ctx.wait_for_message("never"))
        with deprecated("timeout=..."), pytest.raises(errors.InputExpiredError) as caught:
            await execution.wait_for_input("?", int, 1_001)
        assert caught.value.timeout_ms == 1_001


async def test_the_clock_advances_by_milliseconds():
    clock = testing.VirtualClock()
    before = clock.moment
    with deprecated("clock.advance(duration)"):
        await clock.advance(ms=1_001)
    assert clock.moment - before == timedelta(milliseconds=1_001)


def test_the_clock_names_its_next_timer():
    clock = testing.VirtualClock()
    clock.call_at(clock.now() + 1, print).cancel()
    clock.call_at(clock.now() + 1_000_000, print)
    with deprecated("clock.advance"):
        assert clock.next_timer == clock.moment + timedelta(seconds=1)


async def test_a_log_line_takes_its_message_by_name():
    def log_twice(ctx):
        ctx.log(message="in the code", n=1)
        return ctx.step(in_step)

    async def in_step():
        current_step().log(message="in the step")

    async with testing.connect() as client:
        with deprecated("by position"):
            execution = await started(client, log_twice)
        lines = [(line.message, line.fields) for line in await execution.read_logs()]
        assert lines == [("in the code", {"n": 1}), ("in the step", {})]


async def test_list_is_runs():
    async with testing.connect() as client:
        execution, _ = await double.start(1), await nothing.start()
        with deprecated("client.runs()"):
            assert [run.id for run in (await client.list(workflow=double)).items] == [execution.id]


async def test_tasks_can_read_requests():
    async with testing.connect() as client:
        await started(client, lambda ctx: ctx.wait_for_approval("Pay?"))
        listing = client.requests()
        pages = await asyncio.gather(asyncio.create_task(listing), asyncio.create_task(listing))
        assert [page.items[0].prompt for page in pages] == ["Pay?", "Pay?"]


async def test_an_answer_to_an_ended_run_raises_the_errors_of_both_releases():
    async with testing.connect() as client:
        execution = await started(client, lambda ctx: ctx.wait_for_input("Name?"))
        await execution.respond("a", by="ann")
        await execution.wait()
        with pytest.raises(errors.InvalidTransitionError) as caught:
            await execution.respond("b", by="bob")
    error = pickle.loads(pickle.dumps(caught.value))
    assert isinstance(error, errors.RequestClosedError)
    assert (error.code, error.closed_by, error.status) == ("request-closed", "ann", "completed")


@pytest.mark.parametrize(
    ("args", "options"),
    [
        ((8, 500), Retry(8, delay_ms=500, backoff="none", max_delay_ms=None, jitter=0)),
        ((8, 60_000, "exponential"), Retry(8, delay_ms=60_000, max_delay_ms=None, jitter=0)),
        (
            (8, 5, "linear", 9, 0.5, bool),
            Retry(8, delay_ms=5, backoff="linear", max_delay_ms=9, jitter=0.5, should_retry=bool),
        ),
        ((5, "cancel", "wall"), Timeout(ms=5, on_timeout="cancel", clock="wall")),
        (("why", False, 5), Cancel("why", graceful=False, graceful_timeout_ms=5)),
        ((5, True, ["ann"]), ApprovalConfig(timeout_ms=5, auto_approve_on_timeout=True, approvers=["ann"])),
        ((None, Retry(2), None, None, None, None, {}, "k"), RunOptions(retry=Retry(2), idempotency_key="k")),
    ],
)
def test_options_take_their_fields_by_position(args, options):
    with deprecated(f"{type(options).__name__}("):
        assert type(options)(*args) == options


@pytest.mark.parametrize(
    ("call", "problem"),
    [
        (lambda: Retry(3, delay=5), "unexpected keyword argument 'delay'"),
        (lambda: Retry(3, 5, delay_ms=5), "multiple values"),
        (lambda: Timeout(), "'ms'"),
        (lambda: Timeout(1, "fail", "wall", None, 5), "too many"),
        (lambda: osprotocol.connect(workers=2), "unexpected keyword argument 'workers'"),
        (lambda: testing.connect(persons=2), "unexpected keyword argument 'persons'"),
        (lambda: osprotocol.run(), "'workflow'"),
    ],
)
def test_a_call_that_no_release_took_is_a_type_error(call, problem):
    with pytest.raises(TypeError, match=problem):
        call()


def test_from_wire_has_the_old_defaults():
    with deprecated("from_json"):
        options = RunOptions.from_wire({"retry": {"maxDelayMs": 5}, "idempotency_key": "k"})
    assert options == RunOptions(retry=Retry(backoff="none", max_delay_ms=5, jitter=0), idempotency_key="k")


def test_from_wire_names_an_unknown_option():
    with deprecated("from_json"), pytest.raises(errors.InvalidOptionError, match=r"Retry\.tries"):
        Retry.from_wire({"tries": 3})


@pytest.mark.parametrize("options", [Retry(), Timeout(ms=5), Cancel(), ApprovalConfig(approvers=["a"]), LABELED])
def test_options_make_the_round_trips_of_a_model(options):
    with deprecated("to_wire()"):
        assert options.model_validate(options.model_dump()) == options
        assert options.model_validate_json(options.model_dump_json(by_alias=True)) == options


def test_model_copy_changes_a_field():
    with deprecated("dataclasses.replace"):
        assert Retry(3, delay_ms=5).model_copy(update={"attempts": 4}) == Retry(4, delay_ms=5)


@pytest.mark.parametrize(
    ("flow", "given", "data", "loaded"),
    [(double, (2,), b"2", (2,)), (defaulted, (), b"10", (10,)), (nothing, (), b"null", ())],
)
def test_a_workflow_dumps_and_loads_its_bare_input(flow, given, data, loaded):
    with deprecated("create_run"):
        assert (flow.dump_input(*given), flow.load_input(data.decode()), flow.has_input) == (data, loaded, bool(loaded))


@pytest.mark.parametrize(("module", "name"), [("run", "RunSnapshot"), ("approval", "Approval")])
def test_a_moved_name_is_found_in_its_old_module(module, name):
    with deprecated(name):
        assert getattr(importlib.import_module(f"osprotocol.protocol.{module}"), name) is getattr(osprotocol, name)


def test_a_star_import_has_the_old_names_without_a_warning():
    names = {}
    exec("from osprotocol.errors import *", names)
    assert issubclass(names["LedgerUnreachableError"], names["StoreError"])


async def test_current_client_is_the_connected_one():
    with deprecated("connect()"):
        from osprotocol.client import current_client
    async with testing.connect() as client:
        assert current_client() is client


async def test_every_member_that_a_released_attempt_had_leads_to_a_part():
    entries = surface.recorded("f22270a5", "python")
    async with testing.connect() as client:
        attempt = Placed(client._engine.worker, None, RunState(id="run"), History())
        paths = [word.rpartition("=")[2] for word in f"{old_attempt._METHODS} {old_attempt._COROUTINES}".split()]
        names = [name.rpartition(".")[2] for name in entries if ":Placed." in name]
        assert [name for name in names if not hasattr(attempt, name)] == ["places"]  # its subclasses set that
        assert all(callable(attrgetter(path)(attempt)) for path in paths)
