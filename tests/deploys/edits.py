"""An order workflow, 24 edits of it, and how a developer follows the advice of `osp check` for each."""

import re
import textwrap
from collections.abc import Callable
from dataclasses import dataclass, field

SOURCE = """\
from datetime import timedelta
from pydantic import AliasChoices, BaseModel, Field

class Cart(BaseModel):
    number: int
    cents: int

class Customer(BaseModel):
    name: str
    opted_out: bool = False

class Receipt(BaseModel):
    id: str

@step
async def look_up(cart: Cart) -> Customer:
    return Customer(name=shop.do(cart.number, "look up"), opted_out=cart.number % 2 == 0)

@step
async def ask_model(number: int, prompt: str) -> str:
    return shop.do(number, "ask model", prompt)

@step
async def screen(number: int) -> None:
    shop.do(number, "screen")

@step
async def reserve(number: int) -> None:
    shop.do(number, "reserve")

@step
async def mail(number: int, text: str) -> None:
    shop.do(number, "mail", text)

@step
async def charge(number: int, cents: int) -> str:
    return shop.charge(number, cents)

@step
async def refund(number: int, cents: int, receipt: str) -> None:
    shop.refund(number, cents, receipt)

@step
async def note(number: int, what: str) -> None:
    shop.do(number, what)

@workflow
async def order(ctx, cart: Cart):
    number = cart.number
    customer = await ctx.step(look_up, cart)
    summary = await ctx.step(ask_model, number, "Summarize the order")
    await ctx.step(screen, number)
    await ctx.step(reserve, number)
    await ctx.step(mail, number, "Thank you for you order")
    await ctx.wait_for_message("confirmed")
    if cart.cents > 10_000:
        await ctx.wait_for_approval("Accept?", payload={"cents": cart.cents}, approvers=["ann"])
    total = cart.cents * 119 // 100
    receipt = await ctx.step(charge, number, total)
    await ctx.wait_for_message("packed", timeout=timedelta(days=300))
    await ctx.step(note, number, "ship")
    await ctx.first(ctx.wait_for_message("delivered"), ctx.wait_for_message("lost"))
    await ctx.sleep(timedelta(days=14))
    await ctx.step(refund, number, total, receipt)
    if not customer.opted_out:
        await ctx.step(mail, number, "Our offers")
    return [customer.name, summary, receipt]
"""


@dataclass(frozen=True)
class Edit:
    """A row of the table.

    Attributes:
        old, new: a text in the source, and what replaces it.
        stops: the orders that it stops, by the points at which they wait.
        remedy: makes the source that follows the output of `osp check`.
        also: further replacements.
        spares_cents: it stops no order of this size.
    """

    old: str
    new: str
    stops: str = ""
    remedy: Remedy | None = None
    also: dict[str, str] = field(default_factory=dict)
    spares_cents: int = 0
    module: str = "shop_orders"

    @property
    def source(self) -> str:
        return _replaced(SOURCE, {self.old: self.new, **self.also})


Remedy = Callable[[Edit, str], str]


def _replaced(source: str, new_by_old: dict[str, str]) -> str:
    for old, new in new_by_old.items():
        assert old in source, old
        source = source.replace(old, new)
    return source


def _printed(pattern: str, output: str) -> str:
    found = set(re.findall(pattern, output))
    assert len(found) == 1, f"expected one advice like {pattern} in:\n{output}"
    return found.pop()


def decorate(function: str, option: str) -> Remedy:
    """Put the printed decorator above a function."""

    def remedy(edit: Edit, output: str) -> str:
        line = _printed(rf"@step\({option}=(?:\(.*?\)|[^()]*)\)", output)
        return _replaced(edit.source, {f"@step\nasync def {function}(": f"{line}\nasync def {function}("})

    return remedy


def alias(edit: Edit, output: str) -> str:
    """Give the renamed field the printed aliases."""
    choices = _printed(r"AliasChoices\(.*?\)", output)
    return _replaced(edit.source, {"bool = False": f"bool = Field(False, validation_alias={choices})"})


def patch(edit: Edit, output: str) -> str:
    """Put the changed statements under `if ctx.patched`, and their old form under `else`."""
    assert "ctx.patched(" in output, output
    found = re.search(rf"^( +).*{re.escape(edit.old)}.*\n(\1 .*\n)*", SOURCE, re.MULTILINE)
    old, margin = found[0], found[1]
    arms = [textwrap.indent(arm, "    ") for arm in (old.replace(edit.old, edit.new), old)]
    return _replaced(SOURCE, {old: f'{margin}if ctx.patched("edit"):\n{arms[0]}{margin}else:\n{arms[1]}', **edit.also})


def patch_and_keep(function: str) -> Remedy:
    """Patch, where the edit has also changed a function: the old code calls a copy of its old form."""

    def remedy(edit: Edit, output: str) -> str:
        kept = re.search(rf"async def {function}(\(.*\n.*\n)", SOURCE)[1]
        source = re.sub(rf"(else:\n.*)\b{function}\b", r"\1kept", patch(edit, output))
        return _replaced(source, {"@workflow": f'@step(name="{function}")\nasync def kept{kept}\n@workflow'})

    return remedy


SMALL, LARGE = 7_000, 20_000
_SCREEN, _RESERVE = "await ctx.step(screen, number)", "await ctx.step(reserve, number)"
_BOTH, _CHARGE = f"{_SCREEN}\n    {_RESERVE}", "await ctx.step(charge, number, total)"
_HELPER = {"@workflow": f"async def prepare(ctx, number):\n    {_BOTH}\n\n@workflow"}
_STEP_TIMEOUT = {"@step\nasync def charge": "@step(timeout=600)\nasync def charge"}
_CURRENCY = {"cents: int) -> str": "cents: int, currency: str) -> str", "(number, cents)": "(number, cents, currency)"}
_TASK = {"@step\nasync def reserve": "@task\nasync def reserve"}
_RECEIPT = {
    "str:\n    return shop.charge(number, cents)": "Receipt:\n    return Receipt(id=shop.charge(number, cents))"
}
_GATHER = "await ctx.gather(ctx.step(screen, number), ctx.step(reserve, number))"

EDITS = {
    "late step": Edit("    return [", '    await ctx.step(note, number, "survey")\n    return ['),
    "module rename": Edit("", "", module="shop_sales"),
    "input field": Edit("    cents: int\n", '    cents: int\n    coupon: str = ""\n'),
    "timeouts": Edit("days=300", "days=400", also=_STEP_TIMEOUT),
    "helper": Edit(_BOTH, "await prepare(ctx, number)", also=_HELPER),
    "publish": Edit(_SCREEN, f'ctx.publish(stage="screening")\n    {_SCREEN}'),
    "new arm in first": Edit('("lost")', '("lost"), ctx.wait_for_message("returned")'),
    "keyword argument": Edit("charge, number, total", "charge, number, cents=total"),
    "model prompt": Edit("Summarize the", "Briefly summarize the", "12345", decorate("ask_model", "ignore_changes")),
    "mail typo": Edit("you order", "your order", "12345", decorate("mail", "ignore_changes")),
    "added argument": Edit("total)", 'total, "EUR")', "345", decorate("charge", "ignore_changes"), _CURRENCY),
    "step rename": Edit("(reserve,", "(hold,", "12345", decorate("hold", "name"), {"def reserve": "def hold"}),
    "renamed result field": Edit("opted_out", "unsubscribed", "12345", alias),
    "tax argument": Edit("* 119", "* 107", "345", patch),
    "early step": Edit(_SCREEN, f'await ctx.step(note, number, "check credit")\n    {_SCREEN}', "12345", patch),
    "removed step": Edit(_SCREEN, "pass", "12345", patch),
    "gather": Edit(_BOTH, _GATHER, "12345", patch),
    "ctx.now": Edit(_SCREEN, f"ctx.now()\n    {_SCREEN}", "12345", patch),
    "step to task": Edit("ctx.step(reserve", "ctx.run(reserve", "12345", patch_and_keep("reserve"), _TASK),
    "result type": Edit(_CHARGE, f"({_CHARGE}).id", "345", patch_and_keep("charge"), _RECEIPT),
    "approval text": Edit("Accept?", "Accept this order?", "345", patch, spares_cents=SMALL),
    "approval payload": Edit('{"cents"', '{"number": number, "cents"', "345", patch, spares_cents=SMALL),
    "approver": Edit('["ann"]', '["bob"]', "345", patch, spares_cents=SMALL),
    "threshold": Edit("> 10_000", "> 5_000", "345", patch, spares_cents=LARGE),
}
