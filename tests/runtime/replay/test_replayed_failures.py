"""A retry tries the work whose failure it has only replayed, and says so if it continues behind a cleanup."""

import contextlib

import pytest

from osprotocol import Retry, RetryLater, current_step, step, testing
from osprotocol.errors import StepFailedError, TerminalError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import broken, deploy, done, forget, gate, held, keys, note, outage, start

__all__ = ["forget"]

ONCE = Retry(1, delay_ms=1_000, jitter=0)


@step
async def declined() -> None:
    done.append("charge")
    raise TerminalError("the card was declined")


@step(at_most_once=True)
async def wire() -> None:
    done.append("charge")
    raise ConnectionError("no answer")


@step(raises=(ValueError,))
async def invalid() -> None:
    done.append("charge")
    raise ValueError("no such card")


def upload(ctx):
    return ctx.step(note, "upload")


def closing(work, name="close"):
    async def code(ctx):
        try:
            await work(ctx)
        finally:
            await ctx.step(note, name)

    return code


async def alerting(ctx):
    try:
        await upload(ctx)
    except StepFailedError:
        await ctx.step(note, "close")
        raise


async def in_a_saga(ctx):
    async with ctx.saga() as saga:
        saga.undo(note, "undo")
        await upload(ctx)


async def waiting_saga(ctx):
    async with ctx.saga() as saga:
        saga.undo(note, "undo")
        await ctx.sleep(0.5)


def beside_a_saga(code):
    return lambda ctx: ctx.gather(code(ctx), waiting_saga(ctx))


async def raising_in_a_later_saga(ctx):
    [error] = await ctx.gather(upload(ctx), return_exceptions=True)
    await ctx.step(note, "close")
    async with ctx.saga() as saga:
        saga.undo(note, "undo")
        if error is not None:
            raise error


async def after_the_outage(client, code, *, is_manual=False, retry=ONCE, **options):
    """Return the retry of a run whose first attempt has met an outage of everything but undos."""
    outage.update(("upload", "close", "outer", "fallback"))
    run = await start(client, code, **({} if is_manual else {"retry": retry}), **options)
    outage.clear()
    if is_manual:
        run = await run.retry()
    await client.clock.advance(1)
    return await run.refresh()


SHAPES = {
    "finally": closing(upload),
    "except": alerting,
    "two blocks": closing(closing(upload), "outer"),
    "saga": closing(in_a_saga),
    "gather": closing(lambda ctx: ctx.gather(upload(ctx), ctx.sleep(0))),
    "branch": lambda ctx: ctx.gather(closing(upload)(ctx), ctx.sleep(0)),
    "child": closing(lambda ctx: ctx.run(deploy(upload, "replayed.child"))),
    "in child": lambda ctx: ctx.run(deploy(closing(upload), "replayed.child")),
    "in host": lambda ctx: ctx.host(closing(upload)(ctx)),
    "host": closing(lambda ctx: ctx.host(upload(ctx))),
}


@pytest.mark.parametrize("is_manual", [False, True], ids=["automatic", "manual"])
@pytest.mark.parametrize("shape", SHAPES)
@connected
async def test_one_retry_does_the_work(client, shape, is_manual):
    run = await after_the_outage(client, SHAPES[shape], is_manual=is_manual)
    assert (run.status, run.attempt) == ("completed", 1 if is_manual else 2)
    assert (done.count("upload"), done.count("close")) == (1, 1)


@pytest.mark.parametrize("is_manual", [False, True], ids=["automatic", "manual"])
@pytest.mark.parametrize("code", [beside_a_saga(closing(upload)), raising_in_a_later_saga], ids=["beside", "around"])
@connected
async def test_a_saga_that_the_replayed_failure_rolls_back_is_no_new_failure(client, code, is_manual):
    run = await after_the_outage(client, code, is_manual=is_manual)
    await client.clock.advance(1)
    assert ((await run.refresh()).status, run.attempt) == ("completed", 1 if is_manual else 2)
    assert (done.count("upload"), done.count("close")) == (1, 1)


@connected
async def test_a_stopped_saga_does_not_keep_an_attempt_going(client):
    async def code(ctx):
        async with ctx.saga() as saga:
            [error] = await ctx.gather(upload(ctx), return_exceptions=True)
            saga.undo(note, "keep")  # After this, no retry repeats the upload.
        await ctx.step(note, "close")
        assert done.count("undo") < 5
        raise error

    run = await after_the_outage(client, beside_a_saga(code))
    assert (run.status, done) == ("failed", ["undo", "close", "undo"])


@connected
async def test_a_new_failure_beside_the_replayed_one_uses_up_the_attempt(client):
    async def failing_cleanup(ctx):
        try:
            await ctx.sleep(5)
        finally:
            await ctx.step(broken)

    run = await after_the_outage(client, lambda ctx: ctx.gather(closing(upload)(ctx), failing_cleanup(ctx)))
    assert (run.status, done) == ("failed", ["close"])


@connected
async def test_the_work_keeps_its_idempotency_key(client):
    await after_the_outage(client, closing(upload))
    assert keys[0] == keys[-1]


@connected
async def test_work_that_fails_again_is_tried_once_in_each_attempt(client):
    outage.update(("upload", "close"))
    run = await start(client, closing(upload), retry=ONCE)
    outage.remove("close")
    await client.clock.advance(60)
    assert ((await run.refresh()).status, run.attempt, keys.count(keys[0])) == ("failed", 2, 2)


@connected
async def test_failures_that_take_turns_do_not_keep_an_attempt_going(client):
    async def code(ctx):
        errors = await ctx.gather(upload(ctx), return_exceptions=True)
        errors += await ctx.gather(ctx.step(note, "close"), return_exceptions=True)
        raise errors[keys.count(keys[0]) > keys.count(keys[1]) or len(keys) == 2]

    outage.update(("upload", "close"))
    run = await start(client, code, retry=ONCE)
    await client.clock.advance(60)
    assert (await run.refresh()).status == "failed"


@connected
async def test_the_callbacks_hear_of_one_retry(client):
    calls = []
    await after_the_outage(client, closing(upload), retry=Retry(1, delay_ms=500, on_retry=lambda *_: calls.append(1)))
    assert (done, calls) == (["close", "upload"], [1])


@pytest.mark.parametrize("is_manual", [False, True], ids=["automatic", "manual"])
@pytest.mark.parametrize("charge", [declined, wire])
@connected
async def test_a_failure_that_is_not_retried_alone_is_not_repeated(client, charge, is_manual):
    run = await after_the_outage(client, closing(lambda ctx: ctx.step(charge)), is_manual=is_manual)
    assert (run.status, done) == ("failed", ["charge", "close"])
    assert any("only replayed the failure" in line.message for line in await run.read_logs())


@connected
async def test_should_retry_decides_about_the_replayed_failure_once(client):
    asked = []

    def should_retry(error):
        asked.append(type(error))
        return not isinstance(error, ValueError)

    retry = Retry(5, delay_ms=500, should_retry=should_retry)
    run = await after_the_outage(client, closing(lambda ctx: ctx.step(invalid)), retry=retry)
    assert (run.status, done, asked) == ("failed", ["charge", "close"], [StepFailedError, ValueError])


@connected
async def test_a_step_whose_fallback_failed_is_not_repeated(client):
    async def code(ctx):
        try:
            await upload(ctx)
        except StepFailedError:
            await ctx.step(note, "fallback")

    run = await after_the_outage(client, code)
    assert (run.status, done) == ("completed", ["fallback"])


@connected
async def test_the_delay_that_the_replayed_failure_asked_for_is_kept(client):
    @step
    async def limited() -> None:
        if "close" not in done:
            raise RetryLater(60)
        done.append(current_step().name)

    run = await after_the_outage(client, closing(lambda ctx: ctx.step(limited)))
    await client.clock.advance(58)
    assert done == ["close"]
    await client.clock.advance(1)
    assert (await run.refresh()).status == "completed"


@connected
async def test_a_failure_that_a_crash_has_replayed_uses_up_its_try(client):
    async def code(ctx):
        try:
            await upload(ctx)
        finally:
            await ctx.sleep(5)

    outage.add("upload")
    run = await start(client, code)
    await client.crash()
    outage.clear()
    async with testing.connect(beside=client) as heir:
        await heir.clock.advance(5)
        assert ((await heir.get(run.id)).status, done) == ("failed", [])


@connected
async def test_a_fork_keeps_the_failure_before_its_step(client):
    outage.add("upload")
    run = await start(client, closing(upload))
    outage.clear()
    assert (await (await run.fork(after_step="2")).wait(), done) == ("failed", ["close"])


@connected
async def test_a_retry_after_a_timeout_in_the_cleanup_does_the_work(client):
    async def code(ctx):
        try:
            await upload(ctx)
        finally:
            await ctx.step(held, "close")

    outage.add("upload")
    run = await start(client, code, timeout=5, retry=ONCE)
    await client.clock.advance(5)
    outage.clear()
    gate("close").set()
    await client.clock.advance(1)
    assert ((await run.refresh()).status, done.count("upload")) == ("completed", 1)


@connected
async def test_the_steps_of_the_run_show_the_work_as_done(client):
    run = await after_the_outage(client, closing(upload))
    assert [record.status for record in await run.steps()] == ["completed", "completed"]


# ------------------------------------------------------ behind a finished cleanup


async def cleanup_warnings(client, code, *, is_manual):
    outage.add("upload")
    run = await start(client, code, **({} if is_manual else {"retry": Retry(3, delay_ms=1_000, jitter=0)}))
    await client.clock.advance(1)
    outage.clear()
    run = await run.retry() if is_manual else run
    await client.clock.advance(60)
    assert (await run.refresh()).status == "completed"
    return [line.message for line in await run.read_logs() if line.level == "warning" and line.step is None]


@contextlib.asynccontextmanager
async def connection(ctx):
    try:
        yield
    finally:
        await ctx.step(note, "close")


async def in_a_context_manager(ctx):
    async with connection(ctx):
        await upload(ctx)


async def hosted(ctx):
    await ctx.host(closing(upload)(ctx))


async def beside_a_stopped_branch(ctx):
    await ctx.gather(closing(lambda ctx: ctx.sleep(5))(ctx), upload(ctx))


@pytest.mark.parametrize("is_manual", [False, True], ids=["automatic", "manual"])
@pytest.mark.parametrize("code", [closing(upload), alerting, in_a_context_manager, beside_a_stopped_branch, hosted])
@connected
async def test_a_retry_behind_a_finished_cleanup_warns_once_and_reuses_it(client, code, is_manual):
    [warning] = await cleanup_warnings(client, code, is_manual=is_manual)
    assert "step note" in warning
    assert "ctx.saga" in warning
    assert done == ["close", "upload"]


async def after_a_finished_block(ctx):
    await closing(lambda ctx: ctx.step(note, "work"))(ctx)
    await upload(ctx)


async def beside_other_work(ctx):
    async def other():
        await ctx.step(note, "first")
        await ctx.step(note, "second")

    results = await ctx.gather(upload(ctx), other(), return_exceptions=True)
    if results[0] is not None:
        raise results[0]


@pytest.mark.parametrize("is_manual", [False, True], ids=["automatic", "manual"])
@pytest.mark.parametrize("code", [upload, in_a_saga, after_a_finished_block, beside_other_work])
@connected
async def test_any_other_retry_does_not_warn(client, code, is_manual):
    assert await cleanup_warnings(client, code, is_manual=is_manual) == []
