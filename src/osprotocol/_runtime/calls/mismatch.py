"""The verdicts other than "the same call", and how they are put to a person."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from osprotocol._lifecycle.positions import is_position
from osprotocol._lifecycle.saga_records import UNDO_REGISTERED
from osprotocol._runtime.calls.arguments import with_serialized
from osprotocol._runtime.calls.describe import Caller, OperationCall
from osprotocol._runtime.calls.edits import PATCH_ADVICE, Edit, edit_of, lines_for, parameter_of
from osprotocol._runtime.calls.identity import MatchResult
from osprotocol._runtime.failures import text_of
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.events import CRASH, RENAME
from osprotocol._values.json import encode
from osprotocol._values.large import needs_loading
from osprotocol._values.redaction import hide, mark_of, redact
from osprotocol.errors import InvalidValueError, _prices
from osprotocol.protocol.large import preview

INPUT = "input"
"""The key of a mismatch in the run's input."""
SHOWN_CHARACTERS = 2_000
NEW_ID = "ctx.id is new in each retry and fork, so use ctx.root_id for what has to stay the same"
_PROBLEMS = 5
_EFFECTS = {
    INPUT: "to continue without these fields",
    RENAME: "to lose the stored value",
    CRASH: (
        f"to continue with this code ({_prices.ACCEPT_AFTER_CRASH}). "
        "'osp respond REQUEST accept --alike' answers for all runs that have stopped in the same way"
    ),
}
_UNDO_EFFECT = f"to replace the undo, for example because it fails ({_prices.ACCEPT_UNDO})"
_USUAL_EFFECT = f"to use the recorded result ({_prices.ACCEPT})"


class Conflict(NamedTuple):
    """The record of another call at a position, the `parts` that differ, and whether changed code may replace it."""

    recorded: Recorded
    parts: dict[str, Any] | None
    may_replace: bool


class AcceptAs(NamedTuple):
    """What the answer ``accept`` stores, so that a record matches from then on."""

    name: str  # of the call that the code makes, or `CRASH`, `INPUT` or `RENAME`
    digest: str | None


class AttentionRequest(NamedTuple):
    """What a person is asked about a call."""

    prompt: str
    payload: dict[str, Any]


class Difference(NamedTuple):
    """Where the code and its journal disagree.

    Attributes:
        key: position in the code; ``input`` for the run's input.
        recorded: describes the record at that position.
        asked: describes the call that the code makes.
        text: both in one sentence.
        values: for a person to decide by: the call's `arguments`, the recorded `result`, a value's `problems`.
        accept: the name and digest under which the record would match the call; None if it never can.
        may_replace: this code may replace the record as soon as no worker has the code that wrote it.
        is_same_code: this code also wrote the record.
        edit: how the call has changed, if its record can stand for it.
        remedy: what to change in the code, if that is neither an option of a step nor a patch.
        is_undo: the record is that of a registered undo, which has no result to use.
    """

    key: str
    recorded: str
    asked: str
    text: str
    values: dict[str, Any]
    accept: AcceptAs | None = None
    may_replace: bool = False
    is_same_code: bool = False
    edit: Edit | None = None
    remedy: str | None = None
    is_undo: bool = False

    @property
    def prompt(self) -> str:
        """The text of the attention request, with advice."""
        advice = "The run continues when a worker has code that matches the journal"
        if self.is_same_code:
            advice = (
                "The code has not changed, so it is not deterministic: move the part that varies into a step, "
                "or use ctx.now(), ctx.uuid() or ctx.random()"
            )
        sentences = [self.text, "Nothing new was executed", advice, *advice_for((self,))]
        if self.accept is not None:
            effect = _UNDO_EFFECT if self.is_undo else _EFFECTS.get(self.accept.name, _USUAL_EFFECT)
            sentences.append(f"You can also answer 'accept' {effect}")
        return ". ".join(sentences) + "."

    @property
    def payload(self) -> dict[str, Any]:
        """The payload of the attention request, including what the answer ``accept`` needs."""
        payload = {"reason": "mismatch", "key": self.key, "recorded": self.recorded, "asked": self.asked, **self.values}
        if self.accept is not None:
            payload["accept"] = {"name": self.accept.name, "digest": self.accept.digest}
            if self.edit is not None:
                payload["edit"] = self.edit.to_json()
            if self.is_undo:
                payload["undo"] = True
        return payload


def advice_for(differences: Sequence[Difference]) -> list[str]:
    """Return what to change in the code, so that the runs with these differences continue."""
    remedies = dict.fromkeys(one.remedy for one in differences if one.remedy)
    edited = [one for one in differences if not (one.is_same_code or one.remedy) and is_position(one.key)]
    edits = [one.edit for one in edited if one.edit is not None and one.edit.decorator]
    needs_patch = not all(difference.edit and difference.edit.is_rename for difference in edited)
    return [*remedies, *([PATCH_ADVICE] if needs_patch else []), *lines_for(edits)]


def difference_of(
    conflict: Conflict, asked: OperationCall, caller: Caller, load_large: Callable[[str], str]
) -> Difference:
    """Describe a conflict. `load_large` returns the text of a record with its large value."""
    position, (recorded, parts, may_replace) = conflict.recorded.position, conflict
    arguments = with_serialized(asked.show() if parts is None else parts, asked.serialized())
    in_journal, in_code = recorded.description, asked.description
    text = f"At position {position}, the journal has {in_journal}, but the code has {in_code}"
    changed = asked.changed(recorded) if recorded.kind == asked.kind and recorded.digest else None
    if parts is not None and in_journal == in_code:
        in_code = f"{in_code} with other arguments ({', '.join(_paths_to_name(arguments, changed))})"
        text = f"At position {position}, the code has {in_code} than the journal"
    if parts is not None and caller.has_read_new_id:
        text = f"{text}. {NEW_ID}"
    # A secret that is passed to a step is written nowhere.
    values = {"arguments": redact(arguments, fully=True)}
    if recorded.completed is not None and recorded.completed.type == "step.completed":
        values["result"] = hide(preview(recorded.completed.value)[0], mark_of(recorded.completed.value))
    accept, edit = None, None
    if _can_substitute(recorded, asked, load_large) and not is_still_called(recorded, asked, caller):
        accept = AcceptAs(asked.name, asked.digest)
        edit = None if asked.kind == "request" else edit_of(recorded, asked)
    is_same_code = caller.has_written(recorded)
    found = Difference(position, in_journal, in_code, text, _shown(values), accept, may_replace, is_same_code, edit)
    return found._replace(is_undo=recorded.last.type == UNDO_REGISTERED)


def _paths_to_name(parts: dict[str, Any], changed: set[str] | None) -> list[str]:
    """Return the parts that differ. If the `changed` parameters are known, leave out those that have only moved."""
    if not changed:
        return list(parts)
    paths = [path for path in parts if parameter_of(path) in changed]
    return paths + sorted(changed - set(map(parameter_of, paths)))


def is_still_called(recorded: Recorded, asked: OperationCall, caller: Caller) -> bool:
    """Return whether a record is that of another step, workflow or wait, which the code may call later."""
    return recorded.description != asked.description and caller.may_call(recorded, asked)


def after_crash(position: str, asked: str, caller: Caller) -> Difference:
    """Describe the first call of changed code where a dead worker may have begun a step."""
    text = (
        f"At position {position}, a worker with other code was lost while it may have been executing a step. "
        f"The code now has {asked} there"
    )
    accept = AcceptAs(CRASH, caller.workflow._source_version)
    return Difference(position, "a step that may have begun", asked, text, {"interrupted": True}, accept)


def _can_substitute(recorded: Recorded, asked: OperationCall, load_large: Callable[[str], str]) -> bool:
    """Return whether a record may be accepted for another call."""
    if recorded.kind != asked.kind:
        return False
    if asked.kind == "request" and not _can_answer(recorded, asked):
        return False
    if recorded.is_interrupted:
        return _can_take_key(recorded, asked)
    if recorded.completed is None:
        return recorded.kind == "child"
    if recorded.completed.type == "step.failed":
        return True
    outcome = recorded.completed.value or "null"
    outcome = load_large(outcome) if needs_loading(outcome) else outcome
    try:
        asked.load(outcome)
    except Exception:  # noqa: BLE001 - a type of the user's may raise anything
        return False
    return True


def _can_answer(recorded: Recorded, asked: OperationCall) -> bool:
    """Return False for a person's approval, and for another message, whose own wait may come later."""
    if "approval" in (recorded.name, asked.name):
        return False
    return recorded.name != "message" or recorded.description == asked.description


def _can_take_key(interrupted: Recorded, asked: OperationCall) -> bool:
    """Return whether a call may be that step renamed. One with other arguments may have been inserted before it."""
    if not interrupted.digest:
        return True  # its arguments are unknown
    return interrupted.name != asked.name and asked.changed(interrupted) == set()


def _shown(values: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value and len(encode(value)) <= SHOWN_CHARACTERS}


def misfit(key: str, what: str, error: Exception) -> Difference:
    """Describe a stored value that its current type rejects."""
    problems = [("$", f"{type(error).__name__}: {text_of(error)}")]
    if isinstance(error, InvalidValueError):
        problems = list(error.problems)[:_PROBLEMS]
    details = "; ".join(f"{path}: {message}" for path, message in problems)
    values = {"problems": [{"path": path, "message": message} for path, message in problems]}
    text = f"The stored {what} no longer fits its type: {details}"
    return Difference(key, f"the {what}", f"a value that fits: {details}", text, _shown(values))


class Match(NamedTuple):
    """A record, and how a call compares with it. `doubt` says why other arguments do not prove another call."""

    recorded: Recorded
    match_result: MatchResult
    doubt: str | None = None


def uncertain_call_request(match: Match, position: str, name: str) -> AttentionRequest:
    """Return the request that asks a person whether a call was made before."""
    recorded, outcome = match.recorded, match.recorded.completed
    why = "its function, its object or an argument that is not data cannot be compared"
    if match.match_result is MatchResult.CHANGED:
        why = "its function, its object, a context variable, or an argument's type or attributes have changed"
    accept = "" if outcome is None else "'accept' to use the earlier outcome, "
    what = "Step" if recorded.kind == "step" else "Child run"
    prompt = (
        f"{what} {name!r} at position {position} may be the call that an earlier attempt made at position "
        f"{recorded.position}, but {match.doubt or why}. It was not executed. Answer 'retry' to execute it, "
        f'{accept}or {{"action": "skip", "value": ...}} to give its result instead.'
    )
    payload: dict[str, Any] = {"reason": "uncertain", "step": name, "key": position, "earlier": recorded.position}
    if outcome is not None:
        payload["accept"] = {"name": recorded.name, "digest": recorded.digest}
        result = hide(preview(outcome.value)[0], mark_of(outcome.value)) if outcome.type == "step.completed" else None
        if result is not None and len(encode(result)) <= SHOWN_CHARACTERS:
            payload["result"] = result
    return AttentionRequest(prompt, payload)
