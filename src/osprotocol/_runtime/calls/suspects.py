"""Finds the records that a new call in a retry may repeat, although their arguments differ.

Other arguments usually prove another call, which is executed. But if the failed run called
``charge(f"order-{ctx.id}")``, the retry has another id, and would charge twice. Each rule here knows one reason why the
same call may have other arguments: an edit of the code, the run's new id, or other results of `ctx.uuid()`,
`ctx.random()` and `ctx.now()`. A record that a rule finds is a *suspect*, and a person decides whether to execute the
call.

`operations/requests/uncertain_calls.py` calls `find_suspects` for a call that has no record. A false suspect costs a
needless question, and a missed one repeats an effect. The candidates are the records that have lost their positions in
the retry, and that no call has taken yet: `History.reusable` has those whose outcome a call may take, and
`History.undone` the steps that are to be executed again. A record is from *other code* if the workflow's source has
changed since, which is when `Caller.has_written` is false.
"""

from collections.abc import Iterable
from itertools import chain, islice

from osprotocol._runtime.calls.by_name import with_equal_scalars
from osprotocol._runtime.calls.describe import Caller, OperationCall
from osprotocol._runtime.calls.identity import MatchResult
from osprotocol._runtime.calls.mismatch import (
    NEW_ID_ADVICE,
    Match,
)
from osprotocol._runtime.replay.records import Recorded

_SHIFTED_VALUES_REASON = (
    "its arguments may differ only because ctx.uuid(), ctx.random() or ctx.now() give other values in this retry"
)
# How many characters at the start and at the end of the run's id are searched for in a call's data.
_ID_START_CHARACTERS, _ID_END_CHARACTERS = 8, 6
_MAX_INPUTS = 20
"""How many stored inputs a call is compared with at most. The oldest are enough, because calls mostly come in the order
of their records."""


def find_suspects(caller: Caller, position: str, call: OperationCall) -> list[Match]:
    """Return an uncertain match for each record that a call may repeat; an empty list if the call is new.

    The first reason that applies decides. An edit yields a single suspect, and the other two reasons may yield several.
    """
    for find, reason in _EDIT_RULES:
        if (record := find(caller, position, call)) is not None:
            return [Match(record, MatchResult.CHANGED, reason)]
    # The code has read the new `ctx.id`, and a piece of that id occurs in the call's data.
    if caller.has_read_new_id and any(map(call.mentions, _pieces_of_id(caller))):
        return _uncertain_matches(_with_earlier_id(caller, call), f"it has the id of this run: {NEW_ID_ADVICE}")
    return _uncertain_matches(_with_shifted_generated_values(caller, call), _SHIFTED_VALUES_REASON)


def _uncertain_matches(records: Iterable[Recorded], reason: str) -> list[Match]:
    return [Match(record, MatchResult.CHANGED, reason) for record in records]


def _with_same_name(caller: Caller, call: OperationCall) -> Iterable[Recorded]:
    """Return the reusable records of the same step or workflow that may have had an effect."""
    return (record for record in caller.history.reusable.with_name(call.kind, call.name) if record.may_have_effect)


def _with_same_name_at(caller: Caller, position: str, call: OperationCall) -> list[Recorded]:
    """Return the reusable records of the same name that had this position, and may have had an effect."""
    at_position = caller.history.reusable.at(position)
    return [record for record in at_position if record.name == call.name and record.may_have_effect]


# -------------------------------------------------------------- after an edit


def _interrupted_under_other_code(caller: Caller, position: str, call: OperationCall) -> Recorded | None:
    """Return a record of the same step that was running when a worker with other code stopped; None if there is none.

    An edit may have changed the step's arguments since.
    """
    interrupted = caller.history.undone.interrupted(call.name, position)
    return next((step for step in interrupted if not caller.has_written(step)), None)


def _with_ignored_changes(caller: Caller, position: str, call: OperationCall) -> Recorded | None:
    """Return a record that may differ from the call only in arguments that the step's `ignore_changes` names."""
    step = call.step
    if step is None or not step.options.ignore_changes:
        return None
    ignored = step.options.ignore_changes
    # The arguments that must be equal. They serve to filter the records cheaply, before the full comparison.
    compared = {name: value for name, value in call.by_name().items() if not step.parameters.covers(ignored, name)}
    at_position = _with_same_name_at(caller, position, call)
    elsewhere = with_equal_scalars(compared, caller.history.reusable.with_name(call.kind, call.name))
    for record in chain(at_position, elsewhere):
        if record.may_have_effect and call.ignores_changes(record):
            return record
    # A record without argument names may not show which arguments differ, and `changed` then returns None.
    # At the same position, suspect that record.
    unnamed = (record for record in at_position if record.details.names is None)
    return next((record for record in unnamed if call.changed(record) is None), None)


def _with_other_defaults(caller: Caller, position: str, call: OperationCall) -> Recorded | None:
    """Return a run that other code has started, and whose input differs only in defaults or removed parameters."""
    for record in (*_with_same_name_at(caller, position, call), *runs_of_other_code(caller, call)):
        if not caller.has_written(record) and call.differs_by_defaults(record):
            return record
    return None


def runs_of_other_code(caller: Caller, call: OperationCall) -> list[Recorded]:
    """Return the oldest reusable records of runs of the same workflow that other code has started.

    They cannot be looked up by digest, because a new default changes the digests of all inputs.
    """
    oldest = islice(caller.history.reusable.with_name(call.kind, call.name), _MAX_INPUTS)
    # Only the record of a `ctx.run` or `ctx.start` has a `run_id`.
    started = (record for record in oldest if record.run_id and record.may_have_effect)
    return [record for record in started if not caller.has_written(record)]


_EDIT_RULES = (
    (_interrupted_under_other_code, "that was interrupted, and had other arguments"),
    (_with_ignored_changes, "it may differ only in what its ignore_changes names"),
    (_with_other_defaults, "a default has changed, or a parameter was removed"),
)
"""The rules for edited code in order of priority, each with the reason that the prompt gives."""

# ------------------------------------- after a new id or other generated values


def _pieces_of_id(caller: Caller) -> tuple[str, str]:
    """Return the start and the end of the run's id, since the code may have shortened it."""
    return caller.run_id[:_ID_START_CHARACTERS], caller.run_id[-_ID_END_CHARACTERS:]


def _with_earlier_id(caller: Caller, call: OperationCall) -> Iterable[Recorded]:
    """Return the records that may differ from a call only because they had the earlier run's id."""
    records = _with_same_name(caller, call)
    if caller.generated_values is not None and caller.generated_values.are_uncertain:
        return records  # Other generated values may explain the remaining differences.
    pieces = _pieces_of_id(caller)
    return (record for record in records if _differs_only_in(pieces, call, record))


def _differs_only_in(texts: tuple[str, ...], call: OperationCall, recorded: Recorded) -> bool:
    """Return whether each argument or field that differs from the record's contains one of the texts."""
    parts = (repr(part).lower() for part in (call.differing(recorded) or {}).values())
    return all(any(text in part for text in texts) for part in parts)


def _with_shifted_generated_values(caller: Caller, call: OperationCall) -> Iterable[Recorded]:
    """Return the records whose code may have seen other results of `ctx.uuid()`, `ctx.random()` or `ctx.now()`.

    `generated_values.py` decides that from a checksum in each record. `Caller.generated_values` is None until the code
    has generated a value.
    """
    if caller.generated_values is None or not caller.generated_values.are_uncertain:
        return ()
    return filter(caller.generated_values.may_have_shifted, _with_same_name(caller, call))
