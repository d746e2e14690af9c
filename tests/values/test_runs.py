"""Stored values in runs: embedded, replayed and through a server."""

import asyncio
from collections.abc import Iterable
from datetime import timedelta
from typing import Any

import numpy as np
import pytest

from osprotocol import Context, testing, workflow
from osprotocol.errors import IdempotencyConflictError, InvalidAnswerError
from tests.http.servers import site
from tests.values.journeys import answer_all, through_a_run, through_requests
from tests.values.samples import MODELS, STORED, SUMMER, Change, User, observed, small

SOME = ["unset fields", "aliases", "swapped aliases", "fold", "init=False", "frames in a model"]


@workflow(name="stored.echo")
async def echo(ctx: Context, change: Change) -> Change:
    return change


@pytest.mark.parametrize("name", STORED)
@pytest.mark.slow
async def test_inputs_and_results_come_back_the_same(name: str) -> None:
    (annotation, make), seen = STORED[name], list[Any]()
    async with testing.connect(always_park=True):
        result = await (await through_a_run(annotation, make, seen).start(make())).result
    assert [observed(result), *seen] == [observed(make())] * 2


@pytest.mark.parametrize("name", MODELS)
@pytest.mark.slow
async def test_messages_answers_and_payloads_come_back_the_same(name: str) -> None:
    (annotation, make), seen = MODELS[name], list[Any]()
    async with testing.connect(always_park=True):
        await answer_all(await through_requests(annotation, make, seen).start(), make)
    assert seen == [observed(make())] * 3


@pytest.mark.parametrize("name", [*SOME, "undeclared frame", "numpy scalars in a dict"])
@pytest.mark.slow
async def test_inputs_and_results_come_back_the_same_over_http(name: str) -> None:
    annotation, make = STORED[name]
    flow = through_a_run(annotation, make, [])
    async with site() as here:
        execution = await here.client.start(flow, make())
        await here.backend.clock.advance(1)
        assert observed(await execution.result) == observed(make())


@pytest.mark.parametrize("name", SOME)
@pytest.mark.slow
async def test_messages_and_answers_come_back_the_same_over_http(name: str) -> None:
    (annotation, make), seen = MODELS[name], list[Any]()
    flow = through_requests(annotation, make, seen)
    async with site() as here:
        await answer_all(await here.client.start(flow), make)
    assert seen == [observed(make())] * 3


@pytest.mark.slow
@pytest.mark.parametrize("items", [10_000, 100_000], ids=["whole", "downloaded"])
async def test_a_large_value_keeps_its_annex_over_http(items: int) -> None:
    def make() -> Any:
        return {"numbers": np.arange(items), "at": SUMMER.date().isoformat()}

    flow = through_a_run(Any, make, [])
    async with site() as here:
        assert observed(await (await here.client.start(flow, make())).result) == observed(make())


async def test_each_of_many_starts_keeps_its_unset_fields_over_http() -> None:
    changes = [Change(name="a"), Change(name="b", phone="1", tags=[]), Change(phone="2")]
    async with site() as here:
        results = [await (await here.client.get(id)).result for id in await here.client.start_many(echo, changes)]
    assert observed(results) == observed(changes)


async def test_a_schedule_keeps_the_unset_fields_of_its_input() -> None:
    async with site() as here:
        await here.client.schedule("often", timedelta(hours=1), echo.create_run(Change(name="a")))
        await here.backend.clock.advance(3_601)
        run = (await here.backend.runs()).items[0]
        assert (await (await here.backend.get(run.id)).result).model_fields_set == {"name"}


@pytest.mark.slow
async def test_an_edit_keeps_its_unset_fields() -> None:
    @workflow(name="stored.edited")
    async def edited(ctx: Context) -> Change:
        return (await ctx.wait_for_approval("This?", payload=Change(name="a"), edit=Change)).value

    async with site() as here:
        execution = await here.client.start(edited)
        await execution.attend(lambda request: request.approve(value=Change(phone="1")))
        assert (await execution.result).model_fields_set == {"phone"}


@pytest.mark.parametrize("is_remote", [False, True])
async def test_the_answer_to_a_gate_keeps_its_unset_fields(is_remote: bool) -> None:
    @workflow(name="stored.gated")
    async def gated(ctx: Context) -> None:
        await ctx.wait_for_message("never")

    async with site() as here:
        execution = await (here.client if is_remote else here.backend).start(gated)
        asking = asyncio.create_task(execution.wait_for_input("Which?", Change))
        async for event in execution.events():
            if event.type == "request.opened" and event.name == "input":
                break
        await execution.respond(Change(name="a"))
        assert (await asking).model_fields_set == {"name"}


async def test_a_callback_and_a_fork_get_the_unset_fields() -> None:
    seen: list[Change] = []
    async with testing.connect():
        execution = await echo.with_options(on_complete=seen.append).start(Change(name="a"))
        await execution.result
        seen.append(await (await execution.fork()).result)
    assert {frozenset(change.model_fields_set) for change in seen} == {frozenset({"name"})}


async def test_an_answer_by_field_name_is_checked_like_one_by_alias() -> None:
    @workflow(name="stored.checked")
    async def checked(ctx: Context) -> None:
        await ctx.wait_for_input("Who?", User)

    async with testing.connect() as client:
        execution = await checked.start()
        await client.clock.settle()
        with pytest.raises(InvalidAnswerError, match="must be an integer"):
            await execution.respond({"user_id": "seven"})


async def test_a_key_compares_frames_by_their_content() -> None:
    flow = through_a_run(Any, small, []).with_options(key="one")
    async with testing.connect():
        assert (await flow.start(small())).id == (await flow.start(small())).id
        with pytest.raises(IdempotencyConflictError):
            await flow.start(small() + 1)


async def test_a_key_does_not_depend_on_which_defaults_were_set() -> None:
    flow = echo.with_options(key="one")
    async with testing.connect():
        assert (await flow.start(Change(name="a"))).id == (await flow.start(Change(name="a", phone=None))).id


async def test_the_keys_of_start_many_compare_inputs_as_a_single_key_does() -> None:
    flow = through_a_run(Any, int, []).with_options(key="one")
    async with testing.connect() as client:
        assert await client.start_many(flow, [1]) == await client.start_many(flow, [1.0])


async def test_a_key_compares_the_inputs_of_two_starts_in_one_commit() -> None:
    flow = through_a_run(Any, int, []).with_options(key="one")
    async with testing.connect():
        first, same, other = await asyncio.gather(*map(flow.start, (1, 1.0, 2)), return_exceptions=True)
        assert (same.id, type(other)) == (first.id, IdempotencyConflictError)


async def test_a_key_compares_iterators_by_their_items() -> None:
    flow = through_a_run(Iterable[int], list, []).with_options(key="one")
    async with testing.connect():
        assert (await flow.start(iter([1]))).id == (await flow.start(iter([1]))).id
        with pytest.raises(IdempotencyConflictError):
            await flow.start(iter([2]))
