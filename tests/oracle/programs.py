"""Generates programs: the source of a module whose workflow `main` follows the documented rules."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, Literal

from hypothesis import strategies as st

from tests.oracle.calls import Scope
from tests.oracle.cases import Program
from tests.oracle.statements import Lines, StatementWriter, indented

Outage = Literal["none", "raised", "collected"]


@dataclass(frozen=True)
class Focus:
    """What programs are made of. A name that is repeated is chosen more often.

    Attributes:
        statements: methods of `StatementWriter`.
        outages: whether steps fail until the run is retried, and whether the code raises that at once.
    """

    statements: tuple[str, ...]
    outages: tuple[Outage, ...]


_STEPS = ("step", "step", "result", "flaky", "caught", "map", "map_set", "child")
_WAITS = ("sleep", "wait", "race", "race")
FOCUSES = {
    "anything": Focus((*_STEPS, *_WAITS, "loop", "gather", "tenant"), ("none", "none", "raised", "collected")),
    "values": Focus((*_STEPS, "step", "result", "result", "sleep"), ("none",)),
    "retries": Focus((*_STEPS, "gather", "loop", "wait"), ("collected", "collected", "collected", "raised")),
    "sets": Focus(("map_set", "map_set", "step", "result", "child", "sleep"), ("none", "none", "raised", "collected")),
    "races": Focus(("step", *_WAITS, "race", "race", "loop", "gather", "child", "tenant"), ("none",)),
    "tasks": Focus(("task", "start", "start", "step", "gather", "loop", "sleep"), ("none", "raised", "collected")),
}

_REPORT = "async def report(at, seen):\n    effect('report', at, *seen)"
_POSTPONED = "from __future__ import annotations\n\nif TYPE_CHECKING:\n    from labels import Label"


@st.composite
def programs(draw: Callable[[st.SearchStrategy[Any]], Any], focus: Focus) -> Program:
    """Programs with one or two chapters."""
    outage = draw(st.sampled_from(focus.outages))
    writer = StatementWriter(draw, focus.statements, is_retried=outage != "none")
    given, returned = writer.stored(is_input=True), writer.stored()
    body = _chapter(writer, outage)
    if writer.chance(6):
        first = [*_chapter(writer, outage), f"await ctx.continue_with(at, {writer.pick(given.variants)}, 2)"]
        body = ["if chapter == 1:", *indented(first), *body]
    body = ["seen, errors = [describe(given)], []", *body, f"return {writer.pick(returned.variants)}"]
    options = "(retry=1)" * (outage != "none" and not writer.rejects and writer.chance(3))
    if options:
        body = ["if ctx.attempt > 1:", "    recover()", *body]
    writer.workflow("main", f", given: {given.annotation}, chapter: int = 1", returned.annotation, body, options)
    head = _POSTPONED if writer.chance(4) else "Label = str"
    source = "\n\n".join([head, _REPORT, *writer.definitions]) + "\n"
    return replace(writer.program, source=source, given=writer.pick(given.variants), ends_outage=bool(options))


def _chapter(writer: StatementWriter, outage: Outage) -> Lines:
    scope = Scope(may_fail=outage == "raised")
    if outage != "collected":
        return [*writer.block(scope, 1, 4), writer.report()]
    lines = writer.block(scope, 0, 1)
    scope = replace(scope, is_behind=True)
    lines += writer.collect(scope)
    for name in writer.some(("block", "provisional", "conditional", "block", "provisional", "collect"), 0, 3):
        if name == "conditional":
            scope = replace(scope, is_shifted=True)
        lines += writer.block(scope, 1, 1) if name == "block" else getattr(writer, name)(scope)
        if name == "provisional":
            scope = replace(scope, is_shifted=True)
    return [*lines, "if errors:", "    raise ExceptionGroup('failed', errors)", writer.report()]
