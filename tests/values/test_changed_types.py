"""A stored record comes back as its own class and with its own fields, or somebody is told."""

import re
from dataclasses import make_dataclass
from datetime import date
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar

import pytest
from pydantic import (
    AliasChoices,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PlainSerializer,
    RootModel,
    computed_field,
    create_model,
    model_validator,
)

from osprotocol import Context
from osprotocol._definition.parameters import Parameters, digest_of_input
from osprotocol._sqlite.replay_check import check_replays
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol._values.type_metadata import metadata_for, metadata_of, metadata_of_field
from osprotocol.errors import IdempotencyConflictError, InvalidValueError
from osprotocol.workflow import Workflow, register
from tests.http.servers import site
from tests.values.changed_types import D, Deposit, Order, W, Withdraw, connected, deploy, started

T = TypeVar("T")


class Urgent(Withdraw):
    pass


class Opened(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid")
    day: date = Field(alias="onDay")


class Reopened(Opened):
    pass


class Tree(BaseModel):
    order: Order = Field(alias="theOrder")
    below: list["Tree"] = []


class Box(BaseModel, Generic[T]):
    item: T


class Debit(BaseModel):
    order: Order

    @model_validator(mode="after")
    def only_withdrawals(self):
        assert isinstance(self.order, Withdraw)
        return self


class Own(BaseModel):
    order: Order

    def __init__(self, **fields):
        super().__init__(**fields)


class Entry(NamedTuple):
    number: int
    order: Order


LEAF = Tree(theOrder=W)
UNIONS = {
    "optional": (Order | None, W),
    "list": (list[Order | int | None], [W, None, D, 1, W] * 4),
    "dict": (dict[str, list[Order]], {"a": [W], "b": [], "c": [D, W]}),
    "numbered": (dict[int, Order], {2: W, 1: D}),
    "tuple": (tuple[Deposit, Order], (D, W)),
    "set": (set[Order], {Deposit(1), Withdraw(2), Withdraw(3)}),
    "lists": (list[Deposit] | list[Withdraw], [W]),
    "beside a dict": (dict[str, int] | Withdraw, W),
    "strict subclass": (Opened | Reopened, Reopened(onDay=date(2027, 1, 1))),
    "recursive": (Tree, Tree(theOrder=D, below=[Tree(theOrder=W), Tree(theOrder=D)])),
    "at two depths": (list[Tree], [LEAF, Tree(theOrder=W, below=[LEAF])]),
    "in a named tuple": (Entry, Entry(1, W)),
    "generic": (Box[Deposit] | Box[Withdraw], Box[Withdraw](item=W)),
    "root": (RootModel[list[Order]], RootModel[list[Order]]([D, W])),
    "validated": (Debit, Debit(order=W)),
    "own __init__": (Own, Own(order=W)),
}
ROUTES = ["step", "child", "input", "chapter", "message", "call", "answer"]
ON_EACH_ROUTE = pytest.mark.parametrize("route", ROUTES)


async def redeployed(client, route, before, value, after):
    run = await started(client, route, before, value)
    await client.clock.settle()
    deploy(route, after)
    await run.send("end")
    return run


async def outcome(client, run):
    """The result of a run, or the question with which it has stopped."""
    await client.clock.settle()
    asked = [one.prompt for one in (await run.refresh()).requests if one.kind == "attention"]
    return asked[0] if asked else await run.result


async def after_deploy(route, before, value, after):
    async with connected() as client:
        run = await redeployed(client, route, before, value, after)
        return await outcome(client, run)


async def warnings_of(run):
    return [line.message for line in await run.read_logs() if line.level == "warning"]


@pytest.mark.parametrize("role", ["typed", "message", "answer"])
@pytest.mark.parametrize("name", UNIONS)
def test_a_union_reads_the_class_that_was_written(name, role):
    kind, value = UNIONS[name]
    codec = Codec(kind, "value")
    assert codec.load(codec.dump(value)[0] if role == "typed" else dump_untyped(value, "value", role)) == value


@pytest.mark.parametrize(
    ("sent", "read"), [({"amount": 5}, D), (make_dataclass("Other", [("amount", int)])(5), D), (Urgent(5), W)]
)
def test_a_class_that_the_union_does_not_name_is_read_as_its_base_or_by_its_fields(sent, read):
    assert Codec(Order, "value").load(dump_untyped(sent, "value", "message")) == read


def test_a_substitute_result_keeps_its_class():
    answer = dump_untyped({"action": "skip", "value": W}, "answer", "answer")
    assert Codec(Order, "value").load('{"amount":5}' + metadata_of_field(answer, "value")) == W


def test_a_serializer_may_sort_a_set_of_members():
    fee = make_dataclass("Fee", [("cents", int)], frozen=True)
    codec = Codec(Annotated[set[Deposit | fee], PlainSerializer(lambda items: sorted(items, key=repr))], "value")
    value = {(Deposit, fee)[number % 2](number) for number in range(40)}
    assert codec.load(codec.dump(value)[0]) == value


@pytest.mark.parametrize("note", [1, [1], [{"?": [7]}], [{"Withdraw": 1}], [0] * 9])
def test_a_damaged_provenance_is_an_invalid_value(note):
    with pytest.raises(InvalidValueError):
        Codec(Order, "value").load('{"amount":5}' + metadata_for({"of": note}))


def test_a_long_list_of_one_class_needs_no_more_notes_than_a_short_one():
    codec = Codec(list[Order], "value")
    assert metadata_of(codec.dump([W] * 1_000)[0]) == metadata_of(codec.dump([W])[0])


@ON_EACH_ROUTE
async def test_a_replay_has_the_member_that_was_written(route):
    assert await after_deploy(route, Order, W, Order) == repr(W)


@pytest.mark.slow
@ON_EACH_ROUTE
async def test_a_large_value_keeps_its_members(route):
    value = [W, D] * 3_000
    assert await after_deploy(route, list[Order], value, list[Order]) == repr(value)


@pytest.mark.slow
@pytest.mark.parametrize("route", ["input", "message", "call", "answer"])
async def test_a_member_keeps_its_class_over_http(route):
    async with site() as here:
        run = await started(here.client, route, Order, W)
        await run.send("end")
        assert await run.result == repr(W)


@pytest.mark.parametrize("route", ["step", "child", "input", "message"])
async def test_a_retry_has_the_member_that_was_written(route):
    async with connected() as client:
        run = await started(client, route, Order, W)
        await client.clock.settle()
        await run.cancel()
        await client.clock.settle()
        deploy(route, Order)
        retry = await run.retry()
        await retry.send("end")
        assert await outcome(client, retry) == repr(W)


@ON_EACH_ROUTE
async def test_a_type_that_becomes_a_union_keeps_the_class(route):
    assert await after_deploy(route, Withdraw, W, Order) == repr(W)


Payout = make_dataclass("Payout", [("amount", int)])


@ON_EACH_ROUTE
@pytest.mark.parametrize("after", [Deposit, Deposit | Payout])
async def test_a_run_stops_if_its_member_has_left_the_union(route, after):
    assert "class Withdraw(NewName): pass" in await after_deploy(route, Order, W, after)


async def test_a_subclass_with_the_old_name_stands_in_for_a_renamed_member():
    assert await after_deploy("step", Order, W, Deposit | Payout | type("Withdraw", (Payout,), {})) == repr(W)


@ON_EACH_ROUTE
async def test_a_class_outside_a_union_may_be_renamed(route):
    assert await after_deploy(route, Withdraw | None, W, Payout | None) == "Payout(amount=5)"


async def test_a_member_with_a_literal_tag_may_be_renamed():
    paid, old, new = (create_model(name, kind=(Literal[name[0]], name[0])) for name in ("Paid", "Denied", "Declined"))
    assert await after_deploy("step", paid | old, old(), paid | new) == repr(new())


async def test_the_own_class_of_a_sender_stops_no_run_after_a_deploy():
    assert await after_deploy("message", Order, Payout(5), Order | Opened) == repr(D)


def test_the_digest_of_an_ordinary_input_is_that_of_its_json():
    data = Parameters("account", {"order": Order}, {}).dump((D,), {})
    assert digest_of_input(data) == digest_of_input(b'{"order":{"amount":5}}')


async def test_another_member_is_another_input():
    async with connected():
        keyed = deploy("input", Order).with_options(key="one")
        await keyed.start(D)
        with pytest.raises(IdempotencyConflictError):
            await keyed.start(W)


def customer(**fields):
    return create_model("Customer", **{name: (kind, False) for name, kind in fields.items()})


def customer_dataclass(**fields):
    return make_dataclass("Customer", [(name, kind, False) for name, kind in fields.items()])


Old, New = customer(opted_out=bool | None), customer(unsubscribed=bool)
STOP = "has opted_out, which Customer no longer reads"


@ON_EACH_ROUTE
async def test_one_accept_continues_a_run_that_a_renamed_field_has_stopped(route):
    async with connected() as client:
        run = await redeployed(client, route, list[Old], [Old(opted_out=True)], list[New])
        assert STOP in await outcome(client, run)
        await run.respond("accept")
        assert await outcome(client, run) == repr([New()])


@ON_EACH_ROUTE
@pytest.mark.parametrize("make", [customer, customer_dataclass])
async def test_the_line_that_the_check_prints_continues_old_and_new_runs(route, make, tmp_path):
    old, new = make(opted_out=bool), make(unsubscribed=bool)
    async with connected(path=tmp_path / "runs.db") as client:
        runs = []
        for value in (old(opted_out=True), new(unsubscribed=True)):
            runs.append(await started(client, route, type(value), value))
            await client.clock.settle()
        [remedy] = [one.difference.remedy async for one in check_replays(tmp_path / "runs.db", None) if one.problem]
        line = re.search("unsubscribed: (.*)", remedy)[1].replace("...", "bool")
        deploy(route, make(unsubscribed=eval(line, {**globals(), "AliasChoices": AliasChoices})))
        for run in runs:
            await run.send("end")
            assert await outcome(client, run) == "Customer(unsubscribed=True)"


async def test_a_dataclass_in_an_input_may_lose_a_field():
    old = customer_dataclass(opted_out=bool)
    assert await after_deploy("input", old, old(opted_out=True), customer_dataclass()) == "Customer()"


async def test_a_field_that_was_read_from_plain_json_counts_as_renamed():
    assert STOP in await after_deploy("message", Old, {"opted_out": True}, New)


class Computed(BaseModel):
    __qualname__ = "Customer"

    @computed_field
    def opted_out(self) -> bool:
        return True


Both = customer(opted_out=bool, unsubscribed=bool)
Migrated = Annotated[New, BeforeValidator(lambda data: {"unsubscribed": data["opted_out"]})]
SAFE = {
    "added": ("step", Old, Old(opted_out=True), Both),
    "removed": ("step", Both, Both(opted_out=True), New),
    "None": ("step", Old, Old(opted_out=None), New),
    "validator": ("step", Old, Old(opted_out=True), Migrated),
    "computed": ("step", Computed, Computed(), New),
    "extra of a sender": ("message", customer(), Old(opted_out=True), New),
    "omitted by a sender": ("message", Both, {"opted_out": True}, New),
}


@pytest.mark.parametrize("name", SAFE)
async def test_a_change_that_is_no_rename_neither_stops_nor_warns(name):
    async with connected() as client:
        run = await redeployed(client, *SAFE[name])
        assert (await outcome(client, run)).startswith("Customer(")
        assert await warnings_of(run) == []


@pytest.mark.parametrize("route", ["step", "child", "message"])
async def test_a_rename_without_proof_warns_once(route):
    async with connected() as client:
        run = await redeployed(client, route, dict[str, Any], {"opted_out": True}, New)
        assert await outcome(client, run) == repr(New())
        assert [STOP in text for text in await warnings_of(run)] == [True]


@pytest.mark.parametrize(
    ("first", "later", "count"),
    [(35, 39, 1), (35, 35, 0), ([2, 1], {1, 2}, 0), ("a" * 70_000, "b" * 70_000, 1), ("a" * 70_000, "a" * 70_000, 0)],
    ids=["changed", "same", "set", "large and changed", "large"],
)
async def test_a_reply_that_changes_on_replay_warns_once(first, later, count):
    async def cart(ctx: Context) -> None:
        (await ctx.wait_for_call("quote")).reply(reply)
        for _ in range(2):
            await ctx.wait_for_message("next")

    async with connected() as client:
        reply, run = first, await register(Workflow(cart)).start()
        await run.call("quote")
        reply = later
        for _ in range(2):
            await client.clock.settle()
            await run.send("next")
        await run.result
        assert len(await warnings_of(run)) == count
