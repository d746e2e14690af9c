"""The records that a new call may repeat, although their arguments differ. A person decides about such a call.

Other arguments usually prove another call. Each rule here names a reason for which they do not.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain, islice

from osprotocol._runtime.calls.by_name import with_equal_scalars
from osprotocol._runtime.calls.describe import Caller, OperationCall
from osprotocol._runtime.calls.identity import MatchResult
from osprotocol._runtime.calls.mismatch import (
    NEW_ID,
    Match,
)
from osprotocol._runtime.replay.records import Recorded

_SHIFTED = "its arguments may differ only because ctx.uuid(), ctx.random() or ctx.now() give other values in this retry"
_ID_START, _ID_END = 8, 6
_MOST_INPUTS = 20
"""How many stored inputs at other positions a call is compared with. Calls come in the order of their records."""


def suspects(caller: Caller, position: str, call: OperationCall) -> list[Match]:
    """Return the records that a call may repeat, after an edit or because a value of ours has changed."""
    for find, doubt in _AFTER_AN_EDIT:
        if (found := find(caller, position, call)) is not None:
            return [Match(found, MatchResult.CHANGED, doubt)]
    if caller.has_read_new_id and any(map(call.mentions, _pieces_of_id(caller))):
        return _in_doubt(_with_earlier_id(caller, call), f"it has the id of this run: {NEW_ID}")
    return _in_doubt(_with_shifted_generated_values(caller, call), _SHIFTED)


def _in_doubt(records: Iterable[Recorded], doubt: str) -> list[Match]:
    return [Match(record, MatchResult.CHANGED, doubt) for record in records]


def _namesakes(caller: Caller, call: OperationCall) -> Iterable[Recorded]:
    """Return the reusable calls of the same step or workflow that may have had an effect."""
    return (record for record in caller.history.reusable.with_name(call.kind, call.name) if record.may_have_effect)


def _namesakes_at(caller: Caller, position: str, call: OperationCall) -> list[Recorded]:
    here = caller.history.reusable.at(position)
    return [record for record in here if record.name == call.name and record.may_have_effect]


# -------------------------------------------------------------- after an edit


def _interrupted_under_other_code(caller: Caller, position: str, call: OperationCall) -> Recorded | None:
    interrupted = caller.history.undone.interrupted(call.name, position)
    return next((step for step in interrupted if not caller.has_written(step)), None)


def _with_ignored_changes(caller: Caller, position: str, call: OperationCall) -> Recorded | None:
    step = call.step
    if step is None or not step.options.ignore_changes:
        return None
    ignored = step.options.ignore_changes
    compared = {name: value for name, value in call.by_name().items() if not step.parameters.covers(ignored, name)}
    here = _namesakes_at(caller, position, call)
    elsewhere = with_equal_scalars(compared, caller.history.reusable.with_name(call.kind, call.name))
    for record in chain(here, elsewhere):
        if record.may_have_effect and call.ignores_changes(record):
            return record
    # A record without the names of its arguments may not tell which of them differ.
    unnamed = (record for record in here if record.details.names is None)
    return next((record for record in unnamed if call.changed(record) is None), None)


def _with_other_defaults(caller: Caller, position: str, call: OperationCall) -> Recorded | None:
    for record in (*_namesakes_at(caller, position, call), *runs_of_other_code(caller, call)):
        if not caller.has_written(record) and call.differs_by_defaults(record):
            return record
    return None


def runs_of_other_code(caller: Caller, call: OperationCall) -> list[Recorded]:
    """Return the oldest unclaimed runs that other code has started. A new default changes all their digests."""
    oldest = islice(caller.history.reusable.with_name(call.kind, call.name), _MOST_INPUTS)
    started = (record for record in oldest if record.run_id and record.may_have_effect)
    return [record for record in started if not caller.has_written(record)]


_AFTER_AN_EDIT = (
    (_interrupted_under_other_code, "that was interrupted, and had other arguments"),
    (_with_ignored_changes, "it may differ only in what its ignore_changes names"),
    (_with_other_defaults, "a default has changed, or a parameter was removed"),
)

# ------------------------------------------------- when our values are others


def _pieces_of_id(caller: Caller) -> tuple[str, str]:
    """Return the start and the end of the run's id, since code may have shortened it."""
    return caller.run_id[:_ID_START], caller.run_id[-_ID_END:]


def _with_earlier_id(caller: Caller, call: OperationCall) -> Iterable[Recorded]:
    records = _namesakes(caller, call)
    if caller.generated_values is not None and caller.generated_values.are_uncertain:
        return records  # draws may explain the other differences
    pieces = _pieces_of_id(caller)
    return (record for record in records if _differs_only_in(pieces, call, record))


def _differs_only_in(texts: tuple[str, ...], call: OperationCall, recorded: Recorded) -> bool:
    parts = (repr(part).lower() for part in (call.differing(recorded) or {}).values())
    return all(any(text in part for text in texts) for part in parts)


def _with_shifted_generated_values(caller: Caller, call: OperationCall) -> Iterable[Recorded]:
    if caller.generated_values is None or not caller.generated_values.are_uncertain:
        return ()
    return filter(caller.generated_values.may_have_shifted, _namesakes(caller, call))
