"""Failed and waiting runs whose steps a later release recognizes differently, or whose retry it questions."""

import time
from contextlib import aclosing, asynccontextmanager
from functools import partial

from osprotocol import Context, TerminalError, step, workflow
from osprotocol.errors import PartialFailureError, StepFailedError

from ..scenario import PHASE, SCENARIOS, scenario, until
from ..sixth_release import outages  # noqa: F401 - it registers the scenario that is deleted here
from ..sixth_release.ledger import HOUR_S
from .verdicts import DELAYED, DONE, FAILED, WAITING, act, close, judged, perform, register, stored, verdict

# This needs a release in which a retry ends with an error that it has only replayed.
del SCENARIOS["retry that ended with a replayed error: failed"]


async def pay(name, person):
    return await perform(name, person, "failed" if person == "ann" and not name.endswith(WAITING) else None)


async def payroll(ctx, name, pay_one, on_error=None):
    """Pay Ann and Bob. Unless the run is to wait, Ann's payment fails, and the run fails after Bob's."""
    failures = []
    for person in ("ann", "bob"):
        try:
            await pay_one(person)
        except StepFailedError as error:
            failures.append(error)
            if on_error:
                on_error()
                await ctx.step(act, name, "alert")
    if failures:
        raise ExceptionGroup("some payments failed", failures)
    if name.endswith(WAITING):
        await close(ctx, name)


class Bank:
    def __init__(self, name):
        self.name = name
        self.errors = 0

    async def pay(self, person: str) -> str:
        return await pay(self.name, person)

    def count_error(self):
        self.errors += 1


@step
async def pay_through(bank, person: str) -> str:
    return await bank.pay(person)


@step
async def pay_order(name: str, order) -> str:
    return await pay(name, order["to"])


@step
async def pay_by_query(name: str, query) -> str:
    return await pay(name, query.values[0])


@workflow
async def bound_method(ctx: Context, name: str):
    await payroll(ctx, name, partial(ctx.step, Bank(name).pay))


@workflow
async def object_argument(ctx: Context, name: str):
    await payroll(ctx, name, partial(ctx.step, pay_through, Bank(name)))


@workflow
async def closure_step(ctx: Context, name: str):
    async def pay_person(person: str) -> str:
        return await pay(name, person)

    await payroll(ctx, name, partial(ctx.step, pay_person))


@workflow
async def lambda_step(ctx: Context, name: str):
    await payroll(ctx, name, lambda person: ctx.step(lambda: pay(name, person)))


@workflow
async def frozendict_argument(ctx: Context, name: str):
    await payroll(ctx, name, lambda person: ctx.step(pay_order, name, frozendict(to=person, usd=5)))


@workflow
async def template_argument(ctx: Context, name: str):
    await payroll(ctx, name, lambda person: ctx.step(pay_by_query, name, t"INSERT INTO paid VALUES ({person})"))


def is_about_bob(done):
    return "ann" in done


for _flow in (bound_method, object_argument, closure_step, lambda_step, frozendict_argument, template_argument):
    register(_flow, [WAITING], "completed after close")
    register(_flow, [FAILED, DELAYED], "completed after ann", is_same_call=is_about_bob)


@workflow
async def client_that_counts_errors(ctx: Context, name: str):
    bank = Bank(name)
    await payroll(ctx, name, partial(ctx.step, bank.pay), bank.count_error)


@workflow
async def closure_that_counts_errors(ctx: Context, name: str):
    errors = []

    async def pay_person(person: str) -> list:
        return [await pay(name, person), len(errors)]

    await payroll(ctx, name, partial(ctx.step, pay_person), lambda: errors.append("failed"))


for _flow in (client_that_counts_errors, closure_that_counts_errors):
    _twice = ("a changed client repeats a call", "completed after ann, bob")
    register(_flow, [FAILED, DELAYED], "completed after ann", fault=_twice, is_same_call=is_about_bob)


@step
async def execute(name: str, query) -> str:
    return await perform(name, f"mark as {query.values[0]}")


@workflow
async def template_that_changes(ctx: Context, name: str):
    status = "failed"
    try:
        await ctx.step(act, name, "charge", "failed")
        status = "paid"
    finally:
        await ctx.step(execute, name, t"UPDATE orders SET status = {status}")


register(
    template_that_changes,
    [FAILED],
    "completed after charge, mark as paid",
    fault=("a template string is opaque", "completed after charge"),
    is_same_call=lambda done: "charge" not in done,
)


async def charge_and_ship(ctx, name):
    await ctx.step(act, name, "charge")
    await ctx.step(act, name, "ship", "failed")


@workflow
async def refund_in_except(ctx: Context, name: str):
    try:
        await charge_and_ship(ctx, name)
    except Exception:
        await ctx.step(act, name, "refund")
        raise


@workflow
async def refund_as_a_run(ctx: Context, name: str):
    await ctx.step(act, name, "refund")


@workflow
async def refund_in_a_child(ctx: Context, name: str):
    try:
        await charge_and_ship(ctx, name)
    except Exception:
        await ctx.run(refund_as_a_run, name)
        raise


@asynccontextmanager
async def locked(ctx, name):
    await ctx.step(act, name, "lock")
    try:
        yield
    finally:
        await ctx.step(act, name, "unlock")


@workflow
async def unlock_in_a_with(ctx: Context, name: str):
    async with locked(ctx, name):
        await charge_and_ship(ctx, name)


_BEHIND = "a retry continues behind a cleanup unasked"
register(refund_in_except, [FAILED, DELAYED], "completed after ship", unasked=_BEHIND)
register(refund_in_a_child, [FAILED], "completed after ship", unasked=_BEHIND)
register(unlock_in_a_with, [FAILED], "completed after ship", "completed after ship, unlock", unasked=_BEHIND)


@step(at_most_once=True)
async def transfer_once(name: str, is_terminal: bool) -> str:
    if PHASE == "before" and is_terminal:
        raise TerminalError("the account is closed")
    return await perform(name, "transfer", "failed")


@workflow
async def once_with_a_lost_reply(ctx: Context, name: str):
    await ctx.step(act, name, "reserve")
    await ctx.step(transfer_once, name, False)


@workflow
async def once_and_refused(ctx: Context, name: str):
    await ctx.step(act, name, "reserve")
    await ctx.step(transfer_once, name, True)


_ONCE = "a retry repeats an at_most_once step unasked"
register(once_with_a_lost_reply, [FAILED], "completed after transfer", unasked=_ONCE, is_same_call=lambda done: False)
register(once_and_refused, [FAILED], "completed after transfer")


@step
async def decline(name: str) -> None:
    await perform(name, "card")
    raise TerminalError("the card is declined")


@step
async def end_session() -> None:
    if PHASE == "before":
        raise ConnectionError("busy")


@workflow
async def saga_with_a_declined_card(ctx: Context, name: str):
    async with ctx.saga() as saga:
        saga.undo(abs, 0)
        try:
            await ctx.step(decline, name)
        finally:
            await ctx.step(end_session)


register(
    saga_with_a_declined_card,
    [DELAYED],
    "failed after nothing",
    "asks after nothing",
    fault=("a saga retries a terminal failure", "failed after card"),
)


@workflow
async def sleep_beside_a_failure(ctx: Context, name: str):
    async def warn():
        await ctx.sleep(0.05)
        await ctx.step(act, name, "warn", "failed")

    await ctx.gather(ctx.sleep(24 * HOUR_S), warn())
    await ctx.step(act, name, "charge")


register(sleep_beside_a_failure, [DELAYED], "completed after warn, charge")
_SLEEP = f"{sleep_beside_a_failure.name}: {FAILED}"


async def retry_the_sleep(client, run):
    """The sleep that had begun ended years ago."""
    run, in_an_hour_us = await run.retry(), (time.time() + HOUR_S) * 1_000_000
    fault = ("a retry restarts a sleep", "sleeps after warn")
    async with aclosing(run.events()) as events:
        async for event in events:
            if event.type == "sleep.started" and event.data["until"] > in_an_hour_us:
                await until(run, lambda _: DONE[_SLEEP])
                return judged(_SLEEP, "sleeps", "completed after warn, charge", fault=fault)
            if event.type == "request.opened":
                break
    return await verdict(run, _SLEEP, "completed after warn, charge", fault=fault)


scenario(retry_the_sleep, _SLEEP)(lambda client: stored(sleep_beside_a_failure, _SLEEP))


@step
async def notify(customer: str) -> None:
    if customer == "ann":
        raise ConnectionError("no answer")


@workflow
async def reported_partial_failure(ctx: Context, name: str):
    """The error's text is the argument of a recorded step."""
    try:
        await ctx.map(notify, ["ann", "bob"], finish=True)
    except PartialFailureError as error:
        await ctx.step(act, name, str(error))
    await close(ctx, name)


register(reported_partial_failure, [WAITING], "completed after close")
