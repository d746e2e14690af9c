"""A declared exception reaches the workflow as it would in plain Python."""

import json
import subprocess
import threading
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import Enum

import pytest
from pydantic import BaseModel, field_validator

from osprotocol import step, testing, workflow
from osprotocol._runtime.operations.steps.failures import declared_error
from osprotocol.errors import RunFailedError


class Row(BaseModel):
    amount: int
    name: str = "x"

    @field_validator("name")
    @classmethod
    def not_empty(cls, name):
        if not name:
            raise ValueError("is empty")
        return name


class Level(Enum):
    HIGH = "high"


class Rich(Exception):
    def __init__(self, *, items, price):
        super().__init__(items, price)
        self.items, self.price, self.rows = items, price, {1: Row(amount=1), date(2026, 1, 1): (Level.HIGH, b"\xff")}

    def __str__(self):
        return f"{', '.join(self.items)} for {self.price:.2f}"


@dataclass(frozen=True)
class Frozen(Exception):
    codes: frozenset


class Slotted(Exception):
    __slots__ = ("limit",)

    def __init__(self, limit):
        self.limit = limit


class Connected(Exception):
    def __init__(self):
        self.lock, self.code = threading.Lock(), 7

    def __str__(self):
        return f"locked: {self.lock.locked()}"


def throw(error):
    raise error


def with_note():
    error = KeyError(("a", 1))
    error.add_note("while reading")
    raise error


FAILURES = {
    "validation": (lambda: Row(amount="much"), lambda error: error.errors()),
    "validator": (lambda: Row(amount=1, name=""), lambda error: error.json()),
    "process": (
        lambda: throw(subprocess.CalledProcessError(2, ["git", "pull"], b"out", b"\xff")),
        lambda error: (error.returncode, error.cmd, error.stdout, error.stderr),
    ),
    "file": (lambda: open("/no/such/file"), lambda error: (error.errno, error.strerror, error.filename)),  # noqa: SIM115
    "unicode": (b"\xff".decode, lambda error: (error.object, error.start, error.reason)),
    "json": (lambda: json.loads("{"), lambda error: (error.doc, error.pos, error.lineno)),
    "import": (lambda: __import__("no_such_module"), lambda error: error.name),
    "syntax": (lambda: compile("1 +", "text", "eval"), lambda error: (error.filename, error.lineno)),
    "note": (with_note, lambda error: error.__notes__),
    "own": (lambda: throw(Rich(items=["tea"], price=Decimal("1.50"))), vars),
    "frozen": (lambda: throw(Frozen(frozenset({1}))), lambda error: error.codes),
    "slots": (lambda: throw(Slotted(float("inf"))), lambda error: error.limit),
    "group": (lambda: throw(ExceptionGroup("all", [KeyError("a")])), lambda error: repr(error.exceptions)),
}


async def caught(fail, *, parks=False, strict=False):
    """What the workflow catches last, and the warnings of its run."""
    errors = []

    async def flow(ctx):
        try:
            await ctx.step(step(name="fails", raises=(Exception,))(lambda: fail()))
        except Exception as error:
            errors.append(error)
            if strict:
                raise
        await ctx.sleep(1)

    async with testing.connect(always_park=parks):
        run = await workflow(name="values.declared", strict=strict)(flow).start()
        await run.result
        return errors[-1], [line.message for line in await run.read_logs() if "cannot be stored" in line.message]


@pytest.mark.parametrize("parks", [False, True])
@pytest.mark.parametrize(("fail", "facts"), FAILURES.values(), ids=FAILURES)
async def test_it_is_the_exception_that_plain_python_raises(fail, facts, parks):
    def seen(error):
        found = facts(error)
        found = {name: one for name, one in found.items() if name[:2] != "__"} if isinstance(found, dict) else found
        return type(error), str(error), repr(error.args), found

    with pytest.raises(Exception) as plain:  # noqa: PT011
        fail()
    error, warnings = await caught(fail, parks=parks)
    assert (seen(error), warnings) == (seen(plain.value), [])


async def test_a_frozen_one_is_kept_in_a_program_with_django():
    import django.db  # noqa: F401

    error, _ = await caught(FAILURES["frozen"][0])
    assert isinstance(error, Frozen)


async def test_it_keeps_its_text_without_a_part_that_cannot_be_stored():
    error, _ = await caught(lambda: throw(Connected()))
    assert (isinstance(error, Connected), str(error), error.code) == (True, "locked: False", 7)


async def test_a_part_that_cannot_be_stored_is_named_once():
    _, warnings = await caught(lambda: throw(Connected()), parks=True)
    assert ["lock" in text for text in warnings] == [True]


async def test_a_part_that_cannot_be_stored_fails_a_strict_workflow():
    with pytest.raises(RunFailedError, match="loses lock, which cannot be stored"):
        await caught(lambda: throw(Connected()), strict=True)


def test_a_record_of_the_second_release_can_be_printed():
    names = ["subprocess.CalledProcessError"] * 2
    record = {"raises": names, "args": [1], "attributes": {"returncode": 1}, "message": "exit status 1"}
    assert str(declared_error((subprocess.CalledProcessError,), record)) == "exit status 1"
