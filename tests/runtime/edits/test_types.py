"""Edits of types and waits, where they meet arguments, sets, retries and versions."""

from datetime import timedelta

import pytest

WAIT = "\nawait ctx.wait_for_message('go')"
CUSTOMER = """
from typing import Annotated
from pydantic import AliasChoices, BaseModel, Field
{}
    name: str
    {} = False
@step
def look_up() -> Customer:
    return Customer(name="a", opted_out=True)
"""
BILLS = """
@dataclass(frozen=True)
class Paid:
    number: str
@dataclass(frozen=True)
class Unpaid:
    number: str
@task
async def relay(bill: {}):
    await effect(repr(sorted(map(repr, bill)) if isinstance(bill, set) else bill))
"""


@pytest.mark.parametrize("head", ["class Customer(BaseModel):", "@dataclass\nclass Customer:"])
async def test_the_alias_of_a_renamed_field_also_holds_in_arguments(app, head):
    body = "customer = await ctx.step(look_up)\nawait ctx.step(mail, customer, 'a')" + WAIT
    await app.deploy(body, CUSTOMER.format(head, "opted_out: bool"))
    await app.start()
    field = "left: Annotated[bool, Field(validation_alias=AliasChoices('left', 'opted_out'))]"
    await app.deploy(body, CUSTOMER.format(head, field))
    await app.wake()
    assert (app.is_done, app.done) == (True, ["a"])


@pytest.mark.parametrize("edited", ["Unpaid | Paid", "Paid | Unpaid, site='a'"])
async def test_a_safe_edit_repeats_no_task_that_has_moved_in_a_retry(app, edited):
    body = "try:\n    await ctx.step(charge)\n    ctx.now()\nfinally:\n    await ctx.run(relay, Unpaid('1'))"
    app.fails.add("charge")
    await app.deploy(body, BILLS.format("Paid | Unpaid"))
    await app.start()
    await app.deploy(body, BILLS.format(edited))
    await app.retry()
    assert (app.is_done, app.done) == (True, ["charge", "Unpaid(number='1')", "charge"])


async def test_the_members_of_a_sorted_set_keep_their_classes(app):
    body = "await ctx.run(relay, await ctx.wait_for_message('bills', set[Paid | Unpaid]))"
    await app.deploy(body, BILLS.format("set[Paid | Unpaid]"))
    await app.start()
    bills = {(app.module.Paid if n % 3 else app.module.Unpaid)(str(n)) for n in range(20)}
    await app.runs[0].send("bills", bills)
    await app.settle()
    assert app.done == [repr(sorted(map(repr, bills)))]


async def test_a_new_wait_is_reached_although_the_version_has_stayed(app):
    body = "await ctx.first(ctx.wait_for_message('a'), {})"
    await app.deploy(body.format(""), options="version='1'")
    await app.start()
    await app.deploy(body.format("ctx.wait_for_message('go')"), options="version='1'")
    await app.wake()
    assert app.is_done


async def test_ignoring_one_argument_of_a_task_does_not_hide_another_class_in_the_next(app):
    task = BILLS.format("Paid | Unpaid, text: str").replace("@task", "@task(ignore_changes=('text',))")
    await app.deploy("await ctx.run(relay, Unpaid('1'), 'a')" + WAIT, task)
    await app.start()
    await app.deploy("await ctx.run(relay, Paid('1'), 'b')" + WAIT, task)
    await app.wake()
    assert app.request.payload["reason"] == "mismatch"


async def test_the_input_of_a_schedule_keeps_its_class(app):
    await app.deploy("pass", BILLS.format("Paid | Unpaid"))
    await app.client.schedule("daily", timedelta(days=1), app.module.relay.create_run(app.module.Unpaid("1")))
    await app.client.clock.advance(timedelta(days=1))
    assert app.done == ["Unpaid(number='1')"]


@pytest.mark.parametrize(
    ("keys", "warnings"),
    [
        ("left: bool", 1),
        ("", 0),
        ("opted_out: bool; left: bool", 0),
        ("left: Annotated[bool, Field(validation_alias=AliasChoices('left', 'opted_out'))]", 0),
    ],
)
async def test_only_a_renamed_key_of_a_typed_dict_gets_a_warning(app, keys, warnings):
    head = "from typing_extensions import TypedDict\nclass Customer(TypedDict, total=False):"
    body, steps = "await ctx.step(look_up)" + WAIT, CUSTOMER.replace(" = False", "")
    await app.deploy(body, steps.format(head, "opted_out: bool"))
    await app.start()
    await app.deploy(body, steps.format(head, keys))
    await app.wake()
    assert (app.is_done, sum("opted_out" in line.message for line in await app.runs[0].read_logs())) == (True, warnings)
