"""Markers: facts of our own that the journal stores at a position, perhaps with a value, and their codec.

They are `patch.taken` events, because older processes copy those into a retry and would drop a new type of event.
Their names have a space, which those of users' patches cannot have.

To add one, write its class, and add it to `Marker` and `parse_marker`. Record it with `Journal.mark`.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, NamedTuple, TypeAlias

from osprotocol._runtime.stored.events import PATCH
from osprotocol._runtime.stored.fingerprints import IdenticalCall, format_identical_call, parse_details
from osprotocol._values.json import decode, encode

WHOLE_RUN = "1"
"""The position of the markers that are about no single operation."""
_PREFIX = "osprotocol "


@dataclass(frozen=True)
class Cleanup:
    """A stopped branch was cancelled here. What follows in that branch is its cleanup."""

    name: ClassVar[str] = "osprotocol cleanup"


@dataclass(frozen=True)
class FinishingStep:
    """In a run with sagas, this step was executing when its branch was stopped. After a crash, it executes again."""

    name: ClassVar[str] = "osprotocol finishing"


@dataclass(frozen=True)
class ResolvedClauses:
    """A branch was stopped here, inside `except` clauses whose classes mean something else than their spelling."""

    name: ClassVar[str] = "osprotocol resolved"


@dataclass(frozen=True)
class CountedGeneratedValues:
    """The run's random values derive from a counter, and not from their positions."""

    name: ClassVar[str] = "osprotocol draws"


@dataclass(frozen=True)
class UnreadAnswer:
    """A branch was stopped before it got the answer that is recorded here."""

    name: ClassVar[str] = "osprotocol unread"


@dataclass(frozen=True)
class QuestionedRejection:
    """The code has not read the rejection here, and an operator was asked. Its value has the ``requestId``."""

    name: ClassVar[str] = "osprotocol rejection"


@dataclass(frozen=True)
class FirstStep:
    """The first step of a run with an expiry had to wait. Its value tells the next worker whether that has begun."""

    name: ClassVar[str] = "osprotocol first step"
    WAITS: ClassVar[str] = '"waits"'
    BEGUN: ClassVar[str] = '"begun"'


@dataclass(frozen=True)
class SavesCheckpoints:
    """A step of this name has stored a checkpoint, so its calls look for one. The value is the epoch of that claim."""

    step: str

    @property
    def name(self) -> str:
        return f"osprotocol checkpoints {self.step}"


@dataclass(frozen=True)
class DeclinedPatch:
    """`ctx.patched` answered False here, although the run had not passed this position."""

    patch: str

    @property
    def name(self) -> str:
        return f"osprotocol declined {self.patch}"


@dataclass(frozen=True)
class OldCode:
    """A patch stays false here, after a crash or a rehearsal."""

    patch: str

    @property
    def name(self) -> str:
        return f"osprotocol old {self.patch}"


@dataclass(frozen=True)
class HostedJob:
    """A job without a key has begun in the `ctx.host` here. The keys of its steps depend on its label."""

    identical_call: IdenticalCall

    @property
    def name(self) -> str:
        return f"osprotocol job {format_identical_call(self.identical_call)}"


@dataclass(frozen=True)
class Swap:
    """This hosted position is swapped with an `other`. Swaps apply in the order of their `number`."""

    number: int
    other: str

    @property
    def name(self) -> str:
        return f"osprotocol swap {self.number} {self.other}"


@dataclass(frozen=True)
class AdapterPath:
    """An adapter may differ from release 0.2.0 at the place with this digest."""

    digest: str

    @property
    def name(self) -> str:
        return f"osprotocol agents {self.digest}"


@dataclass(frozen=True)
class Verdict:
    """Its value is the rule that a tool call got from `consent`, or in 0.3.0. `number` counts equal calls."""

    digest: str
    number: int

    @property
    def name(self) -> str:
        return f"osprotocol verdict {self.digest} {self.number}"


@dataclass(frozen=True)
class ToolCall:
    """Its value is the record of a tool call, or a piece of Claude's transcript. `number` counts equal calls."""

    digest: str
    number: int | None = None

    @property
    def name(self) -> str:
        name = f"osprotocol call {self.digest}"
        return name if self.number is None else f"{name} {self.number}"


@dataclass(frozen=True)
class DiscardedSaga:
    """A retry has discarded the saga here, whose body had this `branch`."""

    branch: int

    @property
    def name(self) -> str:
        return f"osprotocol discarded {self.branch}"


@dataclass(frozen=True)
class OfferedSaga:
    """A retry may reuse the completed saga here, whose body had this `branch`. Its value lists its undos."""

    branch: int

    @property
    def name(self) -> str:
        return f"osprotocol offered {self.branch}"


@dataclass(frozen=True)
class AbandonedSaga:
    """The saga here has finished its rollback without its code, which a deploy had changed. The attempt then fails."""

    name: ClassVar[str] = "osprotocol abandoned"


@dataclass(frozen=True)
class UndoneCall:
    """A discarded saga had a call here that may not be safe to repeat. Its value has the `Facts`."""

    name: ClassVar[str] = "osprotocol undone"

    class Facts(NamedTuple):
        """Which call it was. If `nested`, the run that it has started may have executed an at-most-once step."""

        kind: str
        name: str
        arguments: str
        nested: bool

        @property
        def text(self) -> str:
            return encode(self._asdict())

        @classmethod
        def parse(cls, text: str | None) -> UndoneCall.Facts:
            fields = decode(text)
            return cls._make(fields[name] for name in cls._fields)


@dataclass(frozen=True)
class RepeatedCall:
    """The call here repeats the `UndoneCall` at an `earlier` position, so no other call is taken for that."""

    earlier: str

    @property
    def name(self) -> str:
        return f"osprotocol repeats {self.earlier}"


Marker: TypeAlias = (
    Cleanup
    | FinishingStep
    | ResolvedClauses
    | CountedGeneratedValues
    | UnreadAnswer
    | QuestionedRejection
    | FirstStep
    | SavesCheckpoints
    | DeclinedPatch
    | OldCode
    | HostedJob
    | Swap
    | AdapterPath
    | Verdict
    | ToolCall
    | DiscardedSaga
    | OfferedSaga
    | AbandonedSaga
    | UndoneCall
    | RepeatedCall
)
_WITHOUT_FIELDS: tuple[Marker, ...] = (
    Cleanup(),
    FinishingStep(),
    ResolvedClauses(),
    CountedGeneratedValues(),
    UnreadAnswer(),
    QuestionedRejection(),
    FirstStep(),
    AbandonedSaga(),
    UndoneCall(),
)
_BY_NAME = {marker.name: marker for marker in _WITHOUT_FIELDS}


def is_marker(name: str) -> bool:
    """Return whether a `patch.taken` event with this name is ours, even if only a later release knows it."""
    return name.startswith(_PREFIX)


def announces_checkpoints(type: str, name: str | None) -> bool:
    """Return whether an event says that a step has stored a checkpoint. A chapter without one has none."""
    return type == PATCH and isinstance(parse_marker(name or ""), SavesCheckpoints)


def is_tool_call(name: str) -> bool:
    """Return whether a name is that of a `ToolCall`, even in a form that only a later release knows."""
    return name.startswith("osprotocol call")


def parse_marker(name: str) -> Marker | None:
    """Return the marker with a name; None for a user's patch, and for a marker that this release does not know."""
    if not is_marker(name):
        return None
    match name.removeprefix(_PREFIX).split(" "):
        case ["checkpoints", *words]:
            return SavesCheckpoints(" ".join(words))
        case ["declined", patch]:
            return DeclinedPatch(patch)
        case ["old", patch]:
            return OldCode(patch)
        case ["job", *words] if identical_calls := parse_details(" ".join(words)).identical_calls:
            return HostedJob(identical_calls[0])
        case ["swap", number, other] if number.isdecimal():
            return Swap(int(number), other)
        case ["agents", digest]:
            return AdapterPath(digest)
        case ["verdict", digest, number] if number.isdecimal():
            return Verdict(digest, int(number))
        case ["call", digest]:
            return ToolCall(digest)
        case ["call", digest, number] if number.isdecimal():
            return ToolCall(digest, int(number))
        case ["discarded", branch] if branch.isdecimal():
            return DiscardedSaga(int(branch))
        case ["offered", branch] if branch.isdecimal():
            return OfferedSaga(int(branch))
        case ["repeats", earlier]:
            return RepeatedCall(earlier)
        case _:
            return _BY_NAME.get(name)
