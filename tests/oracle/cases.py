"""What the oracle checks, as plain data: a program, and what happens to the workers that run it."""

from dataclasses import dataclass, field
from typing import Literal


@dataclass
class Program:
    """A module with a workflow `main`, and the places where an engine may say that it cannot go on.

    Attributes:
        source: its code, which uses the names of `specimens` and `world`.
        given: an expression for the input of `main`.
        rejectable: it stores a value that may be rejected.
        unsupported: steps whose result type may be rejected, but only before they are called.
        doubtful: steps for which a retry of the run may ask for attention.
        spent: steps that may fail instead of trying again, because their first try has read an iterator.
        lossy: fields whose values may be lost if a warning names them.
        needs_worker: a child takes part in a race, so a late worker changes what happens first.
        ends_outage: its own retry ends the outage, which another caller's run may not have met by then.
    """

    source: str = ""
    given: str = "None"
    rejectable: bool = False
    unsupported: list[str] = field(default_factory=list)
    doubtful: list[str] = field(default_factory=list)
    spent: list[str] = field(default_factory=list)
    lossy: list[str] = field(default_factory=list)
    needs_worker: bool = False
    ends_outage: bool = False


@dataclass(frozen=True)
class Stop:
    """How a worker ends before its runs do.

    Attributes:
        how: it is killed before or after a commit, or leaves when all runs wait.
        number: of that commit or wait, from 1.
        downtime: seconds without a worker after it has left. Messages and answers arrive all the same.
    """

    how: Literal["before commit", "after commit", "at wait"]
    number: int
    downtime: int = 0


@dataclass(frozen=True)
class Case:
    """A program, and one way to run it.

    Attributes:
        callers: how many callers start a run at the same time, each with context variables of its own.
        parks: runs leave memory at every wait.
        stops: one for each worker but the last.
    """

    program: Program
    callers: int = 1
    parks: bool = False
    stops: tuple[Stop, ...] = ()

    @property
    def names(self) -> list[str]:
        """The names of the callers."""
        return list("abcd"[: self.callers])

    def __str__(self) -> str:
        ways = f"callers={self.callers}, parks={self.parks}, stops={list(self.stops)}"
        return f"{self.program.source}\n# main(ctx, 'a', {self.program.given}) with {ways}"
