"""The results of a comparison other than "the same call", and the requests that put them to a person.

A *mismatch* arises in a replay, when the code and its journal disagree:

1. `Matcher.compare` (`compare.py`) returns a `Conflict`.
2. `difference_of` turns that into a `Difference`, which has the wording and the advice. `difference_after_crash` and
   `type_mismatch` describe two other causes.
3. `core/attention.py` stops the run, and asks a person with the difference's `prompt` and `payload`. Where it is safe,
   the person may answer ``accept``, which lets the record stand for the changed call.

An *uncertain match* arises in a retry: a `Match` says that a call may or may not be one that an earlier attempt made,
and `uncertain_call_request` asks whether to execute it.

A *part* is an argument or a field in one, named by a path such as ``order.amount``. An *interrupted* step was running
when its worker stopped. `_prices` has the sentences that state the consequence of each answer. The payloads of the
requests are stored and public, so their keys must not change.
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from osprotocol._lifecycle.positions import is_position
from osprotocol._lifecycle.saga_records import UNDO_REGISTERED
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.argument_display import with_serialized
from osprotocol._runtime.calls.describe import Caller, OperationCall
from osprotocol._runtime.calls.edits import PATCH_ADVICE, Edit, decorator_advice, edit_of, parameter_of
from osprotocol._runtime.calls.identity import MatchResult
from osprotocol._runtime.failures import text_of
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.events import ACCEPTED_CRASH, ACCEPTED_RENAME
from osprotocol._values.json import encode
from osprotocol._values.large import needs_loading
from osprotocol._values.redaction import mask_declared_secrets, redact, secrets_schema_of
from osprotocol.errors import InvalidValueError, _consequences
from osprotocol.protocol.large import preview

INPUT_KEY = "input"
"""Takes the place of a position in `Difference.key` if the mismatch is in the run's input."""
MAX_SHOWN_CHARACTERS = 2_000
"""A request's payload omits arguments and results whose JSON is longer than this."""
NEW_ID_ADVICE = "ctx.id is new in each retry and fork, so use ctx.root_id for what has to stay the same"
"""The advice for a call that may differ only because a retry or fork has another `ctx.id`."""
_MAX_PROBLEMS = 5
"""How many validation problems a mismatch lists at most."""
_ACCEPT_EFFECT_BY_NAME = {
    INPUT_KEY: "to continue without these fields",
    ACCEPTED_RENAME: "to lose the stored value",
    ACCEPTED_CRASH: (
        f"to continue with this code ({_consequences.ACCEPT_AFTER_CRASH}). "
        "'osp respond REQUEST accept --alike' answers for all runs that have stopped in the same way"
    ),
}
"""What the answer ``accept`` does, for the values of `AcceptAs.name` that are not the name of a call."""
_UNDO_EFFECT = f"to replace the undo, for example because it fails ({_consequences.ACCEPT_UNDO})"
_USUAL_EFFECT = f"to use the recorded result ({_consequences.ACCEPT})"


class Conflict(NamedTuple):
    """A position at which the journal has another call than the code makes.

    Attributes:
        recorded: the record at that position.
        parts: the arguments that differ, with their current values by path; None if the kind or the name differs.
        may_replace: whether the new call may take the position without a person's answer.
    """

    recorded: Recorded
    parts: dict[str, Any] | None
    may_replace: bool


class AcceptAs(NamedTuple):
    """What the answer ``accept`` stores, so that a record matches from then on."""

    name: str  # of the call that the code makes, or `ACCEPTED_CRASH`, `INPUT_KEY` or `ACCEPTED_RENAME`
    digest: str | None


class AttentionRequest(NamedTuple):
    """The question that a person is asked about a call, and the facts that go with it."""

    prompt: str
    payload: dict[str, Any]


class Difference(NamedTuple):
    """A disagreement between the code and its journal, described for a person.

    Attributes:
        key: the position; `INPUT_KEY` for the run's input.
        recorded: what the journal has there, in words, such as "step charge".
        asked: what the code does there, in words.
        text: both in one sentence.
        values: further entries for the payload, such as the call's ``arguments``, the recorded ``result``, or the
            ``problems`` of a stored value.
        accept: what the answer ``accept`` stores; None if that answer is not offered.
        may_replace: whether this code may replace the record as soon as no worker has the code that wrote it.
        is_same_code: whether this code also wrote the record, and so is not deterministic.
        edit: how the call has changed, if its record can stand for it.
        remedy: what to change in the code, if that is neither an option of a step nor a patch.
        is_undo: whether the record is that of a saga's registered undo, which has no result to use.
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
            effect = _UNDO_EFFECT if self.is_undo else _ACCEPT_EFFECT_BY_NAME.get(self.accept.name, _USUAL_EFFECT)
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
    """Return sentences that say what to change in the code, so that the runs with these differences continue."""
    remedies = dict.fromkeys(difference.remedy for difference in differences if difference.remedy)
    # Patches and options help only where the code was edited at an operation, and no special remedy is known.
    edited = [
        difference
        for difference in differences
        if not difference.is_same_code and not difference.remedy and is_position(difference.key)
    ]
    edits = [difference.edit for difference in edited if difference.edit is not None and difference.edit.decorator]
    # A mere rename needs only `name=`. For any other edit, a patch is the safe advice.
    needs_patch = not all(difference.edit and difference.edit.is_rename for difference in edited)
    return [*remedies, *([PATCH_ADVICE] if needs_patch else []), *decorator_advice(edits)]


def difference_of(
    conflict: Conflict, call: OperationCall, caller: Caller, load_large: Callable[[str], str]
) -> Difference:
    """Describe a conflict for a person, and decide whether to offer the answer ``accept``.

    A large result is stored apart from its record, which has a placeholder. `load_large` takes the record's text, and
    returns it with the real value.
    """
    recorded, parts, may_replace = conflict
    position = recorded.position
    # Show the parts that differ, or all arguments if the name differs. Encrypted fields stay encrypted.
    arguments = with_serialized(call.show() if parts is None else parts, call.serialized())
    in_journal, in_code = recorded.description, call.description
    text = f"At position {position}, the journal has {in_journal}, but the code has {in_code}"
    # The names of the changed parameters; None if the record does not show them.
    changed = call.changed(recorded) if recorded.kind == call.kind and recorded.digest else None
    if parts is not None and in_journal == in_code:
        in_code = f"{in_code} with other arguments ({', '.join(_paths_to_name(arguments, changed))})"
        text = f"At position {position}, the code has {in_code} than the journal"
    # The code of a retry or fork has read `ctx.id`, which may explain the other arguments.
    if parts is not None and caller.has_read_new_id:
        text = f"{text}. {NEW_ID_ADVICE}"
    # The payload is stored, and a secret that is passed to a step must never be.
    values = {"arguments": redact(arguments, fully=True)}
    if recorded.completed is not None and recorded.completed.type == "step.completed":
        values["result"] = _shown_result(recorded.completed)
    accept, edit = None, None
    if _can_substitute(recorded, call, load_large) and not is_still_called(recorded, call, caller):
        accept = AcceptAs(call.name, call.digest)
        edit = None if call.kind == "request" else edit_of(recorded, call)
    return Difference(
        key=position,
        recorded=in_journal,
        asked=in_code,
        text=text,
        values=_displayable(values),
        accept=accept,
        may_replace=may_replace,
        is_same_code=caller.has_written(recorded),
        edit=edit,
        is_undo=recorded.last.type == UNDO_REGISTERED,
    )


def _shown_result(completed: Event) -> Any:
    """Return a preview of the result in a ``step.completed`` event, with its declared secrets masked."""
    return mask_declared_secrets(preview(completed.value)[0], secrets_schema_of(completed.value))


def _paths_to_name(parts: dict[str, Any], changed: set[str] | None) -> list[str]:
    """Return the paths of the differing parts that a message names.

    An inserted argument shifts those after it, so they all seem to differ. If the `changed` parameters are known, the
    others are left out.
    """
    if not changed:
        return list(parts)
    paths = [path for path in parts if parameter_of(path) in changed]
    return paths + sorted(changed - set(map(parameter_of, paths)))


def is_still_called(recorded: Recorded, call: OperationCall, caller: Caller) -> bool:
    """Guess whether a record belongs to another step, workflow or request that the code may call later.

    Such a record must not be accepted for `call`, because its own call would then be executed again.
    """
    return recorded.description != call.description and caller.may_call(recorded, call)


def difference_after_crash(position: str, call_description: str, caller: Caller) -> Difference:
    """Describe the first new call of changed code, at a position where a lost worker may have begun another step."""
    text = (
        f"At position {position}, a worker with other code was lost while it may have been executing a step. "
        f"The code now has {call_description} there"
    )
    accept = AcceptAs(ACCEPTED_CRASH, caller.workflow._source_version)
    return Difference(position, "a step that may have begun", call_description, text, {"interrupted": True}, accept)


def _can_substitute(recorded: Recorded, call: OperationCall, load_large: Callable[[str], str]) -> bool:
    """Return whether a record could stand for a different call, so that ``accept`` may be offered.

    It must be of the same kind, and its result must fit the call's result type.
    """
    if recorded.kind != call.kind:
        return False
    if call.kind == "request" and not _can_answer(recorded, call):
        return False
    if recorded.is_interrupted:
        return _can_take_key(recorded, call)
    if recorded.completed is None:
        return recorded.kind == "child"  # The call can wait for the run that was started.
    if recorded.completed.type == "step.failed":
        return True  # A failure fits any result type.
    outcome = recorded.completed.value or "null"
    outcome = load_large(outcome) if needs_loading(outcome) else outcome
    try:
        call.load(outcome)
    except Exception:  # noqa: BLE001 - a type of the user's may raise anything
        return False
    return True


def _can_answer(recorded: Recorded, call: OperationCall) -> bool:
    """Return whether the answer to a recorded request could stand for another request.

    An approval never can. Nor can a message that was awaited under another description, since its own wait may come
    later. The `name` of a request is its sort, such as ``approval`` or ``message``.
    """
    if "approval" in (recorded.name, call.name):
        return False
    return recorded.name != "message" or recorded.description == call.description


def _can_take_key(interrupted: Recorded, call: OperationCall) -> bool:
    """Return whether a call may be an interrupted step under a new name, and so may take its idempotency key.

    A call with other arguments may instead have been inserted before that step.
    """
    if not interrupted.digest:
        return True  # The step's arguments were not recorded, so nothing speaks against it.
    # An empty set proves that all arguments are equal, whereas None would mean that this is unknown.
    return interrupted.name != call.name and call.changed(interrupted) == set()


def _displayable(values: dict[str, Any]) -> dict[str, Any]:
    """Return the values that are neither empty nor too long for a payload."""
    return {name: value for name, value in values.items() if value and len(encode(value)) <= MAX_SHOWN_CHARACTERS}


def type_mismatch(key: str, value_description: str, error: Exception) -> Difference:
    """Describe a stored value that its current type rejects.

    Args:
        key: the position of the value's record, or `INPUT_KEY`.
        value_description: what the value is, such as "result of step charge".
        error: what loading the value has raised.
    """
    problems = [("$", f"{type(error).__name__}: {text_of(error)}")]
    if isinstance(error, InvalidValueError):
        problems = list(error.problems)[:_MAX_PROBLEMS]
    details = "; ".join(f"{path}: {message}" for path, message in problems)
    values = {"problems": [{"path": path, "message": message} for path, message in problems]}
    text = f"The stored {value_description} no longer fits its type: {details}"
    return Difference(key, f"the {value_description}", f"a value that fits: {details}", text, _displayable(values))


class Match(NamedTuple):
    """A record that is, or may be, that of a call.

    Attributes:
        recorded: the record.
        verdict: how certain the match is. With CHANGED or ALIKE, a person decides; see `identity.py`.
        reason: if the arguments differ, why that does not prove another call. It completes a sentence of the prompt.
            With None, the prompt gives a general reason for the verdict.
    """

    recorded: Recorded
    verdict: MatchResult
    reason: str | None = None


def uncertain_call_request(match: Match, position: str, name: str) -> AttentionRequest:
    """Return the request that asks a person whether an earlier attempt has already made a call."""
    recorded, outcome = match.recorded, match.recorded.completed
    default_reason = "its function, its object or an argument that is not data cannot be compared"
    if match.verdict is MatchResult.CHANGED:
        default_reason = (
            "its function, its object, a context variable, or an argument's type or attributes have changed"
        )
    accept_option = "" if outcome is None else "'accept' to use the earlier outcome, "
    operation = "Step" if recorded.kind == "step" else "Child run"
    prompt = (
        f"{operation} {name!r} at position {position} may be the call that an earlier attempt made at position "
        f"{recorded.position}, but {match.reason or default_reason}. "
        "It was not executed. Answer 'retry' to execute it, "
        f'{accept_option}or {{"action": "skip", "value": ...}} to give its result instead.'
    )
    payload: dict[str, Any] = {"reason": "uncertain", "step": name, "key": position, "earlier": recorded.position}
    if outcome is not None:
        payload["accept"] = {"name": recorded.name, "digest": recorded.digest}
        result = _shown_result(outcome) if outcome.type == "step.completed" else None
        if result is not None and len(encode(result)) <= MAX_SHOWN_CHARACTERS:
            payload["result"] = result
    return AttentionRequest(prompt, payload)
