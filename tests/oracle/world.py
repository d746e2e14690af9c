"""The outside world of a program: the ledger of its effects, an outage, and the people and messages it waits for."""

import linecache
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from hashlib import sha256
from types import ModuleType
from typing import Any

from osprotocol.errors import InputExpiredError
from tests.oracle import specimens
from tests.oracle.behaviour import describe, spoil

TENANT: ContextVar[str] = ContextVar("tenant", default="nobody")
"""Every effect records it."""
HOST = "host"
"""The tenant when a client opens."""
_MODULE = "oracle_program"
_BOOM = re.compile(r"boom \d+")


@dataclass(frozen=True)
class Answer:
    """A message, a call, or a vote on an approval.

    Attributes:
        after: seconds from the moment at which the code names it. None means never.
        code: an expression for the value of the message, or for whether the vote approves.
        callee: for a call, the id of the run.
    """

    is_vote: bool
    after: int | None
    code: str
    callee: str | None = None

    @property
    def value(self) -> Any:
        return eval(self.code, dict(vars(specimens)))


@dataclass
class World:
    """What a program sees of the outside. The reference and the engine each have one.

    Attributes:
        record: notes an effect.
        expect: notes that the answer of that name will come.
        attempt: the number of the running step's try.
        is_down: whether the outage lasts.
        recover: ends it. The code of a workflow that retries by itself calls this; else the person who retries does.
        isolates: whether what a step or a child changes stays there. This is where an engine departs from plain Python,
            so in the reference they change nothing.
        names: `step`, `task`, `workflow` and `Context`.
        run_of: the id of a context's run.
        replied: notes the reply of a run to a call.
    """

    record: Callable[[str], None]
    expect: Callable[[str, Answer], None]
    attempt: Callable[[], int]
    is_down: Callable[[], bool]
    recover: Callable[[], None]
    isolates: bool
    names: dict[str, Any]
    run_of: Callable[[Any], str] = lambda ctx: ""
    replied: Callable[[str, str, str], None] = lambda run, name, reply: None
    _first_try: list[str] = field(default_factory=list)

    def effect(self, name: str, *values: Any, down: list[Any] | None = None, flaky: bool = False) -> str:
        """What a step does. Returns its entry in the ledger.

        Args:
            name: of the step.
            *values: what it was given.
            down: during the outage it fails if it was given one of these.
            flaky: the entry tells which try it was.
        """
        described = list(map(describe, values))
        if flaky and not self.isolates:  # what the first try has read from a stream stays in that try
            described = self._first_try = described if self.attempt() == 1 else self._first_try
        if down and self.is_down() and not set(described).isdisjoint(map(describe, down)):
            raise ConnectionError("outage")
        specimens.CONNECTION.uses += 1
        entry = f"{name}({', '.join(described)}) for {TENANT.get()}{f', try {self.attempt()}' if flaky else ''}"
        self.record(entry)
        return entry

    def change(self, value: Any) -> None:
        """Change an argument in place, or the context variable."""
        if self.isolates and value is TENANT:
            TENANT.set("spoiled")
        elif self.isolates:
            spoil(value)

    def message(self, name: str, after: int | None, code: str) -> str:
        """Have a message sent under this key."""
        self.expect(name, Answer(False, after, code))
        return name

    def serve(
        self, ctx: Any, label: str, after: int | None, code: str, annotation: Any, timeout: float | None = None
    ) -> Any:
        """Have the run called. Returns an awaitable that publishes and replies with a description of the value."""
        name = sha256(label.encode()).hexdigest()[:16]
        self.expect(name, Answer(False, after, code, self.run_of(ctx)))

        async def reply() -> Any:
            call = await ctx.wait_for_call(name, annotation, timeout=timeout)
            ctx.publish(**{name: describe(call.value)})
            call.reply(describe(call.value))
            self.replied(self.run_of(ctx), name, describe(call.value))
            return call.value

        return reply()

    def question(self, name: str, after: int | None, approves: bool) -> str:
        """Have a person answer the approval with this prompt."""
        self.expect(name, Answer(True, after, str(approves)))
        return name

    @contextmanager
    def loaded(self, source: str) -> Iterator[ModuleType]:
        """The module of a program, imported anew."""
        module = ModuleType(_MODULE)
        vars(module).update({name: one for name, one in vars(specimens).items() if not name.startswith("__")})
        vars(module).update(self.names, TENANT=TENANT, describe=describe, boom=boom, outage=outage)
        vars(module).update(attempt=self.attempt, recover=self.recover, InputExpiredError=InputExpiredError)
        vars(module).update(effect=self.effect, change=self.change, message=self.message, question=self.question)
        vars(module).update(serve=self.serve)
        sys.modules[_MODULE] = module
        file = f"<program {sha256(source.encode()).hexdigest()[:16]}>"  # the engine caches lambdas by their file
        linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
        try:
            exec(compile(source, file, "exec", dont_inherit=True), vars(module))
            yield module
        finally:
            del sys.modules[_MODULE]
            linecache.cache.pop(file, None)


def outage(error: Exception) -> Exception:
    """Return a failure that the outage has caused. Raises any other failure."""
    if "outage" not in str(error):
        raise error
    return error


def boom(outcome: Any) -> str:
    """Describe a result, or a failure that the program has planned, whatever wraps it. Raises any other failure."""
    if not isinstance(outcome, BaseException):
        return describe(outcome)
    found = _BOOM.search(str(outcome))
    if found is None:
        raise outcome
    return found.group()
