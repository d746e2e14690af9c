"""Workflows that do what their input says: programs made by chance, and what their results have to be."""

import asyncio
import random
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from osprotocol import (
    ApprovalConfig,
    Cancel,
    Context,
    Limit,
    Retry,
    Timeout,
    current_step,
    step,
    workflow,
)
from osprotocol.errors import InputExpiredError
from tests.lab.sim.account import Account
from tests.lab.sim.step_limits import Call, Meter, Quota, draw_quotas

Op = list[Any]
PEOPLE = ("ann", "bob", "cleo", "dora")


class Steps:
    """The steps of a world, which may have limits."""

    def __init__(self, meter: Meter, chance: random.Random | None) -> None:
        plain = {"sim.act": act, "sim.once": act_once, "sim.thread": act_in_thread, "sim.reach": reach}
        self._meter = meter
        self.quota_by_name: dict[str, Quota] = {} if chance is None else draw_quotas(chance, plain)
        self.by_name: dict[str, Any] = dict(plain)
        for name, quota in self.quota_by_name.items():
            self.by_name[name] = self.by_name[name].with_options(limit=quota.as_limit(name))

    @contextmanager
    def metered(self, label: str) -> Iterator[Call | None]:
        """Show the current step to the meter, if it has a limit."""
        quota = self.quota_by_name.get(current_step().name)
        if quota is None:
            yield None
            return
        call = self._meter.begins(quota, label)
        try:
            yield call
        finally:
            call.until_us = call.node.world.now_us


_account: list[Account] = []
_steps: list[Steps] = []


def set_world(account: Account, steps: Steps) -> None:
    """Say which steps the workflows call, and in whose world those have their effects."""
    _account[:], _steps[:] = [account], [steps]


def _step(name: str) -> Any:
    return _steps[0].by_name[name]


async def _act(label: str, ms: int, failures: int, *, once: bool = False, tries: int = 0) -> str:
    account, current = _account[0], current_step()
    node, epoch = account.world.turning, getattr(current, "run").epoch  # noqa: B009 - it is none of a user's
    account.begins(current.idempotency_key, label, current.attempt, epoch=epoch, once=once)
    with _steps[0].metered(label) as call:
        if ms:
            await asyncio.sleep(ms / 1_000)
    if (tries or current.attempt) <= failures:
        account.ends(current.idempotency_key, node)
        raise call.refusal() if call is not None and not tries else ConnectionError(label)
    account.ends(current.idempotency_key, node, epoch=epoch)
    return f"did {label}"


@step(name="sim.act", retry=Retry(attempts=9, delay_ms=20, backoff="exponential"))
async def act(label: str, ms: int, failures: int) -> str:
    """Does something that takes a while, and may fail a few times first."""
    return await _act(label, ms, failures)


@step(name="sim.once", at_most_once=True)
async def act_once(label: str, ms: int) -> str:
    """Does something that must not be done twice."""
    return await _act(label, ms, 0, once=True)


@step(name="sim.thread")
def act_in_thread(label: str) -> str:
    """Does something in a thread."""
    account, current = _account[0], current_step()
    account.begins(current.idempotency_key, label, current.attempt)
    with _steps[0].metered(label):
        account.ends(current.idempotency_key, account.world.turning)
    return f"did {label}"


@workflow(name="sim.program")
async def program(ctx: Context, ops: list[Op]) -> list[Any]:
    """Does one thing after the other."""
    return await _run(ctx, ops)


@workflow(name="sim.timed", timeout=Timeout(ms=900), retry=Retry(attempts=2))
async def timed(ctx: Context, ops: list[Op]) -> list[Any]:
    """The same, against the clock."""
    return await _run(ctx, ops)


@workflow(name="sim.careful", cancel=Cancel(before_cancel=lambda: None, graceful_timeout_ms=500))
async def careful(ctx: Context, ops: list[Op]) -> list[Any]:
    """The same, asked before it is cancelled."""
    return await _run(ctx, ops)


@step(name="sim.reach")
async def reach(label: str) -> str:
    """Fails as often as its last digit says: the world counts, through all attempts of its run."""
    return await _act(label, 0, int(label[-1]), tries=_account[0].tries(label))


@workflow(name="sim.stubborn", retry=Retry(attempts=40, delay_ms=5, backoff="none", jitter=0))
async def stubborn(ctx: Context, ops: list[Op]) -> list[Any]:
    """The same, between a map of which some items fail at first and the error that says so."""
    labels = [f"{ctx.id} {failures}" for failures in (0, 1, 2)]
    outcomes = await ctx.map(_step("sim.reach"), labels, return_exceptions=True)
    done = await _run(ctx, ops)
    if any(isinstance(one, Exception) for one in outcomes):
        raise ConnectionError("some could not be reached")
    return done


WINDOW_US = 200_000
PLACES = {"sim.alone": 1, "sim.few": 2}
STARTS = {"sim.few": 2}
"""What the limits of these workflows let."""


@workflow(name="sim.alone", limit=Limit(PLACES["sim.alone"], key=lambda ops: len(ops) % 2))
async def alone(ctx: Context, ops: list[Op]) -> list[Any]:
    """The same, one at a time of each length."""
    return await _run(ctx, ops)


@workflow(name="sim.few", limit=Limit(PLACES["sim.few"], starts=STARTS["sim.few"], per_ms=WINDOW_US // 1_000))
async def few(ctx: Context, ops: list[Op]) -> list[Any]:
    """The same, a few at a time."""
    return await _run(ctx, ops)


@workflow(name="sim.chapters", retry=Retry(attempts=1, delay_ms=5))
async def chapters(ctx: Context, ops: list[Op], done: list[Any] | None = None) -> list[Any]:
    """The same, each thing in a chapter of its own."""
    done = done or []
    if len(done) < len(ops):
        await ctx.continue_with(ops, [*done, await _one(ctx, ops[len(done)])])
    return done


async def _run(ctx: Context, ops: list[Op]) -> list[Any]:
    return [await _one(ctx, op) for op in ops]


async def _one(ctx: Context, op: Op) -> Any:
    kind, *told = op
    if kind in ("act", "once", "thread"):
        return await ctx.step(_step(f"sim.{kind}"), *told)
    if kind == "sleep":
        await ctx.sleep(told[0] / 1_000)
        return "slept"
    if kind == "ask":
        quorum, approvers, timeout_ms = told
        config = ApprovalConfig(approvers=tuple(approvers) or None, required_approvals=quorum, timeout_ms=timeout_ms)
        approval = await ctx.wait_for_approval("May it?", config=config, payload={"op": op})
        return approval.outcome
    if kind == "input":
        try:
            return await ctx.wait_for_input("How many?", int, timeout=_seconds(told[0]))
        except InputExpiredError:
            return "expired"
    if kind == "news":
        label, count, timeout_ms = told
        try:
            wait = ctx.wait_for_message
            return [await wait("news", str, key=label, timeout=_seconds(timeout_ms)) for _ in range(count)]
        except InputExpiredError:
            return "expired"
    if kind == "both":
        return list(await ctx.gather(*(_run(ctx, branch) for branch in told)))
    if kind == "child":
        return await ctx.run(program, told[0])
    if kind == "tell":
        ctx.report_progress(told[0], 9, "on the way")
        ctx.log(f"at {told[0]}")
        return str(ctx.uuid())
    assert kind == "guard"
    try:
        return await _run(ctx, told[0])
    finally:
        await ctx.step(_step("sim.act"), "cleanup", told[1], 0)


def _seconds(milliseconds: int | None) -> float | None:
    return None if milliseconds is None else milliseconds / 1_000


def fits(ops: list[Op], result: Any) -> bool:
    """Whether a program may have given that result."""
    return isinstance(result, list) and len(result) == len(ops) and all(map(_fits_one, ops, result))


def _fits_one(op: Op, value: Any) -> bool:
    kind = op[0]
    if kind in ("act", "once", "thread"):
        return bool(value == f"did {op[1]}") or (kind == "once" and value == "skipped")
    if kind == "sleep":
        return bool(value == "slept")
    if kind == "ask":
        return value in ("approved", "rejected") or (value == "expired" and op[3] is not None)
    if kind == "input":
        return type(value) is int or (value == "expired" and op[1] is not None)
    if kind == "news":
        return value == [f"{op[1]} {n}" for n in range(1, op[2] + 1)] or (value == "expired" and op[3] is not None)
    if kind == "both":
        return len(value) == len(op) - 1 and all(map(fits, op[1:], value))
    if kind in ("child", "guard"):
        return fits(op[1], value)
    return isinstance(value, str)


_SINGLE = ("act", "act", "act", "thread", "sleep", "ask", "ask", "input", "once", "tell", "news")
_KINDS = (*_SINGLE, "both", "child", "guard")


def make(chance: random.Random, depth: int = 0) -> list[Op]:
    """A program."""
    most = (3, 2, 1)[depth]
    return [_make_one(chance, depth) for _ in range(1 + int(chance.random() * most))]


def _make_one(chance: random.Random, depth: int) -> Op:
    kind = chance.choice(_KINDS if depth < 2 else _SINGLE)
    label = f"{chance.getrandbits(24):06x}"
    ms = chance.choice((0, 0, 5, 50, 250))
    if kind == "act":
        return ["act", label, ms, chance.choice((0, 0, 0, 0, 1, 2))]
    if kind == "once":
        return ["once", label, ms]
    if kind == "thread":
        return ["thread", label]
    if kind == "sleep":
        return ["sleep", chance.choice((1, 20, 200, 1_500))]
    if kind == "ask":
        named = chance.random() < 0.5
        quorum = chance.choice((1, 1, 2, 3))
        approvers = list(PEOPLE[: quorum + chance.randrange(2)]) if named else []
        return ["ask", quorum, approvers, chance.choice((None, None, 50, 300, 1_200))]
    if kind == "input":
        return ["input", chance.choice((None, None, 100, 700))]
    if kind == "news":
        return ["news", label, chance.choice((1, 1, 2, 3)), chance.choice((None, None, 300))]
    if kind == "both":
        return ["both", *(make(chance, depth + 1) for _ in range(chance.choice((2, 2, 3))))]
    if kind == "child":
        return ["child", make(chance, depth + 1)]
    if kind == "tell":
        return ["tell", chance.randrange(9)]
    return ["guard", make(chance, depth + 1), ms]
