"""Unions, and models with defaults, wherever a value is stored. 0.3.0 stores no class: it goes by the shape."""

from dataclasses import dataclass, field
from decimal import Decimal
from typing import Annotated, Literal

from pydantic import BaseModel, Field

from osprotocol import Context, step, task, workflow

from ..arguments import take
from ..scenario import PHASE, effect, outcome, scenario, waiting
from .stops import asking, at_each_stop, name_of, stop_here, to_the_end


class Paid(BaseModel):
    order: int
    fee: Decimal = Decimal("0.30")


class Declined(BaseModel):
    order: int
    reason: str


class Card(BaseModel):
    kind: Literal["card"] = "card"
    number: str


class Wire(BaseModel):
    kind: Literal["wire"] = "wire"
    number: str


@dataclass
class Deposit:
    amount: int


@dataclass
class Withdraw:
    amount: int


class Statement(BaseModel):
    lines: list[Paid | Declined]
    method: Annotated[Card | Wire, Field(discriminator="kind")]
    reference: int | str | None = None


Entry = Paid | Declined | Card | Wire | Deposit | Withdraw | Statement
DECLINED = Declined(order=2, reason="no funds")
ENTRIES = [
    Paid(order=1),
    DECLINED,
    Wire(number="7"),
    Deposit(5),
    Statement(lines=[DECLINED, Paid(order=3)], method=Wire(number="8"), reference="9"),
]
SENT = [DECLINED, Wire(number="7"), {"amount": 6}, Withdraw(7)]
"""The last one is read as a `Deposit`. The run acts on that, so it has to stay one."""


async def acted_on(ctx, name, values):
    """A replay compares the step's arguments, and the result shows the classes."""
    return [await ctx.step(take, values), await stop_here(ctx, name), *map(repr, values)]


@step
async def load_entry(number: int) -> Entry | None:
    effect(f"load entry {number}")
    return [*ENTRIES, None][number]


@at_each_stop()
@workflow
async def unions_in_results(ctx: Context, name: str):
    return await acted_on(ctx, name, [await ctx.step(load_entry, number) for number in range(len(ENTRIES) + 1)])


async def start_again(client, run):
    again = await unions_in_inputs.with_options(key=name_of(run)).start(name_of(run), DECLINED, ENTRIES)
    return [again.id == run.id, await to_the_end(client, run)]


@at_each_stop(DECLINED, ENTRIES, has_key=True, finish=start_again)
@workflow
async def unions_in_inputs(ctx: Context, name: str, one: Paid | Declined, several: list[Entry]):
    return await acted_on(ctx, name, [one, *several])


@task
async def book_entry(entry: Entry) -> Entry:
    effect(f"book {entry!r}")
    return entry


@at_each_stop()
@workflow
async def unions_in_children(ctx: Context, name: str):
    return await acted_on(ctx, name, await ctx.map(book_entry, [DECLINED, Deposit(5)]))


async def send_entries(run):
    for value in (*SENT, ENTRIES[-1]):
        await run.send("entry", value)


@at_each_stop(drive=send_entries)
@workflow
async def unions_in_messages(ctx: Context, name: str):
    """The last message is still unread at the upgrade."""
    read = await acted_on(ctx, name, [await ctx.wait_for_message("entry", Entry) for _ in SENT])
    return [*read, repr(await ctx.wait_for_message("entry", Entry))]


async def call_with_entries(run):
    for value in SENT:
        await run.call("entry", value)


@at_each_stop(drive=call_with_entries)
@workflow
async def unions_in_calls(ctx: Context, name: str):
    values = []
    for _ in SENT:
        call = await ctx.wait_for_call("entry", Entry)
        values.append(call.value)
        call.reply(call.value)
    return await acted_on(ctx, name, values)


async def answer_with_entries(run):
    for number, value in enumerate(SENT):
        await (await asking(run, f"Entry {number}?")).respond(value, by="ann")
    await (await asking(run, "Right?")).approve(value=DECLINED, by="ann")


@at_each_stop(drive=answer_with_entries)
@workflow
async def unions_in_answers(ctx: Context, name: str):
    values = [await ctx.wait_for_input(f"Entry {number}?", Entry) for number in range(len(SENT))]
    approval = await ctx.wait_for_approval("Right?", payload=Paid(order=2), edit=Paid | Declined)
    return await acted_on(ctx, name, [*values, approval.value])


@workflow
async def open_unions(ctx: Context):
    message, answer, call = await ctx.gather(
        ctx.wait_for_message("entry", Entry), ctx.wait_for_input("Entry?", Entry), ctx.wait_for_call("book", Entry)
    )
    call.reply()
    return [repr(one) for one in (message, answer, call.value)]


async def give_entries(client, run):
    await run.send("entry", DECLINED)
    await run.respond(Wire(number="7"), by="ann")
    await run.call("book", ENTRIES[-1])
    return await outcome(client, run)


@scenario(give_entries)
async def open_waits_for_unions(client):
    return await waiting(await open_unions.start())


@dataclass
class Address:
    city: str = "Oslo"
    lines: list[str] = field(default_factory=list)


class Customer(BaseModel):
    opted_out: bool = False
    nickname: str | None = Field("friend", alias="nickName")
    address: Address = Address()


CUSTOMERS = [Customer(), Customer(opted_out=False), Customer(opted_out=True, nickName=None, address=Address("Rome"))]


@step
async def load_customers() -> list[Customer]:
    effect("load customers")
    return CUSTOMERS


async def give_customers(run):
    await run.send("customer", {"nickName": "Bo", "unknown": 1})
    await (await asking(run, "Customer?")).respond(CUSTOMERS[-1], by="ann")


@at_each_stop(CUSTOMERS, drive=give_customers)
@workflow
async def defaulted_fields(ctx: Context, name: str, given: list[Customer], count: int = 2):
    values = [*given, *await ctx.step(load_customers), await ctx.wait_for_message("customer", Customer)]
    values.append(await ctx.wait_for_input("Customer?", Customer))
    return [*await acted_on(ctx, name, values), [" ".join(sorted(one.model_fields_set)) for one in values], count]


class Grown(BaseModel):
    opted_out: bool = False
    if PHASE == "after":
        language: str = "en"


class Shrunk(BaseModel):
    opted_out: bool = False
    if PHASE == "before":
        fax: str = "none"


@step
async def load_changed() -> tuple[Grown, Shrunk]:
    effect("load changed")
    return Grown(opted_out=True), Shrunk(opted_out=True, fax="123")


@at_each_stop(Grown(opted_out=True))
@workflow
async def fields_added_or_removed(ctx: Context, name: str, given: Grown):
    return [repr(given), repr(await ctx.step(load_changed)), await stop_here(ctx, name)]
