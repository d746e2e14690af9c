"""A step returns and raises the same in a process as in a thread."""

import asyncio
import functools
import gc
from typing import Any

import pytest

from osprotocol import Context, Retry, step, testing, workflow
from osprotocol.errors import StepFailedError
from tests.runtime.processes import steps

pytestmark = pytest.mark.slow

FAILURES = ["declared", "os", "validation", "group", "exit", "local", "terminal", "later", "cancelled"]
CALLS: dict[str, tuple[Any, ...]] = {
    "model with a loss": (steps.account, "ann"),
    "codec that cannot be pickled": (steps.root, 2),
    "generator": (steps.generated, 3),
    "generator without a type": (steps.untyped_generator,),
    "large value": (steps.echo, "x" * 2_000_000),
    "unstorable result": (steps.unstorable,),
    "wrong arguments": (steps.generated, 1, 2),
    "async": (steps.awaited, 1),
    "method": (steps.Scale(3).times, 2),
    "class method": (steps.Scale.name,),
    "static method": (steps.Scale.twice, 2),
    "callable object": (step(steps.Scale(3)), 2),
    "partial": (step(functools.partial(steps.generated, 2)),),
    "decorators": (steps.decorated, 1),
    "built-in": (step(abs), -1),
    "multiprocessing": (steps.pooled,),
    **{how: (steps.fail, how) for how in FAILURES},
}
seen: list[Any] = []


def described(error: BaseException | None) -> Any:
    if error is None:
        return None
    facts = [getattr(error, name, None) for name in ("amount", "errno", "filename")]
    members = [described(one) for one in getattr(error, "exceptions", ())]
    return [one.__qualname__ for one in type(error).__mro__], str(error), facts, members


def should_retry(error: Exception) -> bool:
    is_wrapped = isinstance(error, RuntimeError)  # its cause is how the step was called
    seen.append((described(error), None if is_wrapped else described(error.__cause__)))
    return True


@workflow(name="same_in_a_process")
async def call(ctx: Context, case: str, process: bool) -> None:
    function, *args = CALLS[case]
    retried = function.with_options(process=process, retry=Retry(attempts=1, should_retry=should_retry))
    try:
        seen.append(await ctx.step(retried, *args))
    except StepFailedError as error:
        seen.append((error.error_type, error.message, error.attempts, str(error.__cause__)))
    except (steps.Declined, OSError) as error:
        seen.append((described(error), str(error.__cause__)))


@pytest.fixture(scope="module")
def outcomes() -> dict[tuple[str, bool], Any]:
    """What workflow code and `should_retry` see, the log, and the time that passes. All cases share one process."""

    async def run_all() -> dict[tuple[str, bool], Any]:
        found = {}
        async with testing.connect() as client:
            for case in CALLS:
                for process in (False, True):
                    if process and case in ("group", "local"):
                        gc.collect()  # a real worker does not have the local classes that the threads have left here
                    began = client.clock.moment
                    execution = await call.start(case, process)
                    await execution.result
                    log = [line.message for line in await execution.read_logs()]
                    found[case, process] = list(seen), log, (client.clock.moment - began).total_seconds() // 60
                    seen.clear()
        return found

    return asyncio.run(run_all())


@pytest.mark.parametrize("case", CALLS)
def test_the_outcome_is_that_of_a_thread(outcomes: dict[tuple[str, bool], Any], case: str) -> None:
    assert outcomes[case, True] == outcomes[case, False]
    assert outcomes[case, True][0]


@workflow(name="own_texts_from_a_process")
async def own_texts(ctx: Context) -> list[str]:
    texts = []
    for item in ("tea", "milk"):
        try:
            await ctx.step(steps.fail_with_own_text, item)
        except ValueError as error:
            texts.append(str(error))
    await ctx.sleep(1)
    return texts


async def test_errors_of_a_class_that_the_worker_lacks_keep_their_own_texts_on_replay() -> None:
    async with testing.connect(always_park=True):
        assert await (await own_texts.start()).result == ["no tea", "no milk"]
