"""`testing.verify`: what it finds, with the line, and what it lets pass."""

import asyncio
import cProfile
import inspect
import itertools
import logging
import math
import os
import random
import re
import secrets
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from osprotocol import Context, Retry, current_step, step, testing, workflow
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.errors import InvalidOptionError, RunFailedError, StepFailedError
from osprotocol.testing.client import drop
from osprotocol.testing.trials import Trial
from osprotocol.workflow import Workflow, known_workflows

pytestmark = pytest.mark.slow

TOKEN: str | None = None
CACHE: dict[str, int] = {}


@dataclass
class Settings:
    rate: int = 0


class Holder:
    rate = 0


SETTINGS = Settings()


@pytest.fixture(autouse=True)
def _forget_workflows() -> Iterator[None]:
    known = dict(known_workflows())
    yield
    known_workflows().clear()
    known_workflows().update(known)


@step
async def echo(value: Any) -> Any:
    return value


@step
def new_id() -> str:
    return str(uuid.uuid4())


def line_of(function: Callable[..., Any], text: str) -> str:
    """File and line of the first line of a function that has a text."""
    lines, first = inspect.getsourcelines(function)
    return f"{__file__}:{first + next(number for number, line in enumerate(lines) if text in line)}"


async def problem_of(flow: Workflow[..., Any], *args: Any, **settings: Any) -> str:
    with pytest.raises(AssertionError) as caught:
        await testing.Verifier(**settings).verify(flow, *args)
    return str(caught.value)


# ------------------------------------------------------------------ what it finds


@pytest.mark.parametrize(
    ("ask", "told"),
    [
        (lambda: random.random(), "random.random()"),
        (lambda: random.choice("ab"), "random.choice()"),
        (lambda: random.Random().random(), "random."),
        (lambda: secrets.token_hex(), "secrets.token_hex()"),
        (lambda: uuid.uuid4(), "uuid.uuid4()"),
        (lambda: datetime.now(UTC), "datetime.now()"),
        (lambda: time.time(), "time.time()"),
    ],
)
async def test_time_and_chance_are_found_although_they_change_nothing(ask: Callable[[], Any], told: str) -> None:
    @workflow
    async def flow(ctx: Context) -> Any:
        return await ctx.step(echo, ask() is None)

    assert (await problem_of(flow)).startswith(f"{line_of(ask, 'lambda')}: workflow code calls {told}")


async def test_another_value_that_only_reaches_the_result_is_found() -> None:
    @workflow
    async def flow(ctx: Context) -> dict[str, int]:
        await ctx.step(echo, 1)
        return {"took": time.perf_counter_ns()}

    assert (await problem_of(flow)).startswith(f"{line_of(flow.function, 'return')}: the result['took'] of flow is")


async def test_other_arguments_of_a_step_are_found() -> None:
    numbers = itertools.count()

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.map(echo, [next(numbers)])

    assert re.match(f"{line_of(flow.function, 'ctx.map')}: .* step echo with other arguments", await problem_of(flow))


async def test_a_file_that_workflow_code_writes_is_found(tmp_path: Path) -> None:
    @workflow
    async def flow(ctx: Context) -> None:
        (tmp_path / "sent").write_text("once", encoding="utf-8")

    assert (await problem_of(flow)).startswith(f"{line_of(flow.function, 'write_text')}: workflow code writes to")


async def test_a_list_that_workflow_code_appends_to_is_found() -> None:
    sent: list[int] = []

    @workflow
    async def flow(ctx: Context) -> None:
        number = await ctx.step(echo, 1)
        sent.append(number)
        await ctx.step(echo, 2)

    assert (await problem_of(flow)).startswith(f"{line_of(flow.function, 'append')}: workflow code changes 'sent'")


async def test_an_effect_of_workflow_code_that_only_the_probe_sees_is_found() -> None:
    queue: asyncio.Queue[int] = asyncio.Queue()

    def reset() -> None:
        while not queue.empty():
            queue.get_nowait()

    @workflow
    async def flow(ctx: Context) -> None:
        queue.put_nowait(1)

    assert "workflow code has an effect" in await problem_of(flow, reset=reset, probe=queue.qsize)


def _set_name() -> None:
    global TOKEN
    TOKEN = "secret"


def _set_random_name() -> None:
    global TOKEN
    TOKEN = uuid.uuid4().hex


def _set_item() -> None:
    CACHE["rate"] = 5


def _set_field() -> None:
    SETTINGS.rate = 5


def _set_class() -> None:
    Holder.rate = 5


def _set_environment() -> None:
    os.environ["OSP_VERIFIED"] = "5"


_GLOBALS = {
    "name": (_set_name, lambda: TOKEN),
    "random": (_set_random_name, lambda: f"Bearer {TOKEN}"),
    "item": (_set_item, lambda: CACHE["rate"]),
    "field": (_set_field, lambda: SETTINGS.rate),
    "class": (_set_class, lambda: Holder.rate),
    "environment": (_set_environment, lambda: os.environ.get("OSP_VERIFIED")),
}


@pytest.mark.parametrize("reader", ["workflow", "step"])
@pytest.mark.parametrize("kind", _GLOBALS)
async def test_state_that_is_passed_through_a_global_is_found(kind: str, reader: str) -> None:
    write, read = _GLOBALS[kind]

    @step
    def use() -> Any:
        return read()

    @workflow
    async def by_workflow(ctx: Context) -> Any:
        await ctx.step(write)
        return read()

    @workflow
    async def by_step(ctx: Context) -> Any:
        await ctx.step(write)
        return await ctx.step(use)

    problem = await problem_of(by_step if reader == "step" else by_workflow)
    assert re.search(f"global variable: step {write.__name__} changes .*, and {line_of(read, 'lambda')} reads", problem)


async def test_a_global_that_only_reaches_an_effect_is_found() -> None:
    sent: list[str | None] = []

    @step
    def send() -> None:
        sent.append(TOKEN)

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(_set_name)
        await ctx.step(send)

    assert "step _set_name changes 'TOKEN'" in await problem_of(flow)


async def test_a_child_run_and_an_earlier_chapter_are_checked_too() -> None:
    numbers = itertools.count()

    @workflow
    async def child(ctx: Context, is_first: bool) -> None:
        if is_first:
            await ctx.step(echo, next(numbers))
            await ctx.continue_with(False)

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child, True)

    assert (await problem_of(flow)).startswith(f"{line_of(child.function, 'next(')}: a replay of child differs")


async def test_the_probe_names_the_steps_that_are_not_safe_to_repeat() -> None:
    rows: list[str] = []

    @step
    def charge() -> None:
        rows.append(str(uuid.uuid4()))

    @step
    def book() -> None:
        if (key := current_step().idempotency_key) not in rows:
            rows.append(key)

    @step
    async def mail() -> None:
        rows.append("mail")

    @step(at_most_once=True)
    def wire() -> int:
        rows.append("wire")
        return 1

    @workflow
    async def flow(ctx: Context) -> int:
        await ctx.gather(ctx.step(charge), ctx.step(book))
        await ctx.step(mail)
        return await ctx.step(wire)

    problem = await problem_of(flow, reset=rows.clear, probe=lambda: rows)
    assert re.findall(r"(\S+): step (\w+) is not safe", problem) == [
        (line_of(flow.function, "gather"), "charge"),
        (line_of(flow.function, "mail"), "mail"),
    ]


async def test_a_step_that_fails_when_it_is_repeated_is_found() -> None:
    users: set[str] = set()

    @step
    def create() -> None:
        if "ann" in users:
            raise ValueError("exists")
        users.add("ann")

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(create)

    assert "completes only the first time" in await problem_of(flow)
    assert "step create is not safe to repeat" in await problem_of(flow, reset=users.clear)


@pytest.mark.parametrize("kind", ["approval", "input", "message"])
async def test_a_wait_that_nobody_ends_is_named(kind: str) -> None:
    @workflow
    async def flow(ctx: Context) -> None:
        await getattr(ctx, f"wait_for_{kind}")("go")

    assert (await problem_of(flow)).startswith(f"{line_of(flow.function, 'go')}: the run waits for the {kind} 'go'")


# --------------------------------------------------------------- what it lets pass


async def test_the_result_is_returned_and_arguments_may_have_the_names_of_settings() -> None:
    @workflow
    async def flow(ctx: Context, people: int, workflow: str) -> tuple[str, float]:
        return await ctx.step(echo, workflow * people), math.inf if people < 0 else 0.5

    assert await testing.verify(flow, people=2, workflow="a") == ("aa", 0.5)


async def test_a_steps_own_randomness_is_no_difference() -> None:
    @step
    def throw() -> bool:
        return random.random() < 0.5

    @workflow
    async def flow(ctx: Context) -> list[Any]:
        made = await ctx.step(new_id)
        more = await ctx.step(new_id) if await ctx.step(throw) else None
        return [await ctx.step(echo, made), more]

    assert uuid.UUID((await testing.verify(flow))[0])


async def test_parallel_steps_may_end_in_any_order() -> None:
    done: dict[int, None] = {}

    @step
    def work(number: int) -> int:
        threading.Event().wait(random.random() / 200)
        done[number] = None
        return number

    @workflow
    async def flow(ctx: Context) -> list[int]:
        order: list[int] = []

        async def one(number: int) -> None:
            order.append(await ctx.step(work, number))

        await ctx.gather(*map(one, range(3)))
        await ctx.first(ctx.step(work, 0), ctx.step(work, 1))
        return order + await ctx.map(work, range(3, 6), max_concurrency=2)

    assert sorted(await testing.Verifier(reset=done.clear, probe=lambda: list(done)).verify(flow)) == list(range(6))


async def test_children_chapters_hosted_code_and_the_contexts_values_pass() -> None:
    @workflow
    async def child(ctx: Context, number: int) -> str:
        await ctx.sleep(timedelta(days=number))
        return f"{ctx.uuid()} {ctx.now()}"

    @workflow
    async def flow(ctx: Context, left: int) -> list[Any]:
        async def hosted() -> Any:
            return await asyncio.gather(ctx.step(echo, 1), ctx.step(echo, 2))

        logging.getLogger(__name__).warning("%d left", left)
        ctx.log("begun")
        if left:
            await ctx.first(ctx.run(child, 9), ctx.sleep(random.Random(1).randrange(1, 9)))
            await ctx.continue_with(left - 1)
        return [await ctx.host(hosted()), await ctx.map(child, [1, 2]), ctx.random(), ctx.id]

    assert (await testing.verify(flow, 1))[0] == [1, 2]


async def test_retries_and_caught_errors_pass() -> None:
    tries = {"shaky": 0}

    @step(retry=2)
    def shaky() -> str:
        tries["shaky"] += 1
        if tries["shaky"] % 3:
            raise ValueError("not yet")
        return "done"

    @step
    def fail() -> None:
        raise ValueError(object())

    @workflow(retry=Retry(attempts=1))
    async def flow(ctx: Context) -> str:
        try:
            await ctx.step(fail)
        except StepFailedError:
            if ctx.attempt == 1:
                raise
        return await ctx.step(shaky)

    assert await testing.verify(flow) == "done"


async def test_a_run_that_always_fails_raises_its_error() -> None:
    @workflow
    async def flow(ctx: Context) -> None:
        raise ValueError(await ctx.step(new_id))

    with pytest.raises(RunFailedError, match="ValueError"):
        await testing.verify(flow)


async def test_a_step_that_hangs_times_out() -> None:
    @step(timeout=0.01)
    async def hang() -> None:
        await asyncio.Event().wait()

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(hang)

    with pytest.raises(RunFailedError, match="TimedOut"):
        await testing.Verifier(max_crashes=0).verify(flow)


async def test_a_cache_that_steps_share_and_fill_again_passes() -> None:
    clients: dict[str, str] = {}

    def client() -> str:
        return clients.setdefault("mail", "connected")

    @workflow
    async def flow(ctx: Context) -> list[Any]:
        return [await ctx.step(lambda: client()), await ctx.step(lambda: client() + new_id()), client()]

    assert (await testing.verify(flow))[0] == "connected"


async def test_what_the_reset_clears_survives_a_crash() -> None:
    @workflow
    async def flow(ctx: Context) -> int:
        await ctx.step(_set_item)
        return await ctx.step(_GLOBALS["item"][1])  # type: ignore[return-value]

    try:
        assert await testing.Verifier(reset=CACHE.clear).verify(flow) == 5
    finally:
        CACHE.clear()


# ------------------------------------------------------------------------ settings


async def test_people_and_messages_follow_their_script_in_every_run() -> None:
    @workflow
    async def flow(ctx: Context) -> list[Any]:
        order = await ctx.step(new_id)
        approval = await ctx.wait_for_approval("Ship?", required=2, timeout=timedelta(days=2))
        paid = await ctx.first(ctx.wait_for_message("payment", int, key=order), ctx.sleep(timedelta(days=3)))
        return [approval.approved, await ctx.wait_for_input("Note?"), *paid]

    mia, bo = testing.Person("mia").approve().respond("fragile"), testing.Person("bo").approve(after=timedelta(days=1))
    payment = testing.Message("payment", 900, after=timedelta(days=2))
    verifier = testing.Verifier(people=testing.People(mia, bo), messages=[payment])
    assert (await verifier.verify(flow), len(mia.given)) == ([True, "fragile", 0, 900], 2)


async def test_a_stand_in_is_called_in_place_of_a_step_or_method() -> None:
    class Bank:
        @step
        def pay(self, amount: int) -> str:
            raise NotImplementedError

    async def fixed() -> str:
        return "id"

    @workflow
    async def flow(ctx: Context) -> list[str]:
        return [await ctx.step(new_id.with_options(retry=1)), await ctx.step(Bank().pay, 5)]

    verifier = testing.Verifier(stand_ins={new_id: fixed, Bank.pay: lambda _, amount: f"paid {amount}"})
    assert await verifier.verify(flow) == ["id", "paid 5"]


@pytest.mark.parametrize(("most", "runs"), [(0, 3), (2, 5), (None, 8)])
async def test_the_crashes_can_be_bounded(most: int | None, runs: int) -> None:
    """There are two straight runs and a parked one besides."""
    begun: list[None] = []

    @workflow
    async def flow(ctx: Context) -> None:
        for number in range(5):
            await ctx.step(echo, number)

    await testing.Verifier(max_crashes=most, reset=lambda: begun.append(None)).verify(flow)
    assert len(begun) == runs


@pytest.mark.parametrize(
    "settings",
    [
        {"people": testing.Person("mia")},
        {"messages": {"payment": 1}},
        {"stand_ins": {"echo": print}},
        {"max_crashes": -1},
        {"reset": []},
        {"probe": list},
    ],
    ids=lambda settings: next(iter(settings)),
)
def test_a_bad_setting_is_named(settings: dict[str, Any]) -> None:
    with pytest.raises(InvalidOptionError, match=f"Verifier.{next(iter(settings))}"):
        testing.Verifier(**settings)


async def test_a_reset_that_leaves_effects_behind_is_refused() -> None:
    rows: list[int] = []

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(lambda: rows.append(1))

    with pytest.raises(InvalidOptionError, match="does not undo"):
        await testing.Verifier(reset=list, probe=lambda: rows).verify(flow)


async def test_twenty_steps_take_one_run_for_each_commit_although_each_result_is_random() -> None:
    begun: list[None] = []

    @workflow
    async def flow(ctx: Context) -> list[str]:
        return [await ctx.step(new_id) for _ in range(20)]

    await testing.Verifier(reset=lambda: begun.append(None)).verify(flow)
    assert len(begun) == 23


async def test_frames_with_nan_are_compared_by_content() -> None:
    @step
    def load() -> pd.DataFrame:
        return pd.DataFrame({"a": [1.0, math.nan]})

    @workflow
    async def same(ctx: Context) -> pd.DataFrame:
        return await ctx.step(load)

    @workflow
    async def varying(ctx: Context) -> pd.DataFrame:
        return await ctx.step(load) * time.perf_counter()

    assert (await testing.verify(same)).shape == (2, 1)
    assert "the result of varying is a DataFrame" in await problem_of(varying)


async def test_it_works_under_cprofile_and_leaves_that_on() -> None:
    @workflow(name="verify.profiled")
    async def profiled(ctx: Context) -> int:
        return 7

    with cProfile.Profile():
        before = sys.getprofile()
        assert await testing.verify(profiled) == 7
        assert sys.getprofile() is before


@workflow(name="verify.quiet")
async def quiet(ctx: Context) -> None:
    await ctx.sleep(1)


async def test_a_simulated_crash_is_not_an_error_for_the_log(caplog, monkeypatch) -> None:
    """On a busy machine, the writer hears of the crashed commit after the restart has begun, and reports its error."""
    errors, on_group = [], Trial._after_commit

    def note_errors(trial, group):
        errors.extend(operation.error for operation in group.operations if operation.error)
        on_group(trial, group)

    monkeypatch.setattr(Trial, "_after_commit", note_errors)
    monkeypatch.setattr("osprotocol.testing.trials.drop", drop_when_drained)
    await testing.verify(quiet)
    ErrorLog().report("cannot store a change", errors[0])
    assert "cannot store a change" not in caplog.text


async def drop_when_drained(engine) -> None:
    await engine.writer.drain()
    await drop(engine)
