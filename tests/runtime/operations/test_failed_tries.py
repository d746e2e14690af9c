"""A try that fails leaves nothing behind: no local variable, and no thread for the next step."""

import asyncio
import gc
import itertools
import threading
import traceback
import weakref
from contextlib import suppress
from typing import ClassVar
from unittest import mock

import pytest
from sqlalchemy import create_engine, select
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, scoped_session, sessionmaker

from osprotocol import Context, Retry, around_step, current_step, step, task, testing, workflow
from osprotocol._definition.hooks import step_hooks
from osprotocol._runtime.core.pools import thread_garbage
from osprotocol.errors import StepFailedError
from tests.patience import PATIENCE_S
from tests.processes.waiting import until

_numbers = itertools.count()


def new_name():
    return f"failed_try_{next(_numbers)}"


class Resource:
    """Stands for a buffer, a lock or a connection."""

    alive: ClassVar = weakref.WeakSet()

    def __init__(self):
        self.alive.add(self)


@pytest.fixture(autouse=True)
def _without_the_collector():
    Resource.alive.clear()
    gc.disable()
    yield
    gc.enable()


def raise_plainly():
    resource = Resource()  # noqa: F841
    raise ValueError("no")


def raise_with_own_cycle():
    resource, error = Resource(), ValueError("no")  # noqa: F841
    raise error


def _caught():
    try:
        raise_with_own_cycle()
    except ValueError as error:
        return error


def _caught_further_down():
    resource = Resource()  # noqa: F841
    return _caught()


def raise_from_a_cause():
    raise KeyError("no") from _caught_further_down()


def raise_with_a_hidden_context():
    try:
        raise_with_own_cycle()
    except ValueError:
        raise KeyError("no") from None


def raise_a_group():
    raise ExceptionGroup("both", [_caught(), _caught()])


def raise_after_a_tracker_has_looked():
    try:
        raise_with_own_cycle()
    except ValueError as error:
        traceback.TracebackException.from_exception(error, capture_locals=True)
        raise


def raise_with_an_attribute():
    Resource().missing  # noqa: B018 - the error keeps the object


def raise_a_name_error():
    resource = Resource()  # noqa: F841
    resorce  # noqa: B018, F821


def raise_system_exit():
    resource = Resource()  # noqa: F841
    raise SystemExit(1)


RAISERS = [value for name, value in list(globals().items()) if name.startswith("raise_")]
RETRIES = {"plain": Retry(1, delay_ms=0), "with callbacks": Retry(1, delay_ms=0, on_retry=lambda *_: None)}


def as_step(function, is_async, **options):
    def blocking() -> int:
        return function()

    async def awaiting() -> int:
        await asyncio.sleep(0)
        return function()

    return step(**options)(awaiting if is_async else blocking)


async def result_of(work):
    @workflow(name=new_name())
    async def job(ctx: Context):
        try:
            return await ctx.step(work)
        except StepFailedError:
            return len(Resource.alive)

    async with testing.connect(autojump=False):
        return await (await job.start()).result


@pytest.mark.parametrize("retry", RETRIES)
@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("fail", RAISERS)
async def test_a_retry_finds_the_variables_of_the_failed_try_released(fail, is_async, retry):
    def work():
        return fail() if current_step().attempt == 1 else len(Resource.alive)

    assert await result_of(as_step(work, is_async, retry=RETRIES[retry])) == 0


@pytest.mark.parametrize("is_async", [False, True])
async def test_the_workflow_finds_those_of_the_last_try_released(is_async):
    assert await result_of(as_step(raise_with_own_cycle, is_async)) == 0


@pytest.mark.parametrize("is_async", [False, True])
async def test_they_are_released_during_the_retry_delay(is_async):
    work = as_step(raise_with_an_attribute, is_async, retry=Retry(1, delay_ms=60_000))

    @workflow(name=new_name())
    async def job(ctx: Context):
        await ctx.step(work)

    async with testing.connect(autojump=False) as client:
        execution = await client.start(job)
        async for event in execution.events():
            if event.type == "step.retrying":
                break
        assert not Resource.alive


async def test_a_thread_releases_them_itself_so_that_a_burst_does_not_pile_up():
    released_in = []

    def work():
        resource = Resource()
        weakref.finalize(resource, lambda: released_in.append(threading.current_thread().name))
        raise ValueError("no")

    await result_of(as_step(work, is_async=False))
    assert released_in == ["osprotocol-step"]


async def test_an_async_try_that_timed_out_is_released():
    @step(timeout=1, retry=Retry(1, delay_ms=0))
    async def work() -> int:
        if current_step().attempt == 1:
            resource = Resource()  # noqa: F841
            began.set()
            await asyncio.Event().wait()
        return len(Resource.alive)

    @workflow(name=new_name())
    async def job(ctx: Context) -> int:
        return await ctx.step(work)

    began = asyncio.Event()
    async with testing.connect(autojump=False) as client:
        execution = await client.start(job)
        await began.wait()
        await client.clock.advance(1)
        assert await execution.result == 0


async def test_a_cleanup_finds_the_cancelled_step_released():
    began, seen = asyncio.Event(), []

    async def work() -> None:
        resource = Resource()  # noqa: F841
        began.set()
        await asyncio.Event().wait()

    async def clean_up() -> None:
        seen.append(len(Resource.alive))

    @workflow(name=new_name())
    async def job(ctx: Context) -> None:
        try:
            await ctx.step(work)
        finally:
            await ctx.step(clean_up)

    async with testing.connect(autojump=False) as client:
        execution = await client.start(job)
        await began.wait()
        await execution.cancel()
        await execution.wait()
    assert seen == [0]


async def test_an_abandoned_thread_that_raises_is_released():
    began = threading.Event()

    @task(name=new_name(), retry=Retry(1, delay_ms=0, should_retry=lambda _: True))
    def work() -> None:
        resource = Resource()  # noqa: F841
        began.set()
        current_step().cancelled.wait(PATIENCE_S)
        raise_with_own_cycle()

    async with testing.connect(autojump=False):
        execution = await work.start()
        await asyncio.to_thread(began.wait, PATIENCE_S)
        await execution.cancel()
        await until(lambda: not Resource.alive)


@pytest.mark.parametrize("in_group", [False, True])
async def test_a_failed_workflow_releases_its_own_variables(in_group):
    async def fail() -> None:
        raise ValueError("no")

    @workflow(name=new_name())
    async def job(ctx: Context) -> None:
        resource = Resource()  # noqa: F841
        await (ctx.gather(ctx.step(fail), ctx.step(fail)) if in_group else ctx.step(fail))

    async with testing.connect(autojump=False) as client:
        assert await (await client.start(job)).wait() == "failed"
        assert not Resource.alive


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("observer", ["around_step", "should_retry", "on_retry"])
async def test_hooks_and_callbacks_still_see_the_variables(observer, is_async):
    seen = []

    def look(error, *_):
        *_, (frame, _) = traceback.walk_tb(error.__traceback__)
        seen.append(sorted(frame.f_locals))
        return True

    def hook(_):
        try:
            yield
        except ValueError as error:
            look(error)

    with mock.patch.dict(step_hooks):
        callbacks = {} if observer == "around_step" else {observer: look}
        if not callbacks:
            around_step(hook)
        await result_of(as_step(raise_plainly, is_async, retry=Retry(1, delay_ms=0, **callbacks)))
    assert seen[0] == ["resource"]


@pytest.mark.parametrize("is_async", [False, True])
async def test_code_that_keeps_the_error_keeps_its_attributes_and_traceback(is_async):
    error = OSError(28, "no space")

    def fail():
        raise error

    await result_of(as_step(fail, is_async))
    assert (error.errno, traceback.extract_tb(error.__traceback__)[-1].line) == (28, "raise error")


async def test_a_task_that_handed_its_error_to_the_step_goes_on():
    requests = asyncio.Queue()

    async def read_for_everybody():
        while True:
            answer = await requests.get()
            try:
                raise ConnectionError(f"request {current_request}")
            except ConnectionError as error:
                answer.set_exception(error)

    async def ask() -> None:
        nonlocal current_request
        current_request += 1
        requests.put_nowait(answer := asyncio.get_running_loop().create_future())
        await answer

    current_request, reader = 0, asyncio.create_task(read_for_everybody())
    await result_of(step(retry=Retry(2, delay_ms=0))(ask))
    assert (current_request, reader.done()) == (3, False)
    reader.cancel()


async def test_the_error_that_the_workflow_is_handling_keeps_its_variables():
    async def report() -> None:
        raise KeyError("no")

    @workflow(name=new_name())
    async def job(ctx: Context) -> int:
        try:
            raise_plainly()
        except ValueError:
            with suppress(StepFailedError):
                await ctx.step(report)
            return len(Resource.alive)

    async with testing.connect(autojump=False):
        assert await (await job.start()).result == 1


# ------------------------------------------------------------------- threads


async def test_a_thread_is_reused_until_its_step_raises():
    threads = []

    @task(name=new_name())
    def work(fails: bool) -> None:
        threads.append(threading.current_thread())
        if fails:
            raise ValueError("no")

    async with testing.connect(autojump=False):
        for fails in (False, True, False):
            await (await work.start(fails)).wait()
        await until(lambda: not threads[1].is_alive())
        assert threads[2].is_alive()


@pytest.mark.parametrize("ending", ["timeout", "cancel"])
async def test_a_thread_ends_with_a_step_that_was_stopped_even_if_that_returns(ending):
    threads = []

    @task(name=new_name(), timeout=1)
    def work() -> None:
        threads.append(threading.current_thread())
        current_step().cancelled.wait(PATIENCE_S)

    async with testing.connect(autojump=False) as client:
        execution = await work.start()
        await until(lambda: threads)
        await (execution.cancel() if ending == "cancel" else client.clock.advance(1))
        await until(lambda: not threads[0].is_alive())


async def test_every_step_of_a_burst_runs_although_each_ends_its_thread():
    def fail(number: int) -> None:
        raise ValueError(number)

    @workflow(name=new_name())
    async def job(ctx: Context) -> int:
        return len(await ctx.gather(*(ctx.step(fail, number) for number in range(50)), return_exceptions=True))

    async with testing.connect(autojump=False):
        assert await (await job.start()).result == 50


async def test_a_retry_that_waits_for_the_connection_of_its_first_try_gets_it(tmp_path, monkeypatch):
    """Without the guide's hook, the first try's session is left in a reference cycle when its thread ends."""
    engine = create_engine(f"sqlite:///{tmp_path}/club.db", pool_size=1, max_overflow=0, pool_timeout=PATIENCE_S)
    session = scoped_session(sessionmaker(engine))

    def work():
        session.connection()
        if current_step().attempt == 1:
            raise ConnectionError("busy")
        session.remove()
        return current_step().attempt

    monkeypatch.setattr(thread_garbage, "_MIN_PAUSE_S", 0)
    thresholds = gc.get_threshold()
    gc.set_threshold(0)  # enabled, but as in an idle worker, nothing starts it
    gc.enable()
    try:
        assert await result_of(as_step(work, is_async=False, retry=RETRIES["plain"])) == 2
    finally:
        gc.set_threshold(*thresholds)
    engine.dispose()


def test_no_collection_is_started_while_the_program_has_disabled_the_collector():
    before = set(threading.enumerate())
    thread_garbage.ThreadGarbageCollector().collect_after(threading.current_thread())
    assert set(threading.enumerate()) <= before


class Base(DeclarativeBase):
    pass


class Member(Base):
    __tablename__ = "members"
    id: Mapped[int] = mapped_column(primary_key=True)


async def test_a_later_task_does_not_commit_the_rows_of_a_failed_one(tmp_path):
    engine = create_engine(f"sqlite:///{tmp_path}/club.db")
    Base.metadata.create_all(engine)
    session = scoped_session(sessionmaker(engine))

    @task(name=new_name())
    def enroll(number: int) -> None:
        session.add(Member(id=number))
        if number == 1:
            raise ValueError("the card was declined")
        session.commit()

    async with testing.connect(autojump=False):
        for number in (1, 2):
            await (await enroll.start(number)).wait()
    with engine.connect() as connection:
        assert connection.scalars(select(Member.id)).all() == [2]
    engine.dispose()
