"""Compares a call with the records: the one at its position, and those of earlier attempts. It has no effects.

Changed code may replace a step that has only failed, and ask an open question in other words.

A retry executes again what failed. What the code did after it saw the failure may differ now, so those records lose
their positions. But if the code repeats such a call, its effect has already happened, and it is not executed again.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from itertools import chain
from typing import Any

from osprotocol._lifecycle.positions import group_of, host_of, is_beside, parts
from osprotocol._runtime.calls.checkpoint_owners import checkpoint_owner, is_checkpoint_of
from osprotocol._runtime.calls.describe import Caller, DescribedStep, OperationCall
from osprotocol._runtime.calls.edits import Edit, accepted_edits, edit_of
from osprotocol._runtime.calls.identity import MatchResult
from osprotocol._runtime.calls.mismatch import (
    INPUT,
    NEW_ID,
    AcceptAs,
    AttentionRequest,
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
from osprotocol._runtime.calls.run_inputs import StoredInput, is_same_input
from osprotocol._runtime.calls.suspects import runs_of_other_code, suspects
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded, ReusableRecords
from osprotocol._runtime.stored.fingerprints import parse_fingerprint
from osprotocol._values.json import digest as digest_of
from osprotocol.errors import InvalidValueError

__all__ = [
    "INPUT",
    "NEW_ID",
    "AcceptAs",
    "AttentionRequest",
    "Conflict",
    "Difference",
    "Match",
    "MatchResult",
    "Matcher",
    "StoredInput",
    "accepted_edits",
    "advice_for",
    "after_crash",
    "checkpoint_owner",
    "difference_of",
    "is_checkpoint_of",
    "is_edit_of",
    "is_same_input",
    "misfit",
    "suspects",
    "uncertain_call_request",
]  # fmt: skip


class Matcher:
    """Gives the records to the calls of one pass. `accounting.py` finds those that no call claims.

    Attributes:
        new_calls: by position, the calls without a record that wait until all records are claimed.
        replaced: positions at which changed code replaced an operation that had started.
        diverged: the `ctx.host` positions whose code has departed from the attempt whose records it may reuse.
        provisional: the records that stand for a changed call, until the code makes the call that they are of.
        loose: how many calls have kept their records despite an ignored argument or another duration.
        recalled: the positions of the lent records whose own call came later, and of those calls.
    """

    def __init__(self, caller: Caller) -> None:
        self._caller, self._history = caller, caller.history
        self.new_calls: dict[str, OperationCall] = {}
        self.replaced: set[str] = set()
        self.diverged: set[str] = set()
        self.provisional: dict[Hashable, Recorded] = {}
        self._ever_provisional: dict[Hashable, Recorded] = {}
        self.loose = 0
        self.recalled: set[str] = set()

    def compare(self, position: str, call: OperationCall) -> Recorded | Conflict | None:
        """Claim the record at a position. Return it if it matches the call, and None if the call is new there."""
        cursor = self._caller.cursor
        recorded = self._history.recorded.get(position)
        has_provisional_match = bool(self.provisional) and self._revoke_provisional(position, call, recorded)
        if recorded is None:
            if not cursor.is_caught_up:
                self.new_calls[position] = call
            return None
        cursor.claim(position)
        if recorded.borrowed is not None:
            self.match_provisionally(recorded.borrowed)
        if recorded.is_attention:
            return None  # it only asks about this call
        if not call.has_name_of(recorded):
            return self._judge_other_call(call, recorded, None)
        parts = call.differing(recorded)
        if parts is None:
            self._note_same_call(position, call, recorded)
            return recorded
        if self._excuse_arguments(call, recorded, may_borrow=not has_provisional_match):
            return recorded
        return self._judge_other_call(call, recorded, parts)

    def _revoke_provisional(self, position: str, call: OperationCall, here: Recorded | None) -> bool:
        """Return whether another call has got the record of this one, and note whether that was a mistake."""
        key = self._provisional_key(call)
        if key is None:
            return False
        has_second_record = here is not None and here.name == call.name and call.differing(here) is None
        if has_second_record:
            del self.provisional[key]
        else:
            self.recalled |= {self.provisional[key].position, position}
        return True

    def _note_same_call(self, position: str, call: OperationCall, recorded: Recorded) -> None:
        caller = self._caller
        if caller.generated_values is not None:
            caller.generated_values.confirm(position, recorded)
        has_other_duration = call.kind == "sleep" and call.digest != recorded.digest
        if has_other_duration and not caller.has_written(recorded):
            self.loose += 1

    def _excuse_arguments(self, call: OperationCall, recorded: Recorded, *, may_borrow: bool) -> bool:
        """Let a call keep its record despite other arguments, if that is safe. Return whether it is."""
        is_edited = not self._caller.has_written(recorded)
        if recorded.is_interrupted and not is_edited:
            return True  # the code is not deterministic; the step runs again, with a warning
        if not (may_borrow and call.ignores_changes(recorded)):
            return False
        if self._was_made_before_retry(call):  # so it is another call, which has moved here
            self.recalled.add(recorded.position)
            return False
        if is_edited:
            self.loose += 1
        self.match_provisionally(recorded)
        return True

    def _judge_other_call(
        self, call: OperationCall, recorded: Recorded, parts: dict[str, Any] | None
    ) -> Recorded | Conflict:
        """Return the record of another call if a person has accepted it for this one, and else the conflict."""
        if self._is_accepted(call, recorded):
            return self.match_provisionally(recorded)
        if recorded.is_interrupted:
            return Conflict(recorded, parts, self._may_displace(recorded, call))
        is_from_other_code = recorded.code != self._caller.workflow.code
        return Conflict(recorded, parts, recorded.is_tentative and call.may_replace(recorded) and is_from_other_code)

    def _is_accepted(self, call: OperationCall, recorded: Recorded) -> bool:
        if recorded.kind != call.kind or not call.is_accepted(recorded):
            return False
        # Until the run has acted on an accept, it lapses if the code may still make the recorded call.
        is_unused = recorded.position in self._history.accepts.unused
        return not (is_unused and is_still_called(recorded, call, self._caller))

    def _may_displace(self, interrupted: Recorded, call: OperationCall) -> bool:
        """Return whether a call may take the position of an interrupted step, whose key then follows its own call."""
        if not interrupted.digest:
            return False  # its own call could not be recognized
        if interrupted.name == call.name:
            return interrupted.code is None  # in a retry, which asks before it executes the call
        if self._caller.has_written(interrupted) or self._history.undone.interrupted(call.name, interrupted.position):
            return True
        has_key_elsewhere = any(
            one.name == call.name and one.is_interrupted for one in self._caller.cursor.unclaimed.values()
        )
        return not has_key_elsewhere and self._caller.may_call(interrupted, call)

    def _was_made_before_retry(self, call: OperationCall) -> bool:
        pools, whole = (self._history.undone, self._history.reusable), next(call.spelled_digests())
        return any(any(one.with_arguments(call.name, whole, call.kind)) for one in pools)

    def _provisional_key(self, call: OperationCall) -> Hashable | None:
        keys = ((call.kind, call.name, whole) for whole in call.spelled_digests()) if self.provisional else ()
        return next(filter(self.provisional.__contains__, keys), None)

    def match_provisionally(self, recorded: Recorded) -> Recorded:
        """Let a record stand for a changed call, and return it."""
        if recorded.is_call and recorded.may_have_effect:
            self.provisional[_call_of(recorded)] = self._ever_provisional[_call_of(recorded)] = recorded
        return recorded

    def take_provisional(self, call: OperationCall) -> Match | None:
        """Return the record of this very call if another call has got it, once."""
        found = self.provisional.pop(self._provisional_key(call), None)
        return None if found is None else Match(found, MatchResult.CHANGED, "its record was given to another call")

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
        if here is not None and here.match_result is MatchResult.SAME:
            return here
        moved = _best_match(_equal_records(self._history.undone, call), call)
        if moved is not None and moved.match_result >= MatchResult.ALIKE:
            return moved
        failed = (one for one in self._history.undone.at(call.position) if one.name == call.name)
        others = chain(failed, self._history.undone.interrupted(call.name, call.position))
        return here or next((Match(one, MatchResult.ALIKE) for one in others if call.ignores_changes(one)), None)

    def find_reusable(self, call: DescribedStep) -> Match | None:
        """Return the record whose outcome is, or may be, that of a call. Return None if the call must be executed."""
        reusable = self._history.reusable
        found = _best_match(chain(reusable.at(call.position), _equal_records(reusable, call)), call)
        failed = self._failed_before(call)
        if found is not None and found.match_result is MatchResult.SAME:
            return (
                found._replace(match_result=MatchResult.ALIKE)
                if _may_be_lookalike(call, found.recorded, failed)
                else found
            )
        is_weak = found is None or found.match_result is MatchResult.CHANGED
        if is_weak and failed is not None:
            return None  # the failed call explains it better
        if is_weak:
            found = _best_match(chain(reusable.at(call.position), _similar_records(reusable, call)), call)
        failure = None if found is None else found.recorded.failure
        is_tried_again = failure is not None and not failure.get("terminal")
        return None if is_tried_again else found

    def _failed_before(self, call: DescribedStep) -> Recorded | None:
        """Return the undone step from which nothing visibly separates a call."""
        undone = self.find_undone(call)
        return undone.recorded if undone is not None and undone.match_result >= MatchResult.ALIKE else None

    def take_key(self, call: DescribedStep, recorded: Recorded | None, root: str) -> tuple[str | None, Recorded | None]:
        """Return the idempotency key that a step had before, anywhere, and the record whose digest it has to keep.

        If a different step was called at its position, the two must not share a key.
        """
        if recorded is not None and not recorded.is_interrupted:
            return _key_of(recorded, root), recorded
        undone = self._take_undone(call, recorded, root)
        if undone is not None:
            # With the old digest, a replay sees that this call has taken the key.
            is_variant = any(undone.digest == variant.digest for variant in call.identify().variants)
            keeps_digest = is_variant or call.ignores_changes(undone)
            return _key_of(undone, root), undone if keeps_digest else None
        if recorded is None and self._caller.workflow._is_task:  # it has one call, whatever defaults a deploy adds
            recorded = next(reversed(self._history.undone.at(call.position)), None)
        if recorded is not None:
            return _key_of(recorded, root), None
        if not self._history.has_spent_key(call.position):
            return None, None
        text = f"{call.name} {call.arguments.digest}{call.identify().stable}"
        return f"{root}:{call.position}~{digest_of(text.encode())[:8]}", None

    def _take_undone(self, call: DescribedStep, interrupted: Recorded | None, root: str) -> Recorded | None:
        """Take the undone step that a call executes again, unless the call was interrupted under another key."""
        found = self.find_undone(call) if self._history.undone else None
        if found is None:
            return None
        undone = found.recorded
        if interrupted is not None and _key_of(interrupted, root) != _key_of(undone, root):
            return None
        self._history.undone.remove(undone)
        if self._caller.generated_values is not None:
            self._caller.generated_values.confirm(call.position, undone)
        return undone

    def take_reusable(self, position: str, call: OperationCall) -> Recorded | None:
        """Take the reusable record of a call other than that of a step."""
        reusable = self._history.reusable
        found = reusable.take(position, call.kind, call.name, call.digest, call.can_reuse)
        if found is None:
            others = reusable.with_arguments(call.name, call.fingerprint.arguments, call.kind)
            others = reusable.with_name(call.kind, call.name) if call.has_unstable_digest() else others
            found = next(filter(call.can_reuse, chain(others, runs_of_other_code(self._caller, call))), None)
            if found is not None:
                reusable.remove(found)
        return found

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
                return Match(step, MatchResult.CHANGED, "that was cut off, and had other arguments")
        return None

    def take_accepted(self, position: str, call: OperationCall, digest: str) -> Recorded:
        """Take the completed record that a person has accepted for a call.

        Raises:
            InvalidValueError: another call has taken it.
        """
        accepted = self._history.reusable.take(position, call.kind, call.name, digest)
        accepted = accepted or self._ever_provisional.get((call.kind, call.name, parse_fingerprint(digest).arguments))
        if accepted is None or accepted.completed is None:
            what = f"the outcome that was accepted for {call.kind} {call.name!r}"
            raise InvalidValueError(what, (("$", "was given to another call meanwhile; retry the run"),))
        is_same_call = accepted.fingerprint.arguments in call.spelled_digests()
        return accepted if is_same_call else self.match_provisionally(accepted)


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


def _similar_records(reusable: ReusableRecords, call: DescribedStep) -> Iterable[Recorded]:
    """Yield the records with another digest that may still be of this call."""
    identity = call.identify()
    yield from reusable.with_arguments(call.name, identity.arguments.digest)
    yield from reusable.with_other_parts(call.name, identity.fingerprint)
    if identity.arguments.has_legacy_digest:  # an old digest of them may be any
        yield from reusable


def _may_be_lookalike(call: DescribedStep, succeeded: Recorded, failed: Recorded | None) -> bool:
    """Return whether a call that failed here and an equal one elsewhere may belong to objects that look alike."""
    has_failed_here = failed is not None and failed.position == call.position
    return has_failed_here and succeeded.position != call.position and call.identify().has_objects


def _best_match(records: Iterable[Recorded], call: DescribedStep) -> Match | None:
    best: Match | None = None
    for one in records:
        if (one.kind, one.name) == ("step", call.name):
            match_result = call.identify().match_result(one, in_place=one.position == call.position)
            if match_result > (MatchResult.OTHER if best is None else best.match_result):
                best = Match(one, match_result)
            if match_result is MatchResult.SAME:
                break
    return best


def _is_next(history: History, answer: Recorded) -> bool:
    """Return whether the code has repeated the calls that led to an answer. If not, it may be about something else."""
    since, until = parts(history.reusable.last_taken), parts(answer.position)
    since = since if since < until and not is_beside(history.reusable.last_taken, answer.position) else ()
    skipped = (one.position for one in (*history.reusable, *history.undone) if one.kind in ("step", "child"))
    is_skipped = any(since < parts(at) < until and not is_beside(at, answer.position) for at in skipped)
    return not (is_skipped or host_of(answer.position))


def is_edit_of(call: OperationCall, recorded: Recorded) -> bool:
    """Return whether a hosted call may keep a record whose position derives from other arguments."""
    if (call.kind, call.name) != (recorded.kind, recorded.name):
        return False
    if call.kind == "step" and call.fingerprint.arguments == recorded.fingerprint.arguments:
        return False  # an equal call of another task
    is_same = call.differing(recorded) is None or call.ignores_changes(recorded)
    return is_same or (recorded.is_tentative and call.may_replace(recorded))
