"""Input with fields that today's types do not have, when no other worker knows them."""

import dataclasses
import uuid
from collections.abc import Iterable

import pytest
from pydantic import AliasChoices, BaseModel, ConfigDict, Field, model_validator
from typing_extensions import TypedDict

from osprotocol import RunStatus, Workflow, testing, workflow


class New(BaseModel):
    amount: int
    coupon: str | None = None


class Old(BaseModel):
    amount: int


class OldWithRandomDefault(Old):
    id: uuid.UUID = Field(default_factory=uuid.uuid4)


@dataclasses.dataclass
class OldClass:
    amount: int


class OldDict(TypedDict):
    amount: int


class Open(Old):
    model_config = ConfigDict(extra="allow")


class Aliased(Old):
    code: str = Field("TEN", validation_alias=AliasChoices("code", "coupon"))


class Migrated(Old):
    code: str = ""

    @model_validator(mode="before")
    @classmethod
    def _rename(cls, data):
        return {**data, "code": data["coupon"]} if isinstance(data, dict) and "coupon" in data else data


ORDER = New(amount=5, coupon="TEN")


def taking(kind, *, asks=False, define=workflow):
    async def sell(ctx, order):
        if asks:
            await ctx.wait_for_approval("Ship?")
        return len(list(order)) if kind == Iterable[Old] else "sold"

    sell.__annotations__ = {"order": kind}
    return define(sell) if define is not workflow else workflow(name="unknown-input")(sell)


async def started_by_newer_code(client, kind, value):
    newer = taking(kind, define=lambda function: Workflow(function, name="unknown-input"))
    execution = await client.start(newer.with_options(start_at=1), value)
    await client.clock.advance(1)
    return await execution.refresh()


@pytest.mark.parametrize(
    ("old", "new", "value", "path"),
    [
        (Old, New, ORDER, "$.order.coupon"),
        (OldWithRandomDefault, New, ORDER, "$.order.coupon"),
        (OldClass, New, ORDER, "$.order.coupon"),
        (OldDict, New, ORDER, "$.order.coupon"),
        (Old | None, New, ORDER, "$.order.coupon"),
        (list[Old], list[New], [New(amount=1), ORDER], "$.order[].coupon"),
        (Iterable[Old], list[New], [ORDER], "$.order[].coupon"),
        (dict[str, Old], dict[str, New], {"a": ORDER}, "$.order.a.coupon"),
    ],
)
async def test_a_run_that_has_not_begun_asks_before_it_loses_a_field(old, new, value, path) -> None:
    taking(old)
    async with testing.connect(autojump=False) as client:
        (request,) = (await started_by_newer_code(client, new, value)).requests
        assert (request.kind, [one["path"] for one in request.payload["problems"]]) == ("attention", [path])


@pytest.mark.parametrize("kind", [New, Open, Aliased, Migrated, dict])
async def test_a_field_that_the_type_reads_in_any_way_is_not_lost(kind) -> None:
    taking(kind)
    async with testing.connect(autojump=False) as client:
        assert (await started_by_newer_code(client, New, ORDER)).status is RunStatus.COMPLETED


async def test_a_field_that_is_none_is_no_loss() -> None:
    taking(Old)
    async with testing.connect(autojump=False) as client:
        assert (await started_by_newer_code(client, New, New(amount=5))).status is RunStatus.COMPLETED


async def test_the_check_leaves_an_iterable_input_unread() -> None:
    async with testing.connect():
        assert await (await taking(Iterable[Old]).start(Old(amount=n) for n in range(3))).result == 3


@pytest.mark.slow
async def test_a_person_can_accept_the_loss() -> None:
    taking(Old)
    async with testing.connect(autojump=False) as client:
        execution = await started_by_newer_code(client, New, ORDER)
        await execution.respond("accept")
        assert await execution.result == "sold"


async def test_a_run_that_has_begun_goes_on_without_a_removed_field_and_says_so() -> None:
    async with testing.connect(always_park=True) as client:
        execution = await taking(New, asks=True).start(ORDER)
        await client.clock.settle()
        taking(Old, asks=True)
        await execution.approve()
        assert await execution.result == "sold"
        await client.clock.settle()
        assert execution.logs == ["the code ignores these unknown fields of the input: $.order.coupon"]


def before_and_after_removing_a_parameter():
    async def before(ctx, order: Old, dry: bool = False):
        await ctx.wait_for_approval("Ship?")

    async def after(ctx, order: Old):
        await ctx.wait_for_approval("Ship?")
        return order.amount

    before.__qualname__ = after.__qualname__ = "parameters"
    return workflow(name="unknown-parameter")(before), lambda: workflow(name="unknown-parameter")(after)


async def test_a_run_that_has_begun_goes_on_without_a_removed_parameter() -> None:
    before, deploy = before_and_after_removing_a_parameter()
    async with testing.connect(always_park=True) as client:
        execution = await before.start(Old(amount=5))
        await client.clock.settle()
        deploy()
        await execution.approve()
        assert await execution.wait() is RunStatus.COMPLETED


async def test_a_run_that_has_not_begun_loses_a_removed_parameter_only_if_a_person_accepts_it() -> None:
    before, deploy = before_and_after_removing_a_parameter()
    async with testing.connect(autojump=False) as client:
        execution = await before.with_options(start_at=1).start(Old(amount=5), dry=True)
        deploy()
        await client.clock.advance(1)
        assert "would lose: $.dry" in execution.requests[0].prompt
        await execution.respond("accept")
        await client.clock.settle()
        assert execution.requests[0].prompt == "Ship?"
