"""Which stored result a retry gives to which call."""

import re
import threading
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from email.message import EmailMessage
from functools import cache, partial
from operator import itemgetter
from typing import Any

import pandas as pd
import pytest
from pydantic import BaseModel

from osprotocol import step, testing, workflow
from osprotocol._runtime.calls.run_inputs import child_digest
from osprotocol.errors import StepFailedError
from tests.values.bank import (
    BANK,
    WORLD,
    _fresh_world,  # noqa: F401 - a fixture
    behind_a_failure,
    outcome,
    question,
    transfer,
)


class Account:
    def __init__(self, name):
        self._name = name

    def pay(self):
        return transfer(self._name)

    __call__ = pay


class Guarded(Account):
    def __init__(self, name):
        super().__init__(name)
        self.lock = threading.Lock()


class Holder:
    __slots__ = ("account",)

    def __init__(self, name):
        self.account = Account(name)

    @step
    def pay(self):
        return self.account.pay()


@dataclass
class Record:
    name: str

    def pay(self):
        return transfer(self.name)


TENANT = ContextVar("tenant")


def closure(name):
    def pay():
        return transfer(name)

    return pay


def pay_account(account):
    return account.pay()


def bill():
    return transfer(TENANT.get())


def bill_as(name):
    TENANT.set(name)
    return bill


CALLS = {
    "method": lambda name: Account(name).pay,
    "nested object": lambda name: Holder(name).pay,
    "with options": lambda name: Holder(name).pay.with_options(timeout=60),
    "dataclass": lambda name: Record(name).pay,
    "callable object": Account,
    "closure": closure,
    "decorated closure": lambda name: step(closure(name)),
    "lambda": lambda name: lambda: transfer(name),
    "default": lambda name: lambda own=name: transfer(own),
    "text of a lambda": {"a": lambda: transfer("a"), "b": lambda: transfer("b"), "c": lambda: transfer("c")}.get,
    "partial": lambda name: partial(transfer, name),
    "object as argument": lambda name: partial(pay_account, Account(name)),
    "function as argument": lambda name: partial(lambda call: call(), closure(name)),
}
of_each_call = pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)


def payroll(call, *, after_failure=None, after_success=None):
    async def body(ctx):
        errors, results = [], []
        for name in "abc":
            try:
                results.append(await ctx.step(call(name)))
                if after_success:
                    await ctx.step(after_success(name))
            except StepFailedError as error:
                errors.append(error)
                if after_failure:
                    await ctx.step(after_failure)
        if errors:
            raise ExceptionGroup("not paid", errors)
        return results

    return body


def nothing(): ...


@of_each_call
@pytest.mark.slow
async def test_each_object_is_paid_once(call):
    assert (await outcome(payroll(call)), WORLD.paid) == (["a", "b", "c"], ["b", "c", "a"])


async def test_each_tenant_of_a_context_variable_is_billed_once():
    assert (await outcome(payroll(bill_as)), WORLD.paid) == (["a", "b", "c"], ["b", "c", "a"])


async def test_a_context_variable_that_names_the_run_is_no_difference():
    async def body(ctx):
        TENANT.set(f"run {ctx.id}")
        return await payroll(CALLS["partial"], after_failure=nothing)(ctx)

    assert (await outcome(body), WORLD.paid) == (["a", "b", "c"], ["b", "c", "a"])


@of_each_call
@pytest.mark.slow
async def test_a_result_moves_with_its_object(call):
    assert (await outcome(payroll(call, after_failure=nothing)), WORLD.paid) == (["a", "b", "c"], ["b", "c", "a"])


@pytest.mark.slow
async def test_a_new_call_of_another_object_is_executed():
    await outcome(payroll(CALLS["method"], after_success=lambda name: Account(f"fee {name}")))
    assert WORLD.paid == ["b", "fee b", "c", "fee c", "a", "fee a"]


@of_each_call
@pytest.mark.slow
async def test_a_failed_call_keeps_its_idempotency_key(call):
    await outcome(payroll(call, after_failure=nothing))
    assert len(set(WORLD.keys)) == len({key for _, key in WORLD.keys}) == 3


async def test_an_object_with_a_lock_keeps_its_result_in_its_place():
    assert (await outcome(payroll(Guarded)), WORLD.paid) == (["a", "b", "c"], ["b", "c", "a"])


@dataclass
class Charge:
    amount: int


@dataclass
class Refund:
    amount: int


class Change(BaseModel):
    tags: list[str] = []


def set_fields(change):
    return sorted(change.model_fields_set)


def closure_of(rows):
    return lambda: repr(rows)


DIFFERENT = {
    "frame": lambda n: (repr, pd.DataFrame({"x": [n]})),
    "a key less": lambda n: (repr, {"a": 1, "b": 2} if n == 1 else {"a": 1}),
    "kind of key": lambda n: (repr, {1: "a"} if n == 1 else {"1": "a"}),
    "container": lambda n: (repr, [1] if n == 1 else (1,)),
    "text or decimal": lambda n: (repr, "1" if n == 1 else Decimal(1)),
    "class": lambda n: (repr, Charge(5) if n == 1 else Refund(5)),
    "flags": lambda n: (repr, re.compile("a", 0 if n == 1 else re.IGNORECASE)),
    "set fields": lambda n: (set_fields, Change() if n == 1 else Change(tags=[])),
    "closure": lambda n: (closure_of([n]),),
    "cached closure": lambda n: (cache(closure_of([n])),),
    "getter": lambda n: (itemgetter(n), "abc"),
    "record as object": lambda n: (Charge(n).__repr__,),
}


@pytest.mark.parametrize("call", DIFFERENT.values(), ids=DIFFERENT)
@pytest.mark.slow
async def test_a_different_call_in_the_same_place_is_executed(call):
    function, *args = call(2)
    assert await outcome(behind_a_failure(call)) == function(*args)


def mail_to(number):
    mail = EmailMessage()
    mail["To"] = f"{number}@example.com"
    return mail


DOUBTFUL = {
    "iterator": lambda n: (sum, (number for number in [n])),
    "iterator in a closure": lambda n: (closure_of(iter([n])),),
    "iterator in an object": lambda n: (id, Account(iter([n]))),
    "a library's object": lambda n: (str, mail_to(n)),
    "attributes": lambda n: (Account(str(n)).pay,),
    "state of a global object": lambda n: (BANK.pay, "b"),
    "shared list": lambda n: (partial(lambda call: call(), paying_into(WORLD.books["all"])),),
    "too large": lambda n: (closure_of([*([index] for index in range(60_000)), n]),),
}


def paying_into(ledger):
    return lambda: ledger.append("x")


@pytest.mark.parametrize("call", DOUBTFUL.values(), ids=DOUBTFUL)
@pytest.mark.slow
async def test_a_person_is_asked_about_a_call_that_may_have_been_made(call):
    async with testing.connect() as client:
        _, request = await question(client, behind_a_failure(call))
    assert (request.kind, request.payload["reason"], request.payload["key"]) == ("attention", "uncertain", "2")


@pytest.mark.slow
async def test_a_person_is_asked_about_a_result_that_would_move_to_an_object_with_a_lock():
    async with testing.connect() as client:
        _, request = await question(client, payroll(Guarded, after_failure=nothing))
    assert (request.payload["earlier"], request.payload["result"], WORLD.paid) == ("3", "b", ["b", "c", "a"])


async def test_a_person_is_asked_where_two_objects_look_the_same():
    class IdenticalCall:
        def pay(self):
            return transfer(WORLD.names[id(self)])

    def twin(name):
        WORLD.names[id(made := IdenticalCall())] = name
        return made.pay

    WORLD.names = {}
    async with testing.connect() as client:
        _, request = await question(client, payroll(twin))
    assert (request.payload["key"], WORLD.paid) == ("1", ["b", "c"])


@pytest.mark.parametrize("parks", [False, True])
@pytest.mark.parametrize(
    ("answer", "result", "paid"),
    [("retry", "2", ["1", "a", "2"]), ("accept", "1", ["1", "a"]), ({"action": "skip", "value": "x"}, "x", ["1", "a"])],
    ids=["retry", "accept", "skip"],
)
@pytest.mark.slow
async def test_the_answer_decides(answer, result, paid, parks):
    async def body(ctx):
        found = await behind_a_failure(DOUBTFUL["attributes"])(ctx)
        await ctx.sleep(1)
        return found

    async with testing.connect(always_park=parks) as client:
        _run, request = await question(client, body)
        await request.respond(answer)
        assert (await _run.result, WORLD.paid) == (result, paid)


async def test_steps_that_share_a_list_with_their_test_are_not_repeated():
    paid, down = [], {"a"}

    def pay(name):
        if name in down:
            raise ConnectionError
        paid.append(name)

    @workflow(name="values.retries.local")
    async def flow(ctx):
        return await payroll(lambda name: lambda: pay(name))(ctx)

    async with testing.connect():
        run = await flow.start()
        await run.wait()
        down.clear()
        await (await run.retry()).result
    assert paid == ["b", "c", "a"]


async def test_a_retry_replays_a_step_that_took_the_text_of_an_error():
    async def body(ctx):
        try:
            await ctx.step(int, "x")
        except StepFailedError as error:
            await ctx.step(len, str(error))
        return await ctx.step(transfer, "a")

    assert await outcome(body) == "a"


async def test_a_member_of_a_group_that_is_raised_again_fails_the_run():
    async def body(ctx):
        try:
            raise ExceptionGroup("all", [ValueError("one")])
        except ExceptionGroup as group:
            raise group.exceptions[0]  # noqa: B904

    async def flow(ctx):
        await body(ctx)

    async with testing.connect():
        assert await (await workflow(name="values.retries.group")(flow).start()).wait() == "failed"


@workflow(name="values.retries.tags")
async def tagged(ctx, tags: set[str]) -> None: ...


def test_the_digest_of_a_child_run_does_not_depend_on_the_order_of_a_set():
    orders = b'{"tags":["a","b"]}', b'{"tags":["b","a"]}', b'{"tags":["b","c"]}'
    first, turned, other = (child_digest(tagged, data) for data in orders)
    assert first == turned != other


@workflow(name="values.retries.change")
async def changed(ctx, change: Change) -> list[str]:
    return set_fields(change)


async def test_a_child_run_with_the_same_json_and_other_set_fields_is_another_one():
    async def body(ctx):
        try:
            await ctx.step(transfer, "a")
        except StepFailedError as error:
            await ctx.run(changed, Change(tags=[]))
            raise RuntimeError("provisional") from error
        return await ctx.run(changed, Change())

    assert await outcome(body) == []


NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


@pytest.mark.parametrize("way", ["step", "run"])
@pytest.mark.parametrize(
    ("kind", "provisional", "final"),
    [
        (Any, {"a": [1, None]}, {"a": [1.0, None]}),
        (Any, 1, True),
        (float, 0.0, -0.0),
        (set[int | float], {1}, {1.0}),
        (Decimal, Decimal("1.5"), Decimal("1.50")),
        (datetime, NOON, NOON.astimezone(timezone(timedelta(hours=2)))),
    ],
)
async def test_a_call_with_an_equal_value_that_prints_differently_is_another_one(way, kind, provisional, final):
    async def shown(value: kind) -> str:
        return str(value)

    async def child(ctx, value: kind) -> str:
        return str(value)

    called = shown if way == "step" else workflow(name="values.retries.shown")(child)

    async def body(ctx):
        try:
            await ctx.step(transfer, "a")
        except StepFailedError as error:
            await getattr(ctx, way)(called, provisional)
            raise RuntimeError("provisional") from error
        return await getattr(ctx, way)(called, final)

    assert await outcome(body) == str(final)


async def test_a_renamed_function_that_keeps_the_name_of_its_step_is_reused():
    def charge():
        return transfer("b")

    @step(name="charge")
    def charge_card():
        return transfer("b")

    flow = workflow(name="values.retries.renamed", version="1")(behind_a_failure(lambda n: (steps[n],)))
    steps = {1: charge, 2: charge_card}
    async with testing.connect():
        await (run := await flow.start()).wait()
        WORLD.down.clear()
        assert (await (await run.retry()).result, WORLD.paid) == ("b", ["b", "a"])
