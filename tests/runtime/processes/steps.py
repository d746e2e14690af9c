"""Steps for the tests beside this file. Step processes import it, so it imports little."""

import asyncio
import contextvars
import ctypes
import functools
import json
import logging
import multiprocessing
import os
import resource
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

from pydantic import BaseModel, Field

from osprotocol import Limit, RetryLater, StepCodec, TerminalError, current_step, step

tenant = contextvars.ContextVar("tenant", default="nobody")
_log = logging.getLogger("tests.step_processes")
_log.addHandler(logging.NullHandler())


def is_alive(pid: int) -> bool:
    """Whether a process exists and is no zombie."""
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True, check=False).stdout
    return state.strip()[:1] not in ("", "Z")


def pids_in(marker: Path) -> list[int]:
    """The processes of `hang`; none until it has begun."""
    return json.loads(marker.read_text()) if marker.exists() else []


@step(process=True)
def pid(_: object = None) -> int:
    return os.getpid()


@step(process=True)
def hang(marker: Path) -> list[int]:
    """Holds the interpreter lock for ever, beside a child. Called again, it returns which of the two still live."""
    if marker.exists():
        return [one for one in pids_in(marker) if is_alive(one)]
    child = subprocess.Popen(["sleep", "600"])
    marker.with_suffix(".new").write_text(json.dumps([os.getpid(), child.pid]))
    marker.with_suffix(".new").rename(marker)
    while True:
        ctypes.PyDLL(None).sleep(600)


@step(process=True)
def crash(how: str) -> int:
    if current_step().attempt == 1:
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        ctypes.string_at(0) if how == "segfault" else os._exit(3)
    return current_step().attempt


@step(process=True, retry=0)
def crash_deep_down(depth: int) -> None:
    def descend(left: int) -> None:
        descend(left - 1) if left else os.abort()

    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    descend(depth)


@step(process=True)
def report() -> list[Any]:
    current = current_step()
    _log.debug("below the level")
    _log.info("rendered %d pages", 3, extra={"lock": threading.Lock()})
    try:
        raise KeyError("font")
    except KeyError:
        _log.exception("no font")
    current.log("own line", pages=3, price=Decimal("1.5"))
    current.spend(usd=0.25, tokens=7)
    for page in range(1_001):
        current.report_progress(page, 1_000, "pages")
    return [current.attempt, current.idempotency_key, tenant.get()]


@step(process=True)
def stream(marker: str) -> None:
    current_step().send({"page": 1})
    hang(Path(marker))


@step(process=True)
def url() -> str:
    return current_step().callback_url("done")


# ------------------------------------------------- the same in a thread and in a process


class Account(BaseModel):
    name: str
    opened: datetime
    secret: str = Field("", exclude=True)


class Declined(Exception):
    """Pickle cannot make it again: its constructor takes other arguments than it passes on, and it holds a lock."""

    def __init__(self, *, amount: Decimal) -> None:
        super().__init__(f"declined {amount}")
        self.amount, self.details = amount, {"status": 402, "lock": threading.Lock()}


class Unloadable:
    def __reduce__(self) -> tuple[Any, ...]:
        return int, ("no number",)


class Pairs(StepCodec[complex]):
    def __init__(self) -> None:
        self.lock = threading.Lock()

    def dump(self, value: complex) -> Any:
        return [value.real, value.imag]

    def load(self, data: Any) -> complex:
        return complex(*data)


@dataclass
class Scale:
    factor: int

    @step
    def times(self, number: int) -> int:
        return self.factor * number

    @classmethod
    @step
    def name(cls) -> str:
        return cls.__name__

    @staticmethod
    @step
    def twice(number: int) -> int:
        return 2 * number

    def __call__(self, number: int) -> int:
        return self.factor + number


def plus_one(function: Callable[[int], int]) -> Callable[[int], int]:
    @functools.wraps(function)
    def call(number: int) -> int:
        return function(number) + 1

    return call


@step
@plus_one
@functools.cache
def decorated(number: int) -> int:
    return number


@step
def account(name: str) -> Account:
    return Account(name=name, opened=datetime(2026, 1, 1, tzinfo=UTC), secret="lost")


@step(codec=Pairs())
def root(number: int) -> complex:
    return complex(0, number)


@step
def generated(count: int) -> list[int]:
    numbers: Iterator[int] = (number for number in range(count))
    return numbers  # type: ignore[return-value]


@step
def untyped_generator() -> Any:
    return (number for number in range(2))


@step
def echo(value: Any) -> Any:
    return value


@step
def unstorable() -> Any:
    return {"lock": threading.Lock()}


@step
async def awaited(number: int) -> int:
    await asyncio.sleep(0)
    return number + current_step().attempt


@step
def pooled() -> list[int]:
    with multiprocessing.Pool(2) as pool:
        return pool.map(abs, [-1, -2])


@step(raises=(Declined, OSError))
def fail(how: str) -> None:
    class Local(ValueError):
        def __str__(self) -> str:
            return "local text"

    match how:
        case "declared":
            raise Declined(amount=Decimal("1.50")) from KeyError("card")
        case "os":
            Path("/no/such/file").read_bytes()
        case "validation":
            Account.model_validate({})
        case "group":
            raise ExceptionGroup("two", [Local(), TimeoutError("slow")])
        case "exit":
            sys.exit(2)
    raise {
        "local": Local(),
        "terminal": TerminalError("no use"),
        "later": RetryLater(3_600),
        "cancelled": asyncio.CancelledError("own"),
    }[how]


@step(process=True)
def fail_unloadably() -> None:
    error = LookupError("text")
    error.status, error.part = 503, Unloadable()  # type: ignore[attr-defined]
    raise error


@step(process=True, raises=(ValueError,))
def fail_with_own_text(item: str) -> None:
    class OutOfStock(ValueError):
        def __str__(self) -> str:
            return f"no {item}"

    raise OutOfStock


@step(process=True)
def break_off() -> None:
    current_step().send("half")
    raise ConnectionError("lost")


@step(process=True, retry=1)
def lock_and_fail_once(path: str) -> int:
    import fcntl
    import gc

    gc.disable()
    lock, error = Path(path).open("w"), ConnectionError("busy")  # noqa: SIM115 - left to the end of the function
    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    if current_step().attempt == 1:
        raise error
    return current_step().attempt


@step(process=True, limit=Limit(5, key=lambda tenant, is_refused: tenant))
def ask_carrier(tenant: str, is_refused: bool) -> None:
    if is_refused:
        raise RetryLater(3_600, pause_limit=True)


_IMPORTED_AT = time.time()


@step(process=True, limit=Limit(starts=5, per=60))
def imported_at() -> float:
    return _IMPORTED_AT
