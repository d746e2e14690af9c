"""`@task`, and the options `queue` and `schedule`: what is checked at definition, and what a task does."""

import functools
import os
from datetime import timedelta
from inspect import signature
from unittest import mock
from zoneinfo import ZoneInfo

import pytest

from osprotocol import Context, Limit, StepCodec, Workflow, current_step, step, task, testing, workflow
from osprotocol.errors import (
    DuplicateWorkflowError,
    InvalidNameError,
    InvalidOptionError,
    InvalidValueError,
    RunFailedError,
    WorkflowDefinitionError,
)
from osprotocol.workflow import known_workflows


@pytest.fixture(autouse=True)
def _own_workflows():
    with mock.patch.dict(known_workflows(), clear=True):
        yield


def everything(a: int, /, b: int = 2, *rest: int, loud: bool = False, **more: float) -> str:
    return repr((a, b, rest, loud, more))


def process_id() -> int:
    return os.getpid()


async def test_a_task_takes_the_calls_of_its_function():
    calls = [((1,), {}), ((1, 5, 6, 7), {}), ((1,), {"b": 3, "a": 0.5, "input": 1.5, "loud": True})]
    defined = task(everything)
    async with testing.connect():
        for args, kwargs in calls:
            assert await (await defined.start(*args, **kwargs)).result == everything(*args, **kwargs)


async def test_arguments_are_never_taken_for_the_options_of_the_first_release():
    @task
    def collect(*args):
        return list(args)

    async with testing.connect():
        assert await (await collect.start(1, None)).result == [1, None]


async def test_a_default_of_none_needs_no_optional_type():
    @task
    def greet(name: str = None) -> bool:  # noqa: RUF013
        return name is None

    async with testing.connect():
        assert await (await greet.start()).result


async def test_a_default_that_cannot_be_stored_comes_from_the_code():
    missing = object()

    @task
    def look_up(key: str, default=missing, convert=lambda text: text.upper()) -> tuple[str, bool]:
        return convert(key), default is missing

    async with testing.connect():
        assert await (await look_up.start("a")).result == ("A", True)


def with_session(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, session="opened", **kwargs)

    return call


async def test_a_decorator_can_pass_an_argument_that_the_start_omits():
    @task
    @with_session
    def load(pk: int, session=None, limit: int = 5) -> str:
        return f"{pk} {session} {limit}"

    async with testing.connect():
        assert await (await load.start(1)).result == load(1) == "1 opened 5"
        assert await (await load.start(1, limit=2)).result == load(1, limit=2)


@pytest.mark.parametrize(
    ("args", "kwargs"), [((1, 2), {}), ((1,), {"b": 2}), ((), {"a": 1}), ((), {"a": 1, "b": 2, "c": 3}), ((1,), {})]
)
async def test_a_decorator_sees_the_call_as_it_was_made(args, kwargs):
    def add(a: int, b: int = 0, *, c: int = 0): ...

    seeing = task(functools.wraps(add)(lambda *args, **kwargs: [list(args), kwargs]))
    async with testing.connect(always_park=True):
        assert await (await seeing.start(*args, **kwargs)).result == [list(args), kwargs]


def test_how_arguments_were_passed_is_no_field_of_a_form():
    assert list(task(with_session(everything)).info.input_schema["properties"]) == list(
        signature(everything).parameters
    )


def test_named_values_of_a_decorated_task_keep_their_positions():
    decorated = task(functools.wraps(everything)(lambda *args, **kwargs: None))
    assert decorated.parameters.read({"a": 1, "rest": [7]}) == ((1, 2, 7), {})


def test_a_required_argument_that_a_decorator_passes_says_what_to_write():
    @task
    @with_session
    def load(pk: int, session) -> None: ...

    with pytest.raises(InvalidValueError, match="put @task on a plain function that calls it"):
        load.create_run(1)


def test_a_call_that_the_function_would_reject_starts_nothing():
    @task
    def resize(path: str, *, width: int) -> None: ...

    with pytest.raises(InvalidValueError, match="too many positional arguments; the task takes path, width"):
        resize.create_run("a.png", 100)


async def test_a_direct_call_executes_the_function():
    @task(queue="video")
    async def double(number: int) -> int:
        return 2 * number

    assert (await double(2), task(everything)(1)) == (4, everything(1))
    assert isinstance(double, Workflow)


async def test_a_direct_call_in_a_workflow_says_what_to_write():
    defined = task(everything)

    @workflow
    async def flow(ctx: Context) -> str:
        return defined(1)

    async with testing.connect():
        with pytest.raises(RunFailedError, match=r"write 'await ctx\.run\(everything, \.\.\.\)'"):
            await (await flow.start()).result


def test_the_methods_of_celery_say_what_to_write():
    with pytest.raises(AttributeError, match=r"'apply_async'; write everything\.with_options\(.*\)\.delay"):
        task(everything).apply_async(1)


def test_the_options_of_celery_say_what_to_write():
    with pytest.raises(InvalidOptionError, match="time_limit: is an option of Celery; write timeout=60"):
        task(time_limit=60)


def test_two_tasks_of_one_name_say_what_to_write():
    task(everything)
    with pytest.raises(DuplicateWorkflowError, match=r"@task\(name=\.\.\.\)"):
        task(name="everything")(process_id)


async def test_a_declared_error_is_the_error_of_the_run():
    @task(raises=(KeyError,), retry=1)
    def look_up() -> None:
        raise KeyError(current_step().attempt)

    async with testing.connect():
        with pytest.raises(RunFailedError) as caught:
            await (await look_up.start()).result
    assert (caught.value.error_type, caught.value.message) == ("KeyError", "2")


async def test_a_step_below_task_keeps_its_options():
    @task(limit=Limit(1), title="Try {times} times")
    @step(retry=2)
    def insist(times: int) -> int:
        assert current_step().attempt == times
        return times

    async with testing.connect():
        execution = await insist.with_options(key="a").start(3)
        assert (await execution.result, execution.snapshot.title) == (3, "Try 3 times")


async def test_the_codec_stores_the_result_of_the_run_too():
    class Ranges(StepCodec[range]):
        def dump(self, value):
            return value.stop

        def load(self, data):
            return range(data)

    @task(codec=Ranges())
    def count() -> range:
        return range(3)

    async with testing.connect():
        assert await (await count.start()).result == range(3)


@pytest.mark.slow
async def test_a_task_can_run_in_another_process():
    async with testing.connect(autojump=False):
        assert await (await task(process=True)(process_id).start()).result != os.getpid()


def with_context(ctx: Context) -> None: ...
def bound(self) -> None: ...
def generates():
    yield


@pytest.mark.parametrize(
    ("function", "settings", "error", "text"),
    [
        (with_context, {}, WorkflowDefinitionError, "use @workflow"),
        (bound, {}, WorkflowDefinitionError, r"current_step\(\)"),
        (generates, {}, WorkflowDefinitionError, "generator"),
        ("name", {}, WorkflowDefinitionError, "must decorate a function"),
        (process_id, {"retries": 3}, InvalidOptionError, "did you mean 'retry'"),
        (process_id, {"queue": "a,b"}, InvalidNameError, "queue name 'a,b'"),
        (process_id, {"schedule": "0 25 * * *"}, InvalidOptionError, r"process_id\.schedule.*not a cron rule"),
        (process_id, {"schedule": 60}, InvalidOptionError, "or a timedelta"),
        (process_id, {"schedule": "@daily", "zone": "Berlin"}, InvalidOptionError, r"process_id\.zone"),
        (process_id, {"zone": "UTC"}, InvalidOptionError, "add schedule="),
        (everything, {"schedule": "@daily"}, WorkflowDefinitionError, "it needs a;"),
    ],
)
def test_a_wrong_definition_is_an_error_at_once(function, settings, error, text):
    with pytest.raises(error, match=text):
        task(**settings)(function)


def test_a_schedule_takes_an_interval_and_a_zone_object():
    defined = task(schedule=timedelta(hours=1), zone=ZoneInfo("Asia/Tokyo"))(process_id)
    assert defined.schedule == ("every 3600", "Asia/Tokyo")


async def test_awaiting_a_start_in_a_workflow_names_ctx_start():
    other = task(process_id)

    @workflow(strict=True)
    async def flow(ctx: Context) -> None:
        await other.start()

    async with testing.connect():
        with pytest.raises(RunFailedError, match=r"await ctx\.start\(workflow, \.\.\.\)"):
            await (await flow.start()).result


@pytest.mark.slow
async def test_verify_takes_a_workflow_that_starts_a_task():
    other = task(everything)

    @workflow
    async def flow(ctx: Context) -> str:
        run_id = await ctx.start(other, 1)
        return await ctx.step(str.upper, run_id)

    await testing.verify(flow)


@pytest.mark.slow
async def test_verify_finds_a_started_task_that_is_not_safe_to_repeat():
    sent = []

    @task
    def mail() -> None:
        sent.append("mail")

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.start(mail)

    with pytest.raises(AssertionError, match="step mail is not safe to repeat"):
        await testing.Verifier(reset=sent.clear, probe=lambda: len(sent)).verify(flow)
