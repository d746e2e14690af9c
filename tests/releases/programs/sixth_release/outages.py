"""Runs in which a step failed, and then its handler failed too or finished. The outage is over after the upgrade."""

from osprotocol import Context, Retry, step, workflow
from osprotocol.errors import StepFailedError, TerminalError

from ..bank import transfer
from ..fifth_release.watching import journaled
from ..fourth_release.stops import LAST, asking, charge, to_the_end
from ..scenario import effect, ended, outcome, scenario
from .ledger import HOUR_MS, at_rest, charge_anew, final_status, retried

ONE_RETRY = Retry(1, delay_ms=HOUR_MS, max_delay_ms=None)


def in_both_states(finish):
    """Register a workflow as a failed run, and in the delay of its only retry. `finish` gets the retrying run."""

    def register(flow):
        failed, delayed = f"{flow.name}: failed", f"{flow.name}: in a retry delay"

        async def retry_and_finish(client, run):
            return await finish(client, await run.retry())

        @scenario(retry_and_finish, failed)
        async def prepare_failed(client):
            return await ended(await flow.start(failed))

        @scenario(finish, delayed)
        async def prepare_delayed(client):
            return await journaled(await flow.with_options(retry=ONE_RETRY).start(delayed), "run.retrying")

        return flow

    return register


async def with_a_second_retry(client, run):
    """0.5.0 ends the first retry with the error that it has only replayed. A later release may complete it."""
    if (await at_rest(run)).status == "failed" and "the reply is lost" in run.snapshot.error.message:
        run = await run.retry()
    return await outcome(client, run)


@in_both_states(with_a_second_retry)
@workflow
async def failed_with_its_finally(ctx: Context, name: str):
    opened = await ctx.step(charge, f"{name} open")
    try:
        return [opened, await ctx.step(charge, f"{name} upload", "failed")]
    finally:
        await ctx.step(charge, f"{name} close", "failed")


@in_both_states(with_a_second_retry)
@workflow
async def failed_with_its_alert(ctx: Context, name: str):
    try:
        return await ctx.step(charge, f"{name} upload", "failed")
    except StepFailedError:
        await ctx.step(charge, f"{name} alert", "failed")
        raise


@in_both_states(with_a_second_retry)
@workflow
async def failed_around_a_saga(ctx: Context, name: str):
    try:
        async with ctx.saga() as saga:
            saga.undo(charge_anew, f"{name} refund")
            return [await ctx.step(charge_anew, f"{name} price"), await ctx.step(charge_anew, f"{name} ship", "failed")]
    finally:
        await ctx.step(charge, f"{name} close", "failed")


@step
async def decline(name: str) -> None:
    """Log an effect in an automatic retry. A manual one executes a terminal failure again, if it plans from it."""
    if "retry delay" in name:
        effect(name)
    raise TerminalError("the card is declined")


@in_both_states(final_status)
@workflow
async def declined_with_its_finally(ctx: Context, name: str):
    """The retry repeats the cleanup, and fails. An automatic one does not charge the card again."""
    try:
        await ctx.step(decline, f"{name} card")
    finally:
        await ctx.step(charge, f"{name} close", "failed")


@step(at_most_once=True)
async def charge_once(name: str) -> str:
    return await transfer(name, "failed")


@workflow(retry=ONE_RETRY)
async def once_with_its_finally(ctx: Context, name: str):
    try:
        await ctx.step(charge_once, f"{name} card")
    finally:
        await ctx.step(charge, f"{name} close", "failed")


@scenario(final_status, "once_with_its_finally: in a retry delay")
async def never_repeated(client):
    return await journaled(await once_with_its_finally.start("never repeated"), "run.retrying")


@in_both_states(outcome)
@workflow
async def failed_with_its_fallback(ctx: Context, name: str):
    """The retry repeats only the fallback."""
    try:
        return await ctx.step(charge, f"{name} card", "failed")
    except StepFailedError:
        return await ctx.step(charge, f"{name} invoice", "failed")


@step
async def stay_down(name: str) -> None:
    effect(name)
    raise ConnectionError("the service is still down")


@in_both_states(final_status)
@workflow
async def fallback_that_stays_down(ctx: Context, name: str):
    """The retry fails with a new error, so it does not return to the first step."""
    try:
        await ctx.step(charge, f"{name} card", "failed")
    except StepFailedError:
        await ctx.step(stay_down, f"{name} invoice")


@in_both_states(outcome)
@workflow
async def failed_before_its_unlock(ctx: Context, name: str):
    """The retry continues behind the finished cleanup, and repeats neither the lock nor the unlock."""
    try:
        return [await ctx.step(charge, f"{name} lock"), await ctx.step(charge, f"{name} ship", "failed")]
    finally:
        await ctx.step(charge, f"{name} unlock")


FAILED_ONCE = set()


@step
async def fail_once(name: str) -> str:
    """Fail in the first try of the recording, so that the release itself can retry the run."""
    is_first_try = name not in FAILED_ONCE
    FAILED_ONCE.add(name)
    return await transfer(name, "failed" if is_first_try else None)


@workflow
async def retried_behind_its_unlock(ctx: Context, name: str):
    try:
        done = [await ctx.step(charge, f"{name} lock"), await ctx.step(fail_once, f"{name} ship")]
        await ctx.wait_for_approval(LAST)
    finally:
        await ctx.step(charge, f"{name} unlock")
    return [*done, await ctx.step(charge, f"{name} invoice")]


@scenario(to_the_end, "retry behind a finished cleanup: waiting")
async def behind_the_cleanup(client):
    failed = await ended(await retried_behind_its_unlock.start("behind the cleanup"))
    return await asking(await failed.retry(), LAST)


@workflow
async def retried_in_vain(ctx: Context, name: str):
    try:
        return await ctx.step(fail_once, f"{name} upload")
    finally:
        await ctx.step(fail_once, f"{name} close")


@scenario(retried, "retry that ended with a replayed error: failed")
async def in_vain(client):
    failed = await ended(await retried_in_vain.start("in vain"))
    return await ended(await failed.retry())
