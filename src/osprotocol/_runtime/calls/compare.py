"""Compares a call with the records: the one at its position, and those of earlier attempts. It has no effects.

Changed code may replace a step that has only failed, and ask an open question in other words.

A retry executes again what failed. What the code did after it saw the failure may differ now, so those records lose
their positions. But if the code repeats such a call, its effect has already happened, and it is not executed again.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from itertools import chain, filterfalse, islice

from osprotocol._lifecycle.positions import group_of, host_of, is_beside, parts
from osprotocol._runtime.calls.by_name import with_equal_scalars
from osprotocol._runtime.calls.describe import Caller, DescribedStep, OperationCall
from osprotocol._runtime.calls.edits import Edit, accepted_edits, edit_of
from osprotocol._runtime.calls.identity import Likeness
from osprotocol._runtime.calls.mismatch import (
    INPUT,
    NEW_ID,
    Conflict,
    Difference,
    Match,
    advice_for,
    after_crash,
    difference_of,
    is_still_called,
    misfit,
    uncertain_call_request,
)
from osprotocol._runtime.calls.run_inputs import is_same_input
from osprotocol._runtime.records import Recorded, ReusableRecords
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.stored.fingerprints import parse_fingerprint
from osprotocol._values.json import digest as digest_of
from osprotocol.errors import InvalidValueError

__all__ = [
    "INPUT", "NEW_ID", "Conflict", "Difference", "Likeness", "Match", "Matcher", "accepted_edits", "advice_for",
    "after_crash", "difference_of", "is_edit_of", "is_same_input", "misfit", "uncertain_call_request",
]  # fmt: skip

_SHIFTED = "its arguments may differ only because ctx.uuid(), ctx.random() or ctx.now() give other values in this retry"
_ID_START, _ID_END = 8, 6
_MOST_INPUTS = 20
"""How many stored inputs at other positions a call is compared with. Calls come in the order of their records."""


class Matcher:
    """Gives the records to the calls of one pass. `accounting.py` finds those that no call claims.

    Attributes:
        new_calls: by position, the calls without a record that wait until all records are claimed.
        replaced: positions at which changed code replaced an operation that had started.
        diverged: the `ctx.host` positions whose code has departed from the attempt whose records it may reuse.
        lent: the records that stand for a changed call, until the code makes the call that they are of.
        loose: how many calls have kept their records despite an ignored argument or another duration.
        recalled: the positions of the lent records whose own call came later, and of those calls.
    """

    def __init__(self, caller: Caller) -> None:
        self._caller, self._history = caller, caller.history
        self.new_calls: dict[str, OperationCall] = {}
        self.replaced: set[str] = set()
        self.diverged: set[str] = set()
        self.lent: dict[Hashable, Recorded] = {}
        self._ever_lent: dict[Hashable, Recorded] = {}
        self.loose = 0
        self.recalled: set[str] = set()

    def compare(self, position: str, call: OperationCall) -> Recorded | Conflict | None:
        """Claim the record at a position. Return it if it matches the call, and None if the call is new there."""
        caller, history = self._caller, self._history
        recorded, own = history.recorded.get(position), None
        if self.lent and (own := self._lent_as(call)) is not None:
            if recorded is not None and recorded.name == call.name and call.differing(recorded) is None:
                del self.lent[own]
            else:
                self.recalled |= {self.lent[own].position, position}
        if recorded is None:
            if not caller.cursor.is_caught_up:
                self.new_calls[position] = call
            return None
        caller.cursor.claim(position)
        if recorded.borrowed is not None:
            self.lend(recorded.borrowed)
        if recorded.name == "attention" and recorded.is_attention:
            return None
        parts, is_named = None, recorded.kind == call.kind and (recorded.name == call.name or call.had_name(recorded))
        if is_named and (parts := call.differing(recorded)) is None:
            if caller.draws is not None:
                caller.draws.confirm(position, recorded)
            self.loose += call.kind == "sleep" and call.digest != recorded.digest and not caller.has_written(recorded)
            return recorded
        is_edited = not caller.has_written(recorded)
        if parts is not None and recorded.is_interrupted and not is_edited:
            return recorded
        if parts is not None and own is None and call.ignores_changes(recorded):
            if not self._was_made_before_retry(call):
                self.loose += is_edited
                return self.lend(recorded)
            self.recalled.add(position)
        is_accepted = recorded.kind == call.kind and call.is_accepted(recorded)
        if is_accepted and not (position in history.accepts.unused and is_still_called(recorded, call, caller)):
            return self.lend(recorded)
        if recorded.is_interrupted:
            return Conflict(recorded, parts, bool(recorded.digest) and self._may_displace(recorded, call, is_edited))
        may_replace = recorded.is_tentative and call.may_replace(recorded) and recorded.code != caller.workflow.code
        return Conflict(recorded, parts, may_replace)

    def _may_displace(self, interrupted: Recorded, call: OperationCall, is_edited: bool) -> bool:
        """Return whether a call may take the position of an interrupted step, whose key then follows its own call."""
        history = self._history
        if interrupted.name == call.name:
            return interrupted.code is None  # in a retry, which asks before it executes the call
        if not is_edited or history.undone.interrupted(call.name, interrupted.position):
            return True
        has_key_elsewhere = any(
            one.name == call.name and one.is_interrupted for one in self._caller.cursor.unclaimed.values()
        )
        return not has_key_elsewhere and self._caller.may_call(interrupted, call)

    def _was_made_before_retry(self, call: OperationCall) -> bool:
        pools, whole = (self._history.undone, self._history.reusable), next(call.spelled_digests())
        return any(any(one.with_arguments(call.name, whole, call.kind)) for one in pools)

    def _lent_as(self, call: OperationCall) -> Hashable | None:
        keys = ((call.kind, call.name, whole) for whole in call.spelled_digests()) if self.lent else ()
        return next(filter(self.lent.__contains__, keys), None)

    def lend(self, recorded: Recorded) -> Recorded:
        """Let a record stand for a changed call, and return it."""
        if recorded.kind in ("step", "child") and _may_have_effect(recorded):
            self.lent[_call_of(recorded)] = self._ever_lent[_call_of(recorded)] = recorded
        return recorded

    def take_lent(self, call: OperationCall) -> Match | None:
        """Return the record of this very call if another call has got it, once."""
        found = self.lent.pop(self._lent_as(call), None)
        return None if found is None else Match(found, Likeness.CHANGED, "its record was given to another call")

    def hosted_edit_of(self, missing: Recorded) -> Edit | None:
        """Return the smallest edit that explains an unclaimed hosted record, whose position derives from arguments."""
        host = group_of(missing.position) if host_of(missing.position) and missing.kind in ("step", "child") else None
        calls = (one for at, one in self.new_calls.items() if group_of(at) == host and one.name == missing.name)
        edits = (edit for one in calls if (edit := edit_of(missing, one)).names - {*edit.ignored} and edit.decorator)
        return min(edits, key=lambda edit: len(edit.names), default=None)

    def forget_new_calls(self) -> None:
        """Note that all records are claimed, so that those calls begin."""
        self.new_calls.clear()

    def replace(self, position: str) -> None:
        """Settle a conflict in favour of the call."""
        self.replaced.add(position)
        self._history.replace(position)

    # ------------------------------------------------------------ after a retry

    def find_undone(self, call: DescribedStep) -> Match | None:
        """Return the step without a result that a call executes again. The call keeps its idempotency key."""
        here = _best_match(self._history.undone.at(call.position), call)
        if here is not None and here.likeness is Likeness.SAME:
            return here
        moved = _best_match(_equal_records(self._history.undone, call), call)
        if moved is not None and moved.likeness >= Likeness.ALIKE:
            return moved
        failed = (one for one in self._history.undone.at(call.position) if one.name == call.name)
        others = chain(failed, self._history.undone.interrupted(call.name, call.position))
        return here or next((Match(one, Likeness.ALIKE) for one in others if call.ignores_changes(one)), None)

    def find_reusable(self, call: DescribedStep) -> Match | None:
        """Return the record whose outcome is, or may be, that of a call. Return None if the call must be executed."""
        reusable, position, name, identity = self._history.reusable, call.position, call.name, call.identify()
        found = _best_match(chain(reusable.at(position), _equal_records(reusable, call)), call)
        undone = self.find_undone(call)
        has_failed = undone is not None and undone.likeness >= Likeness.ALIKE
        if found is not None and found.likeness is Likeness.SAME:
            # The call that failed here and the one that succeeded elsewhere may belong to objects that look alike.
            is_twin = has_failed and undone and undone.recorded.position == position != found.recorded.position
            return found._replace(likeness=Likeness.ALIKE) if is_twin and identity.has_objects else found
        if not has_failed and (found is None or found.likeness is Likeness.CHANGED):
            others = (
                reusable.with_arguments(name, identity.arguments.digest),
                reusable.with_other_parts(name, identity.fingerprint),
                reusable if identity.arguments.is_restated else (),  # an old digest of them may be any
            )
            found = _best_match(chain(reusable.at(position), *others), call)
        if found is None or (has_failed and found.likeness is Likeness.CHANGED):
            return None
        failure = found.recorded.failure
        return found if failure is None or failure.get("terminal") else None  # a retry tries failed steps again

    def take_key(self, call: DescribedStep, recorded: Recorded | None, root: str) -> tuple[str | None, Recorded | None]:
        """Return the idempotency key that a step had before, anywhere, and the record whose digest it has to keep.

        If a different step was called at its position, the two must not share a key.
        """
        kept = None if recorded is None or recorded.is_interrupted else recorded
        undone = self.find_undone(call) if self._history.undone and kept is None else None
        if undone and (recorded is None or _key_of(recorded, root) == _key_of(undone.recorded, root)):
            recorded = undone.recorded
            self._history.undone.remove(recorded)
            if any(recorded.digest == one.digest for one in call.identify().variants) or call.ignores_changes(recorded):
                kept = recorded  # by which a replay sees that this call has taken the key
            if self._caller.draws is not None:
                self._caller.draws.confirm(call.position, recorded)
        if recorded is None and self._caller.workflow._is_task:  # it has one call, whatever defaults a deploy adds
            recorded = next(reversed(self._history.undone.at(call.position)), None)
        if recorded is not None:
            return _key_of(recorded, root), kept
        if call.position not in self._history.displaced:
            return None, None
        text = f"{call.name} {call.arguments.digest}{call.identify().stable}"
        return f"{root}:{call.position}~{digest_of(text.encode())[:8]}", None

    def take_reusable(self, position: str, call: OperationCall) -> Recorded | None:
        """Take the reusable record of a call other than that of a step."""
        reusable = self._history.reusable
        found = reusable.take(position, call.kind, call.name, call.digest, call.can_reuse)
        if found is None:
            others = reusable.with_arguments(call.name, call.fingerprint.arguments, call.kind)
            others = reusable.with_name(call.kind, call.name) if call.has_unstable_digest() else others
            found = next(filter(call.can_reuse, chain(others, self._edited_runs(call))), None)
            if found is not None:
                reusable.remove(found)
        return found

    def _edited_runs(self, call: OperationCall) -> Iterable[Recorded]:
        """Return the oldest unclaimed runs that other code has started. A new default changes all their digests."""
        records = islice(self._history.reusable.with_name(call.kind, call.name), _MOST_INPUTS)
        return [one for one in records if one.run_id and _may_have_effect(one) and not self._caller.has_written(one)]

    def take_moved_answer(self, position: str, call: OperationCall) -> Recorded | None:
        """Take the oldest message or answer for the same request in the same branch, if its position has changed."""
        history, branches = self._history, parts(position)[1::2]
        requests = history.reusable.with_name(call.kind, call.name)
        found = next((one for one in requests if parts(one.position)[1::2] == branches and call.can_reuse(one)), None)
        if found is None or found.position == position or not (call.name == "message" or _is_next(history, found)):
            return None
        history.reusable.remove(found)
        return found

    def note_divergence(self, position: str) -> None:
        """Mark hosted code as diverged if it has a step where another step's outcome is still reusable."""
        if (host := host_of(position)) and any(one.failure is None for one in self._history.reusable.at(position)):
            self.diverged.add(host)

    def find_cut_off(self, position: str, call: OperationCall) -> Match | None:
        """Return the at-most-once step of unknown outcome that a call may repeat with other arguments."""
        for step in self._history.reusable.at(position):
            if step.is_in_doubt and step.name == call.name:
                return Match(step, Likeness.CHANGED, "that was cut off, and had other arguments")
        return None

    def suspects(self, position: str, call: OperationCall) -> list[Match]:
        """Return the records that a new call may repeat, after an edit or because a value of ours has changed."""
        draws, history = self._caller.draws, self._history
        for one in filterfalse(self._caller.has_written, history.undone.interrupted(call.name, position)):
            return [Match(one, Likeness.CHANGED, "that was interrupted, and had other arguments")]
        here = [one for one in history.reusable.at(position) if one.name == call.name and _may_have_effect(one)]
        if call.step is not None and call.step.options.ignore_changes:
            covers, ignored = call.step.parameters.covers, call.step.options.ignore_changes
            compared = {name: value for name, value in call.by_name().items() if not covers(ignored, name)}
            close = with_equal_scalars(compared, history.reusable.with_name(call.kind, call.name))
            others = filter(_may_have_effect, chain(here, close))
            unproven = (one for one in here if one.details.names is None and call.changed(one) is None)
            if found := next(chain(filter(call.ignores_changes, others), unproven), None):
                return [Match(found, Likeness.CHANGED, "it may differ only in what its ignore_changes names")]
        for one in (*here, *self._edited_runs(call)):
            if not self._caller.has_written(one) and call.differs_by_defaults(one):
                return [Match(one, Likeness.CHANGED, "a default has changed, or a parameter was removed")]
        records = (one for one in history.reusable.with_name(call.kind, call.name) if _may_have_effect(one))
        ends = self._caller.run_id[:_ID_START], self._caller.run_id[-_ID_END:]
        if self._caller.has_read_new_id and any(map(call.mentions, ends)):
            has_shifted = draws is not None and draws.are_in_doubt
            alike = (one for one in records if has_shifted or _differs_only_in(ends, call, one))
            return [Match(one, Likeness.CHANGED, f"it has the id of this run: {NEW_ID}") for one in alike]
        if draws is None or not draws.are_in_doubt:
            return []
        return [Match(one, Likeness.CHANGED, _SHIFTED) for one in records if draws.may_have_shifted(one)]

    def take_accepted(self, position: str, call: OperationCall, digest: str) -> Recorded:
        """Take the completed record that a person has accepted for a call.

        Raises:
            InvalidValueError: another call has taken it.
        """
        accepted = self._history.reusable.take(position, call.kind, call.name, digest)
        accepted = accepted or self._ever_lent.get((call.kind, call.name, parse_fingerprint(digest).arguments))
        if accepted is None or accepted.completed is None:
            what = f"the outcome that was accepted for {call.kind} {call.name!r}"
            raise InvalidValueError(what, (("$", "was given to another call meanwhile; retry the run"),))
        return accepted if _call_of(accepted)[2] in call.spelled_digests() else self.lend(accepted)


def _key_of(recorded: Recorded, root: str) -> str:
    return recorded.key or f"{root}:{recorded.position}"


def _call_of(one: Recorded) -> tuple[str, str | None, str]:
    return one.kind, one.name, one.fingerprint.arguments


def _equal_records(reusable: ReusableRecords, call: DescribedStep) -> Iterable[Recorded]:
    name, identity = call.name, call.identify()
    for variant in (identity, *identity.variants):
        yield from reusable.with_digest(name, variant.digest)
    if reusable.has_old_steps:
        for whole in dict.fromkeys(identity.arguments.old_digests):
            yield from reusable.with_arguments(name, whole)


def _best_match(records: Iterable[Recorded], call: DescribedStep) -> Match | None:
    best: Match | None = None
    for one in records:
        if (one.kind, one.name) == ("step", call.name):
            likeness = call.identify().likeness(one, in_place=one.position == call.position)
            if likeness > (Likeness.OTHER if best is None else best.likeness):
                best = Match(one, likeness)
            if likeness is Likeness.SAME:
                break
    return best


def _is_next(history: History, answer: Recorded) -> bool:
    """Return whether the code has repeated the calls that led to an answer. If not, it may be about something else."""
    since, until = parts(history.reusable.last_taken), parts(answer.position)
    since = since if since < until and not is_beside(history.reusable.last_taken, answer.position) else ()
    skipped = (one.position for one in (*history.reusable, *history.undone) if one.kind in ("step", "child"))
    is_skipped = any(since < parts(at) < until and not is_beside(at, answer.position) for at in skipped)
    return not (is_skipped or host_of(answer.position))


def _differs_only_in(texts: tuple[str, ...], call: OperationCall, recorded: Recorded) -> bool:
    parts = (repr(part).lower() for part in (call.differing(recorded) or {}).values())
    return all(any(text in part for text in texts) for part in parts)


def _may_have_effect(recorded: Recorded) -> bool:
    return recorded.kind == "child" or recorded.failure is None


def is_edit_of(call: OperationCall, recorded: Recorded) -> bool:
    """Return whether a hosted call may keep a record whose position derives from other arguments."""
    if (call.kind, call.name) != (recorded.kind, recorded.name):
        return False
    if call.kind == "step" and call.fingerprint.arguments == recorded.fingerprint.arguments:
        return False  # an equal call of another task
    is_same = call.differing(recorded) is None or call.ignores_changes(recorded)
    return is_same or (recorded.is_tentative and call.may_replace(recorded))
