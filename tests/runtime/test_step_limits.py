"""The options and keys of a step's limit, and its slots when commits fail."""

from typing import NamedTuple

import pytest
from pydantic import SecretStr

from osprotocol import Limit, RetryLater, step, task, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.runs import step_admission
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol.errors import InvalidOptionError, RunFailedError, StoreError
from tests.conformance.scenarios import EmbeddedHarness
from tests.conformance.scenarios.harness import Latch
from tests.conformance.scenarios.step_limits import Api, caller_of, holding, start_each

_TABLES = ("step_limits", "step_waits", "step_slots")


async def _rows(client, table):
    def read(transaction):
        return transaction.connection.execute(f"SELECT * FROM {table}").fetchall()

    return await engine_of(client).writer.execute(read)


# --------------------------------------------------------------------------- options


@pytest.mark.parametrize(
    ("define", "problem"),
    [
        (lambda: step(limit=5), r"step.limit: must be a Limit, such as Limit\(5\)"),
        (lambda: task(step_limit="10/m"), "task.step_limit: must be a Limit"),
        (lambda: step(limit=Limit(1, when_full="join")), "step.limit: a step always waits, so remove when_full='join'"),
        (lambda: step(step_limit=Limit(1)), "did you mean 'limit'"),
        (lambda: workflow(step_limit=Limit(1)), "step_limit"),
        (lambda: RetryLater(1, pause_limit=30), "RetryLater.pause_limit: must be True or False"),
    ],
)
def test_a_wrong_option_is_rejected_where_it_is_written(define, problem):
    with pytest.raises(InvalidOptionError, match=problem):
        define()


def test_a_task_cannot_give_one_name_to_both_of_its_limits():
    both = Limit(1, name="runs and steps")

    async def call(): ...

    with pytest.raises(InvalidOptionError, match="runs and steps share no limit"):
        task(limit=both, step_limit=both)(call)


def test_a_task_that_is_defined_again_may_move_its_limit_to_its_step():
    async def moved(): ...

    task(limit=Limit(1, name="moved"))(moved)
    assert task(step_limit=Limit(1, name="moved"))(moved).options.limit is None


async def test_a_step_cannot_take_the_name_of_a_workflows_limit():
    async with EmbeddedHarness() as h:
        h.task(h.note, limit=Limit(1, name="taken by runs"))
        with pytest.raises(InvalidOptionError, match="runs and steps share no limit"):
            step(limit=Limit(1, name="taken by runs"))(h.note)


async def test_a_start_cannot_take_the_name_of_a_steps_limit():
    async with EmbeddedHarness() as h:
        limited = h.task(h.note, step_limit=Limit(1, name="taken by a step"))
        with pytest.raises(InvalidOptionError, match="runs and steps share no limit"):
            limited.with_options(limit=Limit(1, name="taken by a step"))


def test_a_plain_retry_later_has_the_attributes_that_releases_stored():
    assert vars(RetryLater(1)) == {"after_ms": 1_000, "_is_last": False}


@pytest.mark.parametrize(("own", "warnings"), [(None, 1), (Limit(1, name="inner"), 0)], ids=["none", "the same"])
async def test_a_step_that_bypasses_the_limit_of_another_is_warned(own, warnings):
    @step(limit=Limit(1))
    async def inner(what): ...

    @step(limit=own)
    async def outer(what):
        await inner(what)

    async with EmbeddedHarness() as h:
        log = await h.log(await h.start(caller_of(h, outer), "a"))
    assert sum("the limit of inner does not apply" in line for line in log) == warnings


# ------------------------------------------------------------------------------ keys


class Account(NamedTuple):
    region: str
    token: SecretStr


async def _begun_at_once(key, *calls):
    """Make calls of a step with one start an hour for each key, and return how many have begun."""
    begun = []

    @step(limit=Limit(starts=1, per=3_600, key=key))
    async def send(tenant, text="hello"):
        begun.append(tenant)

    async with EmbeddedHarness() as h:

        @h.workflow
        async def flow(ctx):
            await ctx.gather(*(ctx.step(send, *args, **kwargs) for args, kwargs in calls))

        run = await h.start(flow)
        if await h.status(run) == "failed":
            await run.result
    return len(begun)


@pytest.mark.parametrize(
    "key",
    [lambda tenant, text: tenant, lambda t, x: t, lambda tenant, *_: tenant, lambda tenant, **_: tenant],
    ids=["same names", "other names", "star", "keywords"],
)
async def test_a_key_does_not_depend_on_how_arguments_are_passed(key):
    calls = (("ann",), {}), (("ann", "bye"), {}), ((), {"text": "hi", "tenant": "ann"}), (("ben",), {})
    assert await _begun_at_once(key, *calls) == 2


async def test_a_key_function_may_leave_out_a_parameter_that_no_call_passes():
    assert await _begun_at_once(lambda tenant: tenant, (("ann",), {}), (("ben",), {})) == 2


@pytest.mark.parametrize("key_of", [SecretStr, lambda token: Account("eu", SecretStr(token))], ids=["alone", "tuple"])
async def test_different_secrets_are_different_keys(key_of):
    calls = [((token,), {}) for token in ("one", "one", "two")]
    assert await _begun_at_once(lambda tenant, text: key_of(tenant), *calls) == 2


async def _async_key(tenant, text):
    return tenant


@pytest.mark.parametrize(
    ("key", "problem"),
    [
        (lambda *_: object(), "no two objects of the class object would share a limit"),
        (_async_key, "must not be async"),
    ],
)
async def test_a_key_that_would_differ_for_each_call_is_an_error(key, problem):
    with pytest.raises(RunFailedError, match=problem):
        await _begun_at_once(key, (("ann",), {}))


async def test_the_key_of_a_method_gets_its_arguments_without_self():
    seen = []

    class Carrier:
        @step(limit=Limit(1, key=lambda order: seen.append(order) or "all"))
        async def buy(self, order): ...

    async with EmbeddedHarness() as h:

        @h.workflow
        async def flow(ctx):
            await ctx.step(Carrier().buy, 7)

        await h.result(await h.start(flow))
    assert seen == [7]


async def test_no_table_of_limits_has_the_text_of_a_key():
    async with EmbeddedHarness() as h:
        latch = Latch()
        limited = holding(h, latch, Limit(1, starts=9, per=1, key=lambda what: "sk-live-123"))
        await start_each(h, caller_of(h, limited), "a", "b")
        stored = [await _rows(h.client, table) for table in (*_TABLES, "deleted_starts")]
        latch.opened.set()
    assert all(stored)
    assert "sk-live-123" not in repr(stored)


# --------------------------------------------------------------------------- storage


async def test_a_run_whose_worker_is_busy_delays_the_others_for_five_seconds():
    async with EmbeddedHarness(always_park=True) as h:
        api, shared = Api(h), Limit(1, starts=1, per=60, name="kept briefly")
        limited = step(limit=shared)(api.call)
        await start_each(h, caller_of(h, limited, name="first"), "a", "b")
        await h.start(caller_of(h, limited, name="second"), "c")
        claimer = engine_of(h.client).worker.claimer
        claim = claimer.claim
        claimer.claim = lambda transaction, key: transaction.state(key).workflow == "first" or claim(transaction, key)
        await h.advance(66)
    assert api.calls == [("a", 0), ("c", 65)]


async def test_an_ask_keeps_no_other_branch_waiting(monkeypatch):
    """Otherwise each commit would wake all the branches of a large map, and only one would get further."""
    when_synced, waits = WriteBuffer.when_synced, []
    monkeypatch.setattr(WriteBuffer, "when_synced", lambda out: waits.append(1) or when_synced(out))
    async with EmbeddedHarness() as h:

        @step(limit=Limit(10))
        def call(number): ...

        @h.workflow
        async def fan_out(ctx):
            await ctx.map(call, range(300))

        await h.result(await h.start(fan_out))
    assert len(waits) < 300 * 5


async def test_an_idle_limit_leaves_no_rows():
    async with EmbeddedHarness() as h:
        api = Api(h, RetryLater(30, pause_limit=True))
        await start_each(h, caller_of(h, step(limit=Limit(1, starts=1, per=5))(api.call)), *"abc")
        await h.advance(60)
        assert len(api.calls) == 3
        assert [await _rows(h.client, table) for table in _TABLES] == [[], [], []]


async def test_starts_are_deleted_once_they_no_longer_count():
    async with EmbeddedHarness() as h:
        caller = caller_of(h, step(limit=Limit(starts=5, per=1))(h.note))
        await start_each(h, caller, *"abc")
        await h.advance(61)
        await h.start(caller, "d")
        assert len(await _rows(h.client, "deleted_starts")) == 1


async def test_a_slot_is_freed_although_the_first_commit_of_that_fails(monkeypatch):
    release, failures = step_admission.release, [StoreError("runs.db", "the disk is full")]

    def fail_once(transaction, **arguments):
        if failures:
            raise failures.pop()
        release(transaction, **arguments)

    monkeypatch.setattr(step_admission, "release", fail_once)
    async with EmbeddedHarness() as h:
        latch = Latch()
        runs = await start_each(h, caller_of(h, holding(h, latch, Limit(1))), "a", "b")
        latch.opened.set()
        assert [await h.result(run) for run in runs] == ["a", "b"]
    assert not failures


async def test_a_repeated_commit_gives_a_try_its_slot_only_once(monkeypatch):
    """PostgreSQL repeats a commit whose acknowledgement is lost, unless it has an event by which to recognize it."""
    ask = step_admission.try_acquire
    monkeypatch.setattr(
        step_admission, "try_acquire", lambda transaction, slot: ask(transaction, slot) and ask(transaction, slot)
    )
    async with EmbeddedHarness() as h:
        run = await h.start(caller_of(h, step(limit=Limit(1, starts=1, per=60))(h.note)), "a")
        assert await h.status(run) == "completed"
