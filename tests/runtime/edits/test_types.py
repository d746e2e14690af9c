"""Edits of types and waits, where they meet arguments, sets, retries and versions."""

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
