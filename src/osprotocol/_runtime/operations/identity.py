"""Decides whether an earlier attempt made the same call of a step, so that a retry may reuse its result.

A record's digest ends with digests of what the arguments' JSON omits. They are grouped by what a difference proves,
so that three answers are possible: the same call, a different call, and uncertain.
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

_DIGEST_CHARACTERS = 12
_OPAQUE, _UNKNOWN, _CUT, _ITERATORS = "o", "u", "x", "i"


class Likeness(IntEnum):
    """How a call compares with a recorded one."""

    OTHER = 0
    """Certainly a different call."""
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
    """Return an order-independent digest of facts. `lines` are further facts, already converted with `repr`."""
    if not (facts or lines):
        return ""
    text = "\n".join(sorted([*map(repr, facts), *lines]))
    return sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:_DIGEST_CHARACTERS]


class Identity:
    """What distinguishes a call of a step from others with the same name.

    Args:
        scope: of the workflow.
        code: the digest of the workflow's source; None if it has a version instead, which may outlive a code change.
        origin: see `StepDefinition.origin`.
        arguments: of the call.
        surroundings: everything else that the step receives.

    Attributes:
        digest: for the call's records: that of its arguments, of their parts, and of the rest.
    """

    __slots__ = ("_code", "_digests", "_has_surroundings", "_scope", "arguments", "digest", "surroundings")

    def __init__(
        self, scope: Scope, code: str | None, origin: str, arguments: Arguments, surroundings: Surroundings
    ) -> None:
        content = arguments.content
        self.arguments, self._code, self._scope, self.surroundings = arguments, code, scope, surroundings
        flags = _OPAQUE * surroundings.is_opaque + _UNKNOWN * surroundings.is_unknown + _CUT * surroundings.is_cut
        flags += _ITERATORS * bool(surroundings.iterators)
        self._has_surroundings = bool(
            flags
            or surroundings.text
            or surroundings.names
            or surroundings.held
            or surroundings.attributes
            or surroundings.kinds
        )
        name, _, module = origin.partition("/")
        self._digests = _Digests(
            name + _digest(surroundings.kinds, content.type_lines if content else ()),
            module + _digest(surroundings.state),
            _digest(surroundings.text, content.key_lines if content else ()),
            _digest(surroundings.names),
            _digest(surroundings.held),
            _digest(surroundings.attributes),
            flags,
            _digest(surroundings.private),
        )
        self.digest = f"{arguments.digest}{arguments.parts()}{MARK}{'/'.join(self._digests).rstrip('/')}"

    @property
    def is_visible(self) -> bool:
        """Whether everything about the call can be compared."""
        return not self._digests.flags.rstrip(_ITERATORS)

    @property
    def has_objects(self) -> bool:
        """Whether it involves objects identified only by their attributes, which another object may have too."""
        return bool(self._digests.attributes)

    @property
    def stable(self) -> str:
        """The digests that distinguish it from calls with the same data, and are the same in every pass."""
        own = self._digests
        return "" if _CUT in own.flags or self._is_shared else own.held + own.attributes

    @property
    def _is_shared(self) -> bool:
        return any(map(self.is_shared, self.surroundings.mutable))

    def is_shared(self, part: Any) -> bool:
        """Return whether an object that the call receives exists outside the run."""
        return kind_of(part) != "atom" and self._scope.reaches(part)

    def likeness(self, record: Recorded, *, in_place: bool) -> Likeness:
        """Compare the call with a record, which was made at the same position (`in_place`) or at another."""
        arguments, own, recorded = self.arguments, self._digests, record.digest or ""
        if arguments.differing(recorded) is not None:
            return Likeness.OTHER
        if MARK not in recorded:
            return self._likeness_to_old(recorded, in_place)
        stored = _Digests(*recorded.partition(MARK)[2].split("/")[: len(own)])
        if stored.text != own.text:
            return Likeness.OTHER
        flags = (stored.flags + own.flags).replace(_ITERATORS, "")
        if _CUT in flags:
            return Likeness.ALIKE if stored == own else Likeness.CHANGED
        if stored.names != own.names:
            return Likeness.CHANGED
        if stored.kinds != own.kinds:  # a deploy may also have renamed something
            is_same_code = self._code is not None and record.code == self._code
            return Likeness.OTHER if is_same_code and not self._is_shared else Likeness.CHANGED
        if stored.held != own.held:
            return Likeness.CHANGED if self._is_shared else Likeness.OTHER
        if stored.attributes != own.attributes:
            return Likeness.CHANGED if in_place or self._is_shared else Likeness.OTHER
        if stored.state != own.state or (
            stored.private != own.private and not all(map(self.is_shared, self.surroundings.hiding))
        ):
            return Likeness.CHANGED
        is_certain = in_place or (not flags and recorded[:WHOLE] == arguments.digest)
        return Likeness.SAME if is_certain and _UNKNOWN not in flags else Likeness.ALIKE

    def _likeness_to_old(self, recorded: str, in_place: bool) -> Likeness:
        """Compare the call with a record of a release that digested only the JSON of the arguments."""
        arguments = self.arguments
        is_unseen = arguments.has_iterator or arguments.has_data_without_json
        if in_place:
            return Likeness.ALIKE if is_unseen else Likeness.SAME
        is_certain = recorded[:WHOLE] in arguments.old_digests and not (self._has_surroundings or is_unseen)
        return Likeness.SAME if is_certain else Likeness.ALIKE


def identify(attempt: Attempt, definition: StepDefinition, arguments: Arguments) -> Identity:
    """Return the identity of a call, from its function and its live arguments."""
    replay, workflow = attempt.replay, attempt.workflow
    scope = replay.scope or Scope(workflow.function)
    if attempt.out.seen or replay.recorded or replay.reusable:  # a run with one step does not need it again
        replay.scope = scope
    surroundings = Surroundings(scope)
    surroundings.add(None if definition.origin else definition.function, arguments.content)
    surroundings.add_variables(own_variables(attempt), attempt.id)
    return Identity(scope, None if workflow.version else workflow.code, definition.origin, arguments, surroundings)


def own_variables(attempt: Attempt) -> list[tuple[str, Any]]:
    """Return the context variables that the workflow's code has set. Those of a framework in `ctx.host` are ignored."""
    found, initial = [], attempt.worker.variables
    for variable, value in copy_context().items() if hosting.get() is None else ():
        if variable.name[:11] != "osprotocol_" and initial.get(variable, initial) is not value:
            found.append((variable.name, value))
    return found


def had_iterators(recorded: Recorded) -> bool:
    """Return whether the recorded call received an iterator, directly or through an object or a closure."""
    return _ITERATORS in (recorded.digest or "").partition(MARK)[2]
