"""Markers: facts that the runtime itself stores in the journal, each at a position and perhaps with a JSON value.

A marker is stored as a ``patch.taken`` event, like a *patch* (a call of `ctx.patched`), because older processes copy
those into a retry and would drop a new type of event. Its class and fields are encoded in the event's name, which has a
space, as the names of users' patches cannot. The names are in existing databases, so they must not change. The position
and the value are in the event, and not in these classes.

In the classes below, "here" is the marker's position. A *stopped* branch is one that its group has told to end, as when
it loses a race. The file that a class names has the rule that needs the marker; paths are under `_runtime/`.

To add a marker, write its class, and add it to `Marker` and to `parse_marker` (or, without fields, to
`_MARKERS_WITHOUT_FIELDS`). Record it with `Journal.mark`, and find it in `History.markers`.
"""

from dataclasses import dataclass
from typing import ClassVar, NamedTuple, TypeAlias

from osprotocol._runtime.stored.events import PATCH
from osprotocol._runtime.stored.fingerprints import IdenticalCall, format_identical_call, parse_details
from osprotocol._values.json import decode, encode

WHOLE_RUN = "1"
"""The position of the markers that concern the whole run instead of one operation."""
_PREFIX = "osprotocol "


@dataclass(frozen=True)
class Cleanup:
    """A stopped branch was cancelled here. What follows in that branch is its cleanup (`core/run_scope.py`)."""

    name: ClassVar[str] = "osprotocol cleanup"


@dataclass(frozen=True)
class FinishingStep:
    """In a run with sagas, this step was executing when its branch was stopped (`core/groups.py`).

    After a crash, the step executes again.
    """

    name: ClassVar[str] = "osprotocol finishing"


@dataclass(frozen=True)
class EscapingFailure:
    """The failure here was on its way out of a branch (`core/escaping_failures.py`).

    The marker's value is the position of the outermost group that it would stop, and is removed if it was handled.
    """

    name: ClassVar[str] = "osprotocol escaping"


@dataclass(frozen=True)
class PossibleReactions:
    """This fork has records that may depend on a decision that it requests again (`replay/reactions.py`).

    The marker's value lists them, and is removed once a replay has reached all records.
    """

    name: ClassVar[str] = "osprotocol reactions"


@dataclass(frozen=True)
class StoppedDuring:
    """A branch was stopped during the operation here. The value is the `StopEffect` (`core/groups.py`)."""

    name: ClassVar[str] = "osprotocol stopped during"


@dataclass(frozen=True)
class StoppedBefore:
    """A stopped branch has called the step here. The value is the `StopEffect` (`core/groups.py`)."""

    name: ClassVar[str] = "osprotocol stopped before"


@dataclass(frozen=True)
class ResolvedClauses:
    """0.6.0 stopped a branch here, whose ``except`` clauses count by the classes that their names resolve to.

    It stored the marker only where the spelling of the names would give another result (`_legacy/stops.py`).
    """

    name: ClassVar[str] = "osprotocol resolved"


@dataclass(frozen=True)
class CountedGeneratedValues:
    """The run's generated values, such as those of `ctx.uuid()`, derive from a counter.

    Without it, see `_legacy/generated_values.py`. The stored name calls them "draws".
    """

    name: ClassVar[str] = "osprotocol draws"


@dataclass(frozen=True)
class UnreadAnswer:
    """A branch was stopped before it received the answer that is recorded here (`core/accounting.py`)."""

    name: ClassVar[str] = "osprotocol unread"


@dataclass(frozen=True)
class QuestionedRejection:
    """0.6.0 has asked an operator about the denied approval here. The value has the ``requestId`` of that question.

    See `_legacy/rejections.py`.
    """

    name: ClassVar[str] = "osprotocol rejection"


@dataclass(frozen=True)
class RaisedDenial:
    """Before this position, a test or discard of a denied approval has raised (`operations/requests/denials.py`)."""

    name: ClassVar[str] = "osprotocol denied"


@dataclass(frozen=True)
class UnreadDenial:
    """A child run's code can only return the denied approval that it gets here (`operations/requests/denials.py`).

    `approval` identifies the approval within the run's result.
    """

    approval: str

    @property
    def name(self) -> str:
        return f"osprotocol returns {self.approval}"


@dataclass(frozen=True)
class FirstStep:
    """The first step of a run with an expiry had to wait (`operations/steps/start.py`).

    The marker's value, `WAITS` or `BEGUN`, lets the next worker know whether that step has begun.
    """

    name: ClassVar[str] = "osprotocol first step"
    WAITS: ClassVar[str] = '"waits"'
    BEGUN: ClassVar[str] = '"begun"'


@dataclass(frozen=True)
class SavesCheckpoints:
    """A step with the name `step` has stored a checkpoint, so its calls look for one.

    The marker's value is the epoch of the claim that stored the checkpoint (`core/pools/checkpoints.py`).
    """

    step: str

    @property
    def name(self) -> str:
        return f"osprotocol checkpoints {self.step}"


@dataclass(frozen=True)
class DeclinedPatch:
    """`ctx.patched` returned False here, although the run had not yet passed this position.

    See `operations/matching/patches.py`.
    """

    patch: str

    @property
    def name(self) -> str:
        return f"osprotocol declined {self.patch}"


@dataclass(frozen=True)
class OldCode:
    """A patch stays false here, because a crashed worker may have run the old code or a replay check confirmed it.

    See `operations/matching/patches.py`.
    """

    patch: str

    @property
    def name(self) -> str:
        return f"osprotocol old {self.patch}"


@dataclass(frozen=True)
class HostedJob:
    """A job without a key has begun in the `ctx.host` here (`hosting/hosted_history.py`).

    The label in `identical_call` distinguishes the job from otherwise identical ones. The idempotency keys of the job's
    steps depend on that label, so later passes must give the job the same label.
    """

    identical_call: IdenticalCall

    @property
    def name(self) -> str:
        return f"osprotocol job {format_identical_call(self.identical_call)}"


@dataclass(frozen=True)
class PositionSwap:
    """The hosted position here is swapped with the position `other` (`hosting/renumbering.py`).

    Swaps apply in the order of their `number`.
    """

    number: int
    other: str

    @property
    def name(self) -> str:
        return f"osprotocol swap {self.number} {self.other}"


@dataclass(frozen=True)
class AdapterPath:
    """An agent adapter takes its current path at the point in its code that `digest` identifies.

    The marker lets every later pass make the same choice (`_legacy/hosted_paths.py`).
    """

    digest: str

    @property
    def name(self) -> str:
        return f"osprotocol agents {self.digest}"


@dataclass(frozen=True)
class ToolVerdict:
    """The marker's value is the rule that a tool call got from `consent`; see also `_legacy/tool_calls.py`.

    `digest` identifies the call, and `number` counts equal calls from 1 (`operations/steps/tool_calls.py`).
    """

    digest: str
    number: int

    @property
    def name(self) -> str:
        return f"osprotocol verdict {self.digest} {self.number}"


@dataclass(frozen=True)
class ToolCallRecord:
    """The marker's value is the record of an agent's tool call, or a piece of Claude's transcript.

    `digest` identifies the call, and `number` counts equal calls from 1 (`operations/steps/tool_calls.py`). The number
    is None for a call inside a step, whose digest identifies it within the whole run.
    """

    digest: str
    number: int | None = None

    @property
    def name(self) -> str:
        name = f"osprotocol call {self.digest}"
        return name if self.number is None else f"{name} {self.number}"


@dataclass(frozen=True)
class DiscardedSaga:
    """A retry has dropped the records of the saga here, whose body had the number `branch`.

    A saga that begins later gets a higher branch number, and so new idempotency keys (`replay/history.py`).
    """

    branch: int

    @property
    def name(self) -> str:
        return f"osprotocol discarded {self.branch}"


@dataclass(frozen=True)
class OfferedSaga:
    """A retry may reuse the results of the completed saga here, whose body had the number `branch`.

    The marker's value lists the saga's undos. If one of them runs, the results are no longer reusable
    (`replay/history.py`).
    """

    branch: int

    @property
    def name(self) -> str:
        return f"osprotocol offered {self.branch}"


@dataclass(frozen=True)
class AbandonedSaga:
    """The saga here has finished its rollback without its code, because a deploy had changed that code.

    The attempt then fails (`operations/sagas/abandoned.py`).
    """

    name: ClassVar[str] = "osprotocol abandoned"


@dataclass(frozen=True)
class UndoneCall:
    """A discarded saga had a call here that may not be safe to repeat (`replay/undone_calls.py`).

    The marker's value has the call's `Facts`.
    """

    name: ClassVar[str] = "osprotocol undone"

    class Facts(NamedTuple):
        """Identifies the discarded call. The fields are stored as JSON under these names.

        Attributes:
            kind: ``step`` or ``child``.
            name: the name of the step or workflow.
            arguments: the digest of the call's arguments.
            nested: whether the run that the call has started may have executed an at-most-once step.
        """

        kind: str
        name: str
        arguments: str
        nested: bool

        @property
        def text(self) -> str:
            """The JSON for the marker's value, which `parse` reads."""
            return encode(self._asdict())

        @classmethod
        def parse(cls, text: str | None) -> UndoneCall.Facts:
            fields = decode(text)
            return cls._make(fields[name] for name in cls._fields)


@dataclass(frozen=True)
class RepeatedCall:
    """The call here repeats the `UndoneCall` at the position `earlier`, so no other call is suspected of that.

    See `replay/undone_calls.py`.
    """

    earlier: str

    @property
    def name(self) -> str:
        return f"osprotocol repeats {self.earlier}"


Marker: TypeAlias = (
    Cleanup
    | FinishingStep
    | StoppedDuring
    | StoppedBefore
    | EscapingFailure
    | PossibleReactions
    | ResolvedClauses
    | CountedGeneratedValues
    | UnreadAnswer
    | QuestionedRejection
    | RaisedDenial
    | UnreadDenial
    | FirstStep
    | SavesCheckpoints
    | DeclinedPatch
    | OldCode
    | HostedJob
    | PositionSwap
    | AdapterPath
    | ToolVerdict
    | ToolCallRecord
    | DiscardedSaga
    | OfferedSaga
    | AbandonedSaga
    | UndoneCall
    | RepeatedCall
)
_MARKERS_WITHOUT_FIELDS: tuple[Marker, ...] = (
    Cleanup(),
    FinishingStep(),
    StoppedDuring(),
    StoppedBefore(),
    EscapingFailure(),
    PossibleReactions(),
    ResolvedClauses(),
    CountedGeneratedValues(),
    UnreadAnswer(),
    QuestionedRejection(),
    RaisedDenial(),
    FirstStep(),
    AbandonedSaga(),
    UndoneCall(),
)
_MARKER_BY_NAME = {marker.name: marker for marker in _MARKERS_WITHOUT_FIELDS}


def is_marker(name: str) -> bool:
    """Return whether a ``patch.taken`` event with this name is a marker, even one that only a later release knows."""
    return name.startswith(_PREFIX)


def announces_checkpoints(type: str, name: str | None) -> bool:
    """Return whether an event is a `SavesCheckpoints` marker. A chapter without such a marker has no checkpoints."""
    return type == PATCH and isinstance(parse_marker(name or ""), SavesCheckpoints)


def is_tool_call(name: str) -> bool:
    """Return whether a name is that of a `ToolCallRecord` marker, even in a form that only a later release knows."""
    return name.startswith("osprotocol call")


def parse_marker(name: str) -> Marker | None:
    """Return the marker with this stored name; None for a user's patch or a marker that this release does not know."""
    if not is_marker(name):
        return None
    match name.removeprefix(_PREFIX).split(" "):
        case ["checkpoints", *words]:
            return SavesCheckpoints(" ".join(words))
        case ["declined", patch]:
            return DeclinedPatch(patch)
        case ["returns", approval]:
            return UnreadDenial(approval)
        case ["old", patch]:
            return OldCode(patch)
        case ["job", *words] if identical_calls := parse_details(" ".join(words)).identical_calls:
            return HostedJob(identical_calls[0])
        case ["swap", number, other] if number.isdecimal():
            return PositionSwap(int(number), other)
        case ["agents", digest]:
            return AdapterPath(digest)
        case ["verdict", digest, number] if number.isdecimal():
            return ToolVerdict(digest, int(number))
        case ["call", digest]:
            return ToolCallRecord(digest)
        case ["call", digest, number] if number.isdecimal():
            return ToolCallRecord(digest, int(number))
        case ["discarded", branch] if branch.isdecimal():
            return DiscardedSaga(int(branch))
        case ["offered", branch] if branch.isdecimal():
            return OfferedSaga(int(branch))
        case ["repeats", earlier]:
            return RepeatedCall(earlier)
        case _:
            return _MARKER_BY_NAME.get(name)
