"""The positions of the operations in a `ctx.host`: a digest of the call and of a label among equal calls."""

from __future__ import annotations

import asyncio
import contextvars
import hashlib
from collections.abc import Callable, Coroutine
from functools import partial
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle.positions import HOSTED, host_of
from osprotocol._runtime.arguments import Arguments
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.core.lineage import Lineage, lineage
from osprotocol._runtime.core.mismatch import Difference
from osprotocol._runtime.core.twins import MixedUpError, Twins
from osprotocol._runtime.marks import Mark, Subject, short_digest, subject_of
from osprotocol._runtime.scope import Scope
from osprotocol.workflow import Workflow, step_definition

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt

_NUMBER_BYTES = 5
_TELLING = {
    "ctx.wait_for_approval": (0, 2),
    "ctx.wait_for_input": (0,),
    "ctx.wait_for_message": (0, 2),
    "ctx.host": (1,),
}
"""Which arguments tell an operation from others; for those that are not here, all of them."""
_TRACELESS = frozenset(("ctx.log", "ctx.report_progress"))

subject_of_next: contextvars.ContextVar[Subject | None] = contextvars.ContextVar("osprotocol_subject", default=None)
"""What the operation that is awaited here is about."""


class Numbering:
    """For the `ctx.host` at a position.

    Attributes:
        root: the task that runs its code.
    """

    def __init__(self, attempt: Attempt, position: str) -> None:
        self._attempt, self._position = attempt, position
        self._twins: dict[str, Twins] = {}
        self.root = Lineage((attempt.replay.scope or Scope(attempt.workflow.function)).is_library, set())

    @property
    def asking(self) -> Lineage:
        """The task that runs here."""
        return lineage.get() or self.root

    def prefix_of(self, name: str, arguments: Any) -> tuple[str, Callable[[], str] | None]:
        """Where an operation stands, and its mark. Hosted code without a key is about the data in its arguments."""
        subject = subject_of_next.get()
        if subject is None and name == "ctx.host" and arguments[1] is None:
            subject = subject_of(self.root.arguments_of(arguments[0]))
        return self._prefix(name, arguments, subject or Subject())

    def prefix_of_value(self, name: str, arguments: Any) -> str:
        """Where an operation stands that gives its result at once. The next step of its task carries its mark."""
        prefix, mark = self._prefix(name, arguments, Subject())
        if mark and name not in _TRACELESS:
            self.asking.unstored.append(mark)
        return prefix

    def label(self, kind: str, subject: Subject, proposed: str) -> str:
        """The label that something had in earlier passes, such as the id of an agent's run; else `proposed`."""
        label, mark = self._claim(f"label {kind}", subject, proposed)
        if mark:
            self.asking.unstored.append(mark)
        return label

    def knows(self, name: str, arguments: Any, content: Any = None) -> bool:
        """Whether the journal has something of the operation that this task would get if it asked now."""
        asking, replay = self.asking, self._attempt.replay
        if not (replay.recorded or replay.offers or replay.undone):
            return False
        told, subject = Arguments(_telling(name, arguments), {}), subject_of(content)
        for asked in {f"{name} {digest}" for digest in (told.digest, told.old_digests[0])}:
            label = self._twins_of(asked).peek(asking, asking.asked.get(asked, 0) + 1, subject)
            prefix = self._numbered(asked, label)
            if replay.knows_branch(prefix) and not replay.undone.at(f"{prefix}1"):
                return True
        return False

    @property
    def is_replaying(self) -> bool:
        """Whether the journal has outcomes that were not handed out, or something here that was not asked for again."""
        replay = self._attempt.replay
        return not replay.is_over or any(position.startswith(f"{self._position}.") for position in replay.unfinished)

    @property
    def has_old_steps(self) -> bool:
        """Whether a release up to 62416b8 has recorded steps of this code, or of the hosted code around it.

        Also if that code has ended without any step: calls that are steps today were none then.
        """
        outermost, replay = host_of(self._position) or self._position, self._attempt.replay
        branch, dot, number = outermost.rpartition(".")
        is_old = replay.old_hosts.get(outermost)
        return replay.has_passed(f"{branch}{dot}{int(number) + 1}") if is_old is None else is_old

    def _prefix(self, name: str, arguments: Any, subject: Subject) -> tuple[str, Callable[[], str] | None]:
        told, replay = Arguments(_telling(name, arguments), {}), self._attempt.replay
        asked = f"{name} {told.digest}"
        label, mark = self._claim(asked, subject)
        prefix = self._numbered(asked, label)
        is_settled = not (replay.recorded or replay.offers or replay.undone) or replay.knows_branch(prefix)
        if not is_settled and told.old_digests[0] != told.digest:  # 62416b8 may have given it another number
            asked = f"{name} {told.old_digests[0]}"
            old = self._numbered(asked, self._claim(asked, Subject())[0])
            return (old, None) if replay.knows_branch(old) else (prefix, mark)
        return prefix, mark

    def _claim(self, asked: str, subject: Subject, proposed: str | None = None) -> tuple[str, Callable[[], str] | None]:
        asking = self.asking
        asking.asked[asked] = turn = asking.asked.get(asked, 0) + 1
        try:
            label = self._twins_of(asked).claim(asking, turn, subject, proposed)
        except MixedUpError:
            text = (
                "Tasks in ctx.host ask for equal operations in another order than before, and cannot be told apart; "
                "run each in a ctx.host(..., key=...) of its own"
            )
            self._attempt.differs(Difference(self._position, "equal operations", "them in another order", text, {}))
            raise asyncio.CancelledError("the run no longer runs here") from None
        if self._attempt.replay.offers and self._twins_of(asked).has_replaced(asking, turn, subject, label):
            self._attempt.replay.diverged.add(host_of(self._position) or self._position)
        if not (subject.exact or self.root.born):
            return label, None  # nothing runs beside it
        mark = Mark(
            self._kind_of(asked),
            label,
            asking.task,
            asking.kin,
            asking.birth,
            str(turn),
            subject.exact,
            subject.timeless,
        )
        return label, partial(self._twins_of(asked).text_of, mark)

    def _twins_of(self, asked: str) -> Twins:
        twins, replay = self._twins.get(asked), self._attempt.replay
        if twins is None:
            marks = replay.marks.get(self._kind_of(asked), {}) if replay.marks else {}
            twins = self._twins[asked] = Twins(marks.values(), replay.keeps)
        return twins

    def _kind_of(self, asked: str) -> str:
        return short_digest(f"{self._position} {asked}".encode())

    def _numbered(self, asked: str, label: str) -> str:
        digest = hashlib.sha256(f"{asked} {label}".encode()).digest()
        return f"{self._position}.{HOSTED + int.from_bytes(digest[:_NUMBER_BYTES])}."


def _telling(name: str, arguments: Any) -> tuple[Any, ...]:
    """What tells an operation from others."""
    return tuple(map(_told, [arguments[at] for at in _TELLING[name]] if name in _TELLING else arguments))


def _told(value: Any) -> Any:
    """What of an argument tells a call from others, whichever code passes it."""
    if isinstance(value, partial):
        return [_told(value.func), value.args, value.keywords]
    if isinstance(value, Workflow):
        return value.name
    if isinstance(value, ContextOperation):
        name, arguments = value.asked
        return [name, *_telling(name, arguments)]
    if isinstance(value, Coroutine):
        return getattr(value, "__qualname__", type(value).__name__)
    if callable(value) and not isinstance(value, type):
        return step_definition(value).options.name
    return value
