"""Equal operations that the tasks of one `ctx.host` ask for get their own outcomes, in whichever order they arrive."""

import asyncio
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count

import pytest

from osprotocol import current_context, testing, workflow
from osprotocol._runtime.adapters import about
from osprotocol._runtime.subjects import subject_of
from osprotocol.agents import Ask
from osprotocol.agents._decisions import decide
from osprotocol.agents._hosted import as_step, stable_label
from osprotocol.agents._verdicts import CallVerdict
from osprotocol.errors import RunFailedError, StepFailedError

ITEMS = ["a", "b", "c"]


class Passes:
    """Hosted code, run once and then replayed twice. A model echoes the prompts that it gets."""

    def __init__(self):
        self.number = 0
        self.asked = []

    async def model(self, prompt, content=None, call=None):
        async def ask():
            self.asked.append(prompt)
            return prompt

        return await as_step("model", call, ask, content=content)

    async def late(self, item):
        """The items arrive in another order in each pass."""
        for _ in range(50 * ((ITEMS.index(item) + self.number) % len(ITEMS))):
            await asyncio.sleep(0)

    async def results(self, code):
        found = []

        @workflow(name="twins")
        async def flow(ctx):
            self.number += 1
            found.append(await ctx.host(code()))
            await ctx.sleep(60)
            await ctx.sleep(60)

        async with testing.connect(always_park=True):
            await (await flow.start()).result
        assert len(found) >= 3
        return found


def stamp(passes):
    return (datetime(2026, 1, 31, 23, 59, tzinfo=UTC) + timedelta(days=passes.number, seconds=passes.number)).strftime(
        "%c"
    )


CONTENTS = {
    "none": lambda passes, item: None,
    "prompt": lambda passes, item: item,
    "equal prompts": lambda passes, item: "same",
    "prompt with the time": lambda passes, item: f"{item} at {stamp(passes)}",
    "changed prompt": lambda passes, item: f"{item} in version {passes.number}",
}


@pytest.mark.parametrize("content", CONTENTS)
async def test_tasks_get_their_own_answers(content):
    passes = Passes()

    async def handle(item):
        await passes.late(item)
        first = await passes.model(f"read {item}", CONTENTS[content](passes, item))
        await passes.late(item)
        return first, await passes.model(f"write {item}", CONTENTS[content](passes, item))

    async def code():
        return await asyncio.gather(*map(handle, ITEMS))

    for result in await passes.results(code):
        assert result == [(f"read {item}", f"write {item}") for item in ITEMS]
    assert len(passes.asked) == 6


@pytest.mark.parametrize("content", CONTENTS)
async def test_tasks_that_are_created_in_another_order_get_their_own_answers(content):
    passes = Passes()

    async def handle(item):
        return item, await passes.model(item, CONTENTS[content](passes, item))

    async def code():
        turned = ITEMS[passes.number % 3 :] + ITEMS[: passes.number % 3]
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(handle(item)) for item in turned]
        return dict(task.result() for task in tasks)

    for result in await passes.results(code):
        assert result == {item: item for item in ITEMS}


async def test_tasks_that_differ_only_in_a_date_get_their_own_answers():
    passes, days = Passes(), [f"2026-01-0{day}" for day in (1, 2, 3)]

    async def handle(day):
        return day, await passes.model(day, f"report for {day}")

    async def code():
        return dict(await asyncio.gather(*map(handle, days[passes.number % 3 :] + days[: passes.number % 3])))

    assert await passes.results(code) == [dict(zip(days, days, strict=True))] * 3


async def test_tasks_whose_arguments_have_changed_get_their_own_answers():
    passes = Passes()

    async def handle(item, version):
        await passes.late(item)
        return await passes.model(item, f"{item} in version {version}")

    async def code():
        return await asyncio.gather(*(handle(item, passes.number) for item in ITEMS))

    assert await passes.results(code) == [ITEMS] * 3


@pytest.mark.parametrize("content", ["prompt", "prompt with the time", "none"])
async def test_an_item_keeps_its_answer_whichever_task_of_a_pool_takes_it(content):
    passes = Passes()

    async def code():
        queue, found = list("abcde"), {}

        async def work(number):
            while queue:
                item = queue.pop(0)
                call = item if content == "none" else None
                found[item] = await passes.model(item, CONTENTS[content](passes, item), call)
                for _ in range(500 * ((number + passes.number) % 2)):
                    await asyncio.sleep(0)

        await asyncio.gather(work(0), work(1))
        return found

    for result in await passes.results(code):
        assert result == {item: item for item in "abcde"}
    assert len(passes.asked) == 5


async def test_hosted_code_without_a_key_is_known_by_its_arguments():
    passes = Passes()

    async def code():
        turned = ITEMS[passes.number % 3 :] + ITEMS[: passes.number % 3]
        return dict(
            zip(
                turned,
                await asyncio.gather(*(current_context().host(passes.model(one)) for one in turned)),
                strict=True,
            )
        )

    for result in await passes.results(code):
        assert result == {item: item for item in ITEMS}


@pytest.mark.parametrize("way", ["retry", "fork"])
async def test_a_run_that_continues_another_gets_the_same_answers(way):
    passes = Passes()

    async def handle(item):
        await passes.late(item)
        return await passes.model(item)

    async def code():
        return await asyncio.gather(*map(handle, ITEMS))

    @workflow(name="twins.continued")
    async def flow(ctx):
        passes.number += 1
        answers = await ctx.host(code())
        await as_step("check", None, lambda: asyncio.sleep(0))
        assert passes.number > 1
        return answers

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        continued = await (execution.retry() if way == "retry" else execution.fork(after_step="check"))
        assert (await continued.result, len(passes.asked)) == (ITEMS, 3)


@pytest.mark.parametrize("has_own_host", [False, True])
async def test_a_retry_gives_no_task_the_answer_of_another(has_own_host):
    passes, has_failed = Passes(), asyncio.Event()

    async def agent(item):
        async def ask(turn):
            if item == "a" and passes.number == 1:
                has_failed.set()
                raise ConnectionError
            await has_failed.wait()
            return f"{item} {turn}"

        return [await as_step("model", None, partial(ask, turn), content=[item, turn]) for turn in range(3)]

    async def handle(item):
        return await (current_context().host(agent(item)) if has_own_host else agent(item))

    async def code():
        return await asyncio.gather(*map(handle, "ab"), return_exceptions=True)

    @workflow(name="twins.retried")
    async def flow(ctx):
        passes.number += 1
        first, second = await ctx.host(code())
        if isinstance(first, Exception):
            raise first
        return first + second

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        assert await (await execution.retry()).result == [f"{item} {turn}" for item in "ab" for turn in range(3)]


@pytest.mark.parametrize("has_own_host", [False, True])
async def test_a_retry_reuses_an_answer_only_for_its_own_prompt(has_own_host):
    """The code goes on after a failure, and raises it at its end. What followed it is offered to the retry."""
    passes = Passes()

    async def agent(ctx, prompt):
        async def ask():
            if prompt == "a" and passes.number == 1:
                raise ConnectionError
            passes.asked.append(prompt)
            return prompt

        async def run():
            return await as_step("model", None, ask, content=None if has_own_host else [prompt, stamp(passes)])

        with about([prompt, stamp(passes)] if has_own_host else None):
            return await ctx.host(run())

    @workflow(name="twins.offered")
    async def flow(ctx):
        passes.number += 1
        (first,) = await ctx.gather(agent(ctx, "a"), return_exceptions=True)
        answers = [first, await agent(ctx, "b"), await agent(ctx, f"summary of {first == 'a'}")]
        if isinstance(first, Exception):
            raise first
        return answers

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        assert await (await execution.retry()).result == ["a", "b", "summary of True"]
    assert passes.asked.count("b") == 1


async def test_a_retry_continues_hosted_code_that_went_on_after_the_failure():
    passes = Passes()

    async def code():
        queue, found = list("abcd"), {}

        async def ask(item):
            if item == "a" and passes.number == 1:
                raise ConnectionError
            passes.asked.append(item)
            return item

        async def work():
            while queue:
                item = queue.pop(0)
                try:
                    found[item] = await as_step("model", None, partial(ask, item), content=item)
                except StepFailedError as error:
                    found[item] = error

        await asyncio.gather(work(), work())
        return found

    @workflow(name="twins.went-on")
    async def flow(ctx):
        passes.number += 1
        found = await ctx.host(code())
        if isinstance(found["a"], Exception):
            raise found["a"]
        return found

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        assert await (await execution.retry()).result == {item: item for item in "abcd"}
    assert sorted(passes.asked) == list("abcd")


@pytest.mark.parametrize(("second_prompt", "payments"), [("pay", 1), ("pay now", 2)])
@pytest.mark.parametrize("has_own_host", [False, True])
async def test_an_agent_that_runs_again_in_a_retry_needs_its_approvals_again(second_prompt, payments, has_own_host):
    passes, paid, asked = Passes(), [], []

    async def notify():
        assert passes.number > 1

    async def pay():
        paid.append(1)

    async def agent(content):
        await passes.model("anything", content)
        for call in ("first", "second"):
            await decide(CallVerdict({}, "pay", {}, Ask(), call), call, None)
            await as_step("pay", call, pay, content=content)

    @workflow(name="twins.approved")
    async def flow(ctx):
        (failure,) = await ctx.gather(as_step("notify", None, notify), return_exceptions=True)
        prompt = "pay" if failure else second_prompt
        with about(prompt if has_own_host else None):
            await ctx.host(agent(None if has_own_host else prompt))
        if failure:
            raise failure

    async def approve(request):
        asked.append(1)
        await client.clock.settle()
        await request.approve(by="ann")

    async with testing.connect(always_park=True) as client:
        execution = await flow.start()
        await execution.attend(approve)
        passes.number = 2
        execution = await execution.retry()
        await execution.attend(approve)
        await execution.result
    assert len(paid) == len(asked) == 2 * payments


async def test_a_retry_asks_before_it_moves_an_answer_to_a_prompt_with_another_date():
    passes = Passes()

    async def agent(ctx, day):
        async def ask():
            assert day > 1 or passes.number > 1
            return day

        with about(f"report for 2026-01-0{day}"):
            return await ctx.host(as_step("model", None, ask))

    @workflow(name="twins.days")
    async def flow(ctx):
        passes.number += 1
        (first,) = await ctx.gather(agent(ctx, 1), return_exceptions=True)
        second = await agent(ctx, 2)
        if isinstance(first, Exception):
            raise first
        return [first, second]

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        execution = await execution.retry()
        await execution.attend(lambda request: request.respond("retry"))
        assert await execution.result == [1, 2]


async def test_a_task_keeps_its_uuid():
    passes = Passes()

    async def handle(item):
        await passes.late(item)
        made = str(current_context().uuid())
        return made, await passes.model(made, call=made)

    async def code():
        return await asyncio.gather(*map(handle, ITEMS))

    first, *others = await passes.results(code)
    assert others == [first, first]
    assert len(set(first)) == 3


async def test_a_label_is_that_of_the_first_pass():
    passes, numbers = Passes(), count()

    async def handle(item):
        await passes.late(item)
        label = stable_label("run", item, f"id-{next(numbers)}")
        return label, await passes.model(item, call=label)

    async def code():
        return await asyncio.gather(*map(handle, ITEMS))

    first, *others = await passes.results(code)
    assert others == [first, first]


@pytest.mark.parametrize("prompt", [None, "same", "report for 2026-01-0{}"])
@pytest.mark.parametrize("has_time", [False, True])
async def test_a_task_that_had_no_answer_yet_takes_none_of_another(prompt, has_time):
    passes = Passes()

    async def handle(item, day, time):
        async def ask():
            if item == "a" and passes.number == 1:
                await asyncio.Event().wait()
            return item

        for _ in range(50 * (item == "b")):
            await asyncio.sleep(0)
        return await as_step("model", None, ask, content=prompt and prompt.format(day))

    async def code():
        return await asyncio.gather(
            handle("a", 1, has_time and stamp(passes)), handle("b", 2, has_time and stamp(passes))
        )

    @workflow(name="twins.unanswered")
    async def flow(ctx):
        passes.number += 1
        return await ctx.host(code())

    async with testing.connect() as client:
        execution = await flow.start()
        async for event in execution.events():
            if event.type == "step.completed":
                break
        await client.crash()
        async with testing.connect(beside=client) as second:
            assert await (await second.get(execution.id)).result == ["a", "b"]


@pytest.mark.slow
async def test_a_mix_up_that_shows_later_stops_the_run():
    """The task of a pool asks about a new item where it had an old one, which another task then asks about."""
    passes = Passes()

    async def code():
        async def work(number):
            items = [["a"], []] if passes.number == 1 else [["new"], ["a"]]
            for item in items[number]:
                await passes.model(item, item)

        await asyncio.gather(work(0), work(1))

    @workflow(name="twins.mixed")
    async def flow(ctx):
        passes.number += 1
        await ctx.host(code())
        await ctx.sleep(60)

    async with testing.connect(always_park=True):
        execution = await flow.start()
        with pytest.raises(AssertionError, match="needs attention"):
            await execution.result
        assert "cannot be told apart" in execution.requests[0].prompt


async def test_the_loop_keeps_its_own_task_factory():
    made = []

    def factory(loop, coroutine, **options):
        made.append(coroutine.__name__)
        return asyncio.Task(coroutine, loop=loop, **options)

    async def inner():
        return await passes.model("a")

    async def code():
        return await asyncio.create_task(inner())

    passes, loop = Passes(), asyncio.get_running_loop()
    loop.set_task_factory(factory)
    try:
        await passes.results(code)
        assert loop.get_task_factory() is factory
    finally:
        loop.set_task_factory(None)
    assert "inner" in made


@pytest.mark.parametrize(
    "form", ["%c", "%Y-%m-%dT%H:%M:%S.%f+00:00", "%A, %B %d, %Y at %I:%M %p", "%d.%m.%Y", "%d %b %Y", "%m/%d/%y", "%s"]
)
def test_the_time_is_no_part_of_a_subject(form):
    times = datetime(2026, 1, 31, 23, 59, tzinfo=UTC), datetime(2027, 5, 2, 1, 2, 3, 4, tzinfo=UTC)
    one, other = (subject_of(f"Order 17. It is {time.strftime(form)}.") for time in times)
    assert (one.timeless, one.exact != other.exact) == (other.timeless, True)


def test_other_numbers_are_part_of_a_subject():
    assert subject_of("Order 17 at 12:00").timeless != subject_of("Order 18 at 12:00").timeless


WRAPPERS = """
async def traced(coroutine):
    return await coroutine

def create_task(coroutine):
    return asyncio.create_task(traced(coroutine))
"""


@pytest.mark.parametrize("package", ["opentelemetry", "pytest"], ids=["known", "any installed"])
@pytest.mark.parametrize("first", [0, 1])
async def test_tasks_get_their_own_answers_when_instrumentation_is_switched(package, first):
    passes, wrappers = Passes(), {"__name__": package, "asyncio": asyncio}
    exec(WRAPPERS, wrappers)

    async def handle(item):
        await passes.late(item)
        return await passes.model(item)

    async def code():
        create = wrappers["create_task"] if passes.number % 2 == first else asyncio.create_task
        return await asyncio.gather(*(create(handle(item)) for item in ITEMS))

    assert all(found == ITEMS for found in await passes.results(code))
