"""Which operations the code of a workflow seems to refer to: each rule of the search, and each known error.

Each row is a function that stands for a workflow. It is never called. The name of the step `charge` is no word of any
code, so only a search that has reached the step can have it.
"""

from functools import cache, partial
from types import FunctionType, ModuleType, SimpleNamespace

import pytest

from osprotocol import Context, step, task, workflow
from osprotocol._introspection.references import MAX_MEMBERS
from osprotocol._runtime.calls.scope import ModuleScope
from osprotocol._runtime.calls.used_names import names_used, uses_patches

CHARGE = "references.charge"


@step(name=CHARGE)
def charge() -> None: ...


def checkout():
    return charge


def recursive():
    return recursive(), charge


def with_default(action=charge): ...


def with_keyword_default(*, action=charge): ...


def closing_over(action):
    return lambda: action


def in_library(function):
    """Return a copy of a function that belongs to a module of Python's standard library."""
    copy = FunctionType(function.__code__, function.__globals__, closure=function.__closure__)
    copy.__module__ = "json"
    return copy


@step
def outer_step() -> None:
    charge()


@task(name="references.task")
def charging_task() -> None:
    charge()


@workflow(name="references.child")
async def child(ctx: Context) -> None:
    await charge()


@workflow(name="references.patched")
async def with_patch(ctx: Context) -> None:
    ctx.patched("tax")


class Shop:
    def pay(self):
        return charge

    @staticmethod
    def pay_statically():
        return charge

    @property
    def payment(self):
        return charge


class Outlet(Shop): ...


billing = ModuleType("billing")
billing.collect = charge
shop = Shop()
settings = SimpleNamespace(action=charge)
bound_method = shop.pay
cached = cache(checkout)
by_position, by_keyword = partial(print, charge), partial(print, end=charge)
steps_by_kind = {"card": [charge]}
largest_table = [charge] * MAX_MEMBERS
too_large_table = [charge] * (MAX_MEMBERS + 1)
library_wrapper, library_function = in_library(closing_over(charge)), in_library(checkout)

RIGHTLY_INCLUDED = {
    "a global": (lambda: charge(), CHARGE),
    "a helper": (lambda: checkout(), CHARGE),
    "a recursive helper": (lambda: recursive(), CHARGE),
    "an inner function": (lambda: lambda: charge(), CHARGE),
    "a closure": (closing_over(charge), CHARGE),
    "a default": (lambda: with_default(), CHARGE),
    "an attribute of a module": (lambda: billing.collect(), CHARGE),
    "an attribute of an object": (lambda: settings.action(), CHARGE),
    "an attribute by a string": (lambda: getattr(billing, "collect")(), CHARGE),  # noqa: B009
    "a method": (lambda: shop.pay(), CHARGE),
    "an inherited method": (lambda: Outlet().pay(), CHARGE),
    "a static method": (lambda: Shop.pay_statically(), CHARGE),
    "a bound method": (lambda: bound_method(), CHARGE),
    "an argument of a partial": (lambda: by_position(), CHARGE),
    "a decorator that is an object": (lambda: cached(), CHARGE),
    "the closure of a library's function": (lambda: library_wrapper(), CHARGE),
    "nested containers": (lambda kind: steps_by_kind[kind], CHARGE),
    "the largest container": (lambda index: largest_table[index], CHARGE),
    "a plain function as a step": (lambda ctx: ctx.step(bound_method), "pay"),
    "a child workflow": (lambda ctx: ctx.run(child), "references.child"),
    "a task": (lambda ctx: ctx.run(charging_task), "references.task"),
    "a prompt": (lambda ctx: ctx.wait_for_approval("Ship it?"), "Ship it?"),
}
RIGHTLY_MISSING = {
    "a global that is not used": (lambda: None, CHARGE),
    "a method that is not used": (lambda: shop, CHARGE),
    "the body of a step": (lambda: outer_step(), CHARGE),
    "the body of a task": (lambda ctx: ctx.run(charging_task), CHARGE),
    "the function name of a named step": (lambda: charge(), "charge"),
}
WRONGLY_INCLUDED = {
    "code that never runs": (lambda: charge() if len("") else None, CHARGE),
    "a message": (lambda ctx: ctx.log("refund"), "refund"),
    "an attribute of something else": (lambda order: (shop, order.pay), CHARGE),
    "the steps of a child workflow": (lambda ctx: ctx.run(child), CHARGE),
}
WRONGLY_MISSING = {
    "a computed name": (lambda suffix: getattr(billing, f"col{suffix}")(), CHARGE),
    "a property": (lambda: shop.payment(), CHARGE),
    "a keyword-only default": (lambda: with_keyword_default(), CHARGE),
    "a keyword of a partial": (lambda: by_keyword(), CHARGE),
    "too large a container": (lambda index: too_large_table[index], CHARGE),
    "a global of a library's function": (lambda: library_function(), CHARGE),
}


def rows(table):
    return pytest.mark.parametrize(("function", "name"), table.values(), ids=table)


def names_of(function, skipped=""):
    return names_used(function, ModuleScope(function), skipped)


@rows(RIGHTLY_INCLUDED)
def test_an_operation_that_the_code_can_call_is_included(function, name):
    assert name in names_of(function)


@rows(RIGHTLY_MISSING)
def test_an_operation_that_the_code_cannot_call_is_missing(function, name):
    assert name not in names_of(function)


@rows(WRONGLY_INCLUDED)
def test_the_search_is_known_to_include_too_much(function, name):
    assert name in names_of(function)


@rows(WRONGLY_MISSING)
def test_the_search_is_known_to_miss(function, name):
    assert name not in names_of(function)


def test_the_body_of_the_skipped_function_does_not_count():
    assert CHARGE not in names_of(lambda ctx: ctx.step(checkout), skipped="checkout")


def test_the_search_evaluates_no_lazy_object():
    evaluated = []

    class Lazy:
        @property
        def __class__(self):
            evaluated.append("__class__")
            return Shop

        def __getattr__(self, name):
            evaluated.append(name)

    lazy = Lazy()
    names_of(lambda: lazy.pay())
    assert evaluated == []


@pytest.mark.parametrize(("definition", "expected"), [(with_patch, True), (child, False)], ids=["with", "without"])
def test_a_workflow_uses_patches_if_its_code_has_the_word(definition, expected):
    assert uses_patches(definition) is expected
