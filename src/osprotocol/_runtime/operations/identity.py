"""Whether a call of a step is one that an earlier attempt made, so that a retry may reuse its result.

A record's digest ends with digests of what the arguments' JSON leaves out. Each stands for what a difference in it
proves, so that three answers are possible: the same call, another call, and doubt.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextvars import copy_context
from enum import IntEnum
from hashlib import sha256
from typing import TYPE_CHECKING, Any, NamedTuple

from osprotocol._runtime.arguments import MARK, WHOLE, Arguments
from osprotocol._runtime.core.awaitables import hosting
from osprotocol._runtime.operations.surroundings import Surroundings
from osprotocol._runtime.scope import Scope
from osprotocol._values.kinds import kind_of

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.replay import Recorded
    from osprotocol.workflow import StepDefinition

_CHARACTERS = 12
_OPAQUE, _UNKNOWN, _CUT, _ITERATORS = "o", "u", "x", "i"


class Likeness(IntEnum):
    """How a call compares with a recorded one."""

    OTHER = 0
    """Certainly another call."""
    CHANGED = 1
    """Something differs that may also differ for the same call."""
    ALIKE = 2
    """Nothing visibly differs, but not everything is visible."""
    SAME = 3


class _Digests(NamedTuple):
    """See `Surroundings`. `kinds` includes the types of the data in the arguments, and `text` their keys."""

    kinds: str = ""
    state: str = ""
    text: str = ""
    names: str = ""
    held: str = ""
    attributes: str = ""
    flags: str = ""
    private: str = ""


def _digest(facts: list[Any], lines: Sequence[str] = ()) -> str:
    """Of facts, and of the `repr` of further ones."""
    if not (facts or lines):
        return ""
    text = "\n".join(sorted([*map(repr, facts), *lines]))
    return sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:_CHARACTERS]


class Identity:
    """What tells a call of a step from others with the same name.

    Args:
        scope: of the workflow.
        code: the digest of the workflow's source; None if it has a version instead, which may not have changed with it.
        origin: see `StepDefinition.origin`.
        arguments: of the call.
        seen: everything else that it gets.

    Attributes:
        digest: for the call's records: that of its arguments, of their parts, and of the rest.
    """

    __slots__ = ("_code", "_digests", "_has_surroundings", "_scope", "arguments", "digest", "seen")

    def __init__(self, scope: Scope, code: str | None, origin: str, arguments: Arguments, seen: Surroundings) -> None:
        content = arguments.content
        self.arguments, self._code, self._scope, self.seen = arguments, code, scope, seen
        flags = _OPAQUE * seen.is_opaque + _UNKNOWN * seen.is_unknown + _CUT * seen.is_cut
        flags += _ITERATORS * bool(seen.iterators)
        self._has_surroundings = bool(flags or seen.text or seen.names or seen.held or seen.attributes or seen.kinds)
        name, _, module = origin.partition("/")
        self._digests = _Digests(
            name + _digest(seen.kinds, content.type_lines if content else ()),
            module + _digest(seen.state),
            _digest(seen.text, content.key_lines if content else ()),
            _digest(seen.names),
            _digest(seen.held),
            _digest(seen.attributes),
            flags,
            _digest(seen.private),
        )
        self.digest = f"{arguments.digest}{arguments.parts()}{MARK}{'/'.join(self._digests).rstrip('/')}"

    @property
    def is_visible(self) -> bool:
        """Whether everything about the call can be compared."""
        return not self._digests.flags.rstrip(_ITERATORS)

    @property
    def has_objects(self) -> bool:
        """Whether it involves objects that are known by their attributes, which a twin may have too."""
        return bool(self._digests.attributes)

    @property
    def stable(self) -> str:
        """What tells it from other calls with the same data, and is the same whenever a run comes to it."""
        own = self._digests
        return "" if _CUT in own.flags or self._is_shared else own.held + own.attributes

    @property
    def _is_shared(self) -> bool:
        return any(map(self.is_shared, self.seen.mutable))

    def is_shared(self, part: Any) -> bool:
        """Whether something that the call gets exists outside the run."""
        return kind_of(part) != "atom" and self._scope.reaches(part)

    def likeness(self, record: Recorded, *, in_place: bool) -> Likeness:
        """Compare it with a record, which was made `in_place` or at another position."""
        arguments, own, recorded = self.arguments, self._digests, record.digest or ""
        if arguments.differing(recorded) is not None:
            return Likeness.OTHER
        if MARK not in recorded:
            return self._likeness_to_old(recorded, in_place)
        known = _Digests(*recorded.partition(MARK)[2].split("/")[: len(own)])
        if known.text != own.text:
            return Likeness.OTHER
        flags = (known.flags + own.flags).replace(_ITERATORS, "")
        if _CUT in flags:
            return Likeness.ALIKE if known == own else Likeness.CHANGED
        if known.names != own.names:
            return Likeness.CHANGED
        if known.kinds != own.kinds:  # or a deploy has renamed something
            is_same_code = self._code is not None and record.code == self._code
            return Likeness.OTHER if is_same_code and not self._is_shared else Likeness.CHANGED
        if known.held != own.held:
            return Likeness.CHANGED if self._is_shared else Likeness.OTHER
        if known.attributes != own.attributes:
            return Likeness.CHANGED if in_place or self._is_shared else Likeness.OTHER
        if known.state != own.state or (
            known.private != own.private and not all(map(self.is_shared, self.seen.hiding))
        ):
            return Likeness.CHANGED
        is_certain = in_place or (not flags and recorded[:WHOLE] == arguments.digest)
        return Likeness.SAME if is_certain and _UNKNOWN not in flags else Likeness.ALIKE

    def _likeness_to_old(self, recorded: str, in_place: bool) -> Likeness:
        """A release that recorded the JSON of the arguments, and nothing else."""
        arguments = self.arguments
        is_unseen = arguments.has_iterator or arguments.has_data_without_json
        if in_place:
            return Likeness.ALIKE if is_unseen else Likeness.SAME
        is_certain = recorded[:WHOLE] in arguments.old_digests and not (self._has_surroundings or is_unseen)
        return Likeness.SAME if is_certain else Likeness.ALIKE


def identify(attempt: Attempt, definition: StepDefinition, arguments: Arguments) -> Identity:
    """Look at the function and the live arguments of a call that an attempt makes."""
    replay, workflow = attempt.replay, attempt.workflow
    scope = replay.scope or Scope(workflow.function)
    if attempt.out.seen or replay.recorded or replay.offers:  # a run of one step has no use for it later
        replay.scope = scope
    seen = Surroundings(scope)
    seen.add(None if definition.origin else definition.function, arguments.content)
    seen.add_variables(own_variables(attempt), attempt.id)
    return Identity(scope, None if workflow.version else workflow.code, definition.origin, arguments, seen)


def own_variables(attempt: Attempt) -> list[tuple[str, Any]]:
    """The context variables that the workflow's code has set. Those of a framework in `ctx.host` are its own affair."""
    found, first = [], attempt.worker.variables
    for variable, value in copy_context().items() if hosting.get() is None else ():
        if variable.name[:11] != "osprotocol_" and first.get(variable, first) is not value:
            found.append((variable.name, value))
    return found


def had_iterators(recorded: Recorded) -> bool:
    """Whether the call of a record got an iterator, also by way of an object or a closure."""
    return _ITERATORS in (recorded.digest or "").partition(MARK)[2]
