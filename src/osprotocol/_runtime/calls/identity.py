"""Decides whether an earlier attempt made the same call of a step, so that a retry may reuse its result.

A record's fingerprint has digests of what the arguments' JSON omits. They are grouped by what a difference proves,
so that three answers are possible: the same call, a different call, and uncertain.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum
from functools import cached_property
from hashlib import sha256
from operator import eq, or_
from typing import Any
from zlib import crc32

from osprotocol._definition.callables import origin_of
from osprotocol._introspection.lambdas import lambdas_in
from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.calls.captured_state import CapturedState, bytecode_words
from osprotocol._runtime.calls.scope import Scope
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import Fingerprint, IdentityDigests, IdentityFlags, format_fingerprint
from osprotocol._values.inspection.kinds import kind_of
from osprotocol.workflow import StepDefinition

_DIGEST_CHARACTERS = 12
_LAYOUTS = 16
"""In how many ways at most a call's packages are assumed to have moved."""


class MatchResult(IntEnum):
    """How a call compares with a recorded one."""

    OTHER = 0
    """Certainly a different call."""
    CHANGED = 1
    """Something differs that may also differ for the same call."""
    ALIKE = 2
    """Nothing visibly differs, but not everything is visible."""
    SAME = 3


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
        definition: of the step.
        arguments: of the call.
        variables: the context variables that the workflow has set, and the id of its run.
        moved: see `CapturedState`.
        is_portable: likewise.

    Attributes:
        fingerprint: for the call's records.
        digest: its text.
        captured_state: everything that the step receives besides the data in its arguments.
        has_legacy_digest: release 0.2.0 gave the call another digest.
    """

    def __init__(
        self,
        scope: Scope,
        code: str | None,
        definition: StepDefinition,
        arguments: Arguments,
        variables: tuple[list[tuple[str, Any]], str],
        moved: frozenset[str] = frozenset(),
        *,
        is_portable: bool = True,
    ) -> None:
        content, origin = arguments.content, definition.origin
        self.arguments, self._code, self.scope = arguments, code, scope
        self._definition, self._variables, self._parts_read = definition, variables, scope.parts_read
        self.captured_state = captured_state = CapturedState(scope, moved, is_portable=is_portable)
        captured_state.add(None if origin else definition.function, content)
        captured_state.add_variables(*variables)
        self.has_legacy_digest = bool(captured_state.legacy_groups) or arguments.has_legacy_digest
        may_be_old = self.has_legacy_digest or (content is not None and content.has_array)
        flags = IdentityFlags(
            is_opaque=captured_state.is_opaque,
            is_unknown=captured_state.is_unknown,
            is_cut=captured_state.is_cut,
            has_iterators=bool(captured_state.iterators),
            is_portable=may_be_old and is_portable and not captured_state.has_bytecode,
        )
        self._name_digest, package_digest = origin or ("", "")
        self._digests = IdentityDigests(
            self._name_digest + _digest(captured_state.kinds, content.type_lines if content else ()),
            package_digest + _digest(captured_state.state),
            _digest(captured_state.text, content.key_lines if content else ()),
            _digest(captured_state.names),
            _digest(captured_state.held),
            _digest(captured_state.attributes),
            flags,
            _digest(captured_state.private),
        )
        self.fingerprint = Fingerprint(arguments.digest, arguments.parts(), self._digests)
        self.digest = format_fingerprint(self.fingerprint)

    @property
    def is_visible(self) -> bool:
        """Whether everything about the call can be compared."""
        flags = self._digests.flags
        return not (flags.is_opaque or flags.is_unknown or flags.is_cut)

    @property
    def _has_captured_state(self) -> bool:
        found = self.captured_state
        facts = found.iterators, found.text, found.names, found.held, found.attributes, found.kinds
        return any(facts) or not self.is_visible

    @property
    def has_objects(self) -> bool:
        """Whether it involves objects identified only by their attributes, which another object may have too."""
        return bool(self._digests.attributes)

    @property
    def stable(self) -> str:
        """The digests that distinguish it from calls with the same data, and are the same in every pass."""
        own = self._digests
        return "" if own.flags.is_cut or self._is_shared else own.held + own.attributes

    @property
    def _is_shared(self) -> bool:
        return any(map(self.is_shared, self.captured_state.mutable))

    def is_shared(self, part: Any) -> bool:
        """Return whether an object that the call receives exists outside the run."""
        return kind_of(part) != "atom" and self.scope.reaches(part)

    @cached_property
    def variants(self) -> list[Identity]:
        """The call as release 0.2.0 identified it, and as it looks where its packages are installed otherwise."""
        found, layouts = [], [frozenset[str]()]
        for moved in layouts:
            variant = self._variant(moved, is_portable=True) if moved else self
            found += [variant] if moved else []
            found += [self._variant(moved, is_portable=False)] if variant.has_legacy_digest else []
            further = [moved | {package} for package in sorted(variant.captured_state.packages)]
            layouts += [one for one in further if one not in layouts][: _LAYOUTS - len(layouts)]
        return found

    def _variant(self, moved: frozenset[str], *, is_portable: bool) -> Identity:
        scope, arguments = self.scope, self.arguments if is_portable else self.arguments.released
        parts_read, scope.parts_read = scope.parts_read, self._parts_read  # it has the same limit, and uses none of it
        found = Identity(
            scope, self._code, self._definition, arguments, self._variables, moved, is_portable=is_portable
        )
        scope.parts_read = parts_read
        return found

    def match_result(self, record: Recorded, *, in_place: bool) -> MatchResult:
        """Compare the call with a record, which was made at the same position (`in_place`) or at another."""
        recorded = record.fingerprint
        stored = recorded.identity
        if self.arguments.differing(recorded) is not None:
            is_portable = stored is not None and stored.flags.is_portable
            is_in_doubt = not is_portable and self.arguments.may_have_had(recorded)
            return MatchResult.CHANGED if is_in_doubt else MatchResult.OTHER
        if stored is None:
            return self._match_result_for_old(recorded, in_place)
        if not self._has_code_of(record):
            stored = self._after_rename(stored)
        closest = self._closest_variant(recorded.arguments, stored)
        own = closest._digests
        excused = stored._replace(**{name: getattr(own, name) for name in self._unproven(closest, stored, record)})
        has_visible_variant = any(variant.is_visible for variant in (self, *self.variants))
        is_seen = has_visible_variant and not closest.captured_state.is_private_cut and stored == own
        match_result = closest._compare(record, excused, in_place, is_seen)
        return match_result if excused == stored else min(match_result, MatchResult.CHANGED)

    def _closest_variant(self, arguments: str, stored: IdentityDigests) -> Identity:
        """Return the form of the call that has most digests in common with a record."""
        variants = [self, *self.variants]
        with_same_arguments = [variant for variant in variants if variant.arguments.digest == arguments]
        return max(with_same_arguments or variants, key=lambda variant: sum(map(eq, variant._digests, stored)))

    def _after_rename(self, stored: IdentityDigests) -> IdentityDigests:
        """Return digests with today's name of the function, if it had the name that its step has kept."""
        definition = self._definition
        former = f"{origin_of(definition.function)[0].rpartition('.')[0]}.{definition.options.name}"
        old, new = f"{crc32(former.encode()):08x}", self._name_digest
        return stored._replace(kinds=new + stored.kinds[len(old) :]) if new and stored.kinds.startswith(old) else stored

    def _unproven(self, closest: Identity, stored: IdentityDigests, record: Recorded) -> set[str]:
        """Return the digests that may differ only because Python or a library has another version."""
        own, found = closest._digests, set(closest.captured_state.foreign)
        if not (stored.flags.is_portable and own.flags.is_portable):
            found |= self.captured_state.legacy_groups | closest.captured_state.legacy_groups
            found -= {"text"} if stored.text in self._texts_of_lambdas else set()
        name = self._name_digest
        has_moved = not stored.kinds.startswith(name) and self.scope.is_library(self._definition.function.__module__)
        if has_moved or self.arguments.has_legacy_digest:
            found.add("kinds")
        return found if self._has_code_of(record) else found - {"kinds"}  # then they prove nothing anyway

    @cached_property
    def _texts_of_lambdas(self) -> set[str]:
        """For a lambda, the `text` that release 0.2.0 gives to each lambda of its file on this Python."""
        code, content = self.captured_state.lambda_code, self.arguments.content
        lambdas = () if code is None else lambdas_in(code.co_filename)
        return {_digest([(None, bytecode_words(one))], content.key_lines if content else ()) for one in lambdas}

    def _has_code_of(self, record: Recorded) -> bool:
        return self._code is not None and record.code == self._code

    def _compare(self, record: Recorded, stored: IdentityDigests, in_place: bool, is_seen: bool) -> MatchResult:
        """Compare digests. `is_seen`: they cover all of its objects, even those of installed packages."""
        own = self._digests
        if stored.text != own.text:
            return MatchResult.OTHER
        either = IdentityFlags._make(map(or_, stored.flags, own.flags))
        if either.is_cut:
            return MatchResult.ALIKE if stored == own else MatchResult.CHANGED
        by_difference = self._judge_difference(record, stored, in_place)
        if by_difference is not None:
            return by_difference
        if either.is_unknown:
            return MatchResult.ALIKE
        if in_place:
            return MatchResult.SAME
        # At another position, only the digests speak for it, so they must cover everything.
        has_hidden_part = either.is_opaque and not is_seen
        return MatchResult.SAME if not has_hidden_part and self._has_arguments_of(record) else MatchResult.ALIKE

    def _has_arguments_of(self, record: Recorded) -> bool:
        """Return whether the digests of all arguments are equal, or a deploy that changed fields explains why not."""
        if record.fingerprint.arguments == self.fingerprint.arguments:
            return True
        has_other_fields = len(record.fingerprint.parts) != len(self.fingerprint.parts)
        return has_other_fields and not self._has_code_of(record)

    def _judge_difference(self, record: Recorded, stored: IdentityDigests, in_place: bool) -> MatchResult | None:
        """Return what the first digest that differs proves; None if none differs."""
        own = self._digests
        if stored.names != own.names:
            return MatchResult.CHANGED
        if stored.kinds != own.kinds:  # a deploy may also have renamed something
            return MatchResult.OTHER if self._has_code_of(record) and not self._is_shared else MatchResult.CHANGED
        if stored.held != own.held:
            return MatchResult.CHANGED if self._is_shared else MatchResult.OTHER
        if stored.attributes != own.attributes:
            return MatchResult.CHANGED if in_place or self._is_shared else MatchResult.OTHER
        if stored.state != own.state:
            return MatchResult.CHANGED
        if stored.private != own.private and not all(map(self.is_shared, self.captured_state.hiding)):
            return MatchResult.CHANGED
        return None

    def _match_result_for_old(self, recorded: Fingerprint, in_place: bool) -> MatchResult:
        """Compare the call with a record of a release that digested only the JSON of the arguments."""
        arguments = self.arguments
        is_unseen = arguments.has_iterator or arguments.has_data_without_json
        if in_place:
            return MatchResult.ALIKE if is_unseen else MatchResult.SAME
        is_certain = recorded.arguments in arguments.old_digests and not (self._has_captured_state or is_unseen)
        return MatchResult.SAME if is_certain else MatchResult.ALIKE


def had_iterators(recorded: Recorded) -> bool:
    """Return whether the recorded call received an iterator, directly or through an object or a closure."""
    identity = recorded.fingerprint.identity
    return identity is not None and identity.flags.has_iterators
