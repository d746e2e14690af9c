"""Makes code that tests or discards a *denial*, an approval that was rejected or has expired, act as `require()`.

- A truth test reaches `require_tested` through `Approval.__bool__`.
- For a discard, the operation that returns the denial calls `require_if_discarded`. That follows the denial outward
  through the functions and groups that wait for it, until one of them may read the verdict or discards it.
- A child run whose code only returns a denial stores an `UnreadDenial` marker. Its parent goes on from there, in
  `require_if_discarded_from_child`.

The answer depends only on the code and the journal, so a first pass and a replay agree.
"""

import asyncio
from collections.abc import Iterable, Iterator
from types import FrameType
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from osprotocol._introspection.approval_uses import Path, use_of_result
from osprotocol._introspection.stacks import current_line, frames_of, frames_of_branch
from osprotocol._introspection.user_code import is_user_frame
from osprotocol._legacy.rejections import was_ignored
from osprotocol._lifecycle.formats import DENIALS
from osprotocol._lifecycle.positions import host_of, next_position, numbers_of
from osprotocol._runtime.core.attempt import Attempt, executing_attempt
from osprotocol._runtime.core.branches import Branch, BranchGroup, own_frames
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.hosting.hosted import hosting
from osprotocol._runtime.replay.records import may_hold_denial
from osprotocol._runtime.stored.markers import RaisedDenial, UnreadDenial
from osprotocol._store.interface import Reader
from osprotocol.errors import ApprovalRejectedError
from osprotocol.protocol.request import Approval
from osprotocol.workflow import OwnCode, running

_DISCARDS = "discards it, which acts as .require(); read .approved to go on"
_TESTS = "tests it, which acts as .require(); read .approved to go on, and test for None with 'is not None'"


class _AdviceByError(WeakKeyDictionary[ApprovalRejectedError, str]):
    """What to change, for each error of a test or discard. In the error, a line number would become part of digests."""


class _Unread(NamedTuple):
    """Where a denial ends up whose verdict no code of the run can read.

    Attributes:
        discarded_in: the frame that discards it; None if the workflow returns it.
        collector: the outermost group on the way that would turn an exception of its branch into a result.
    """

    discarded_in: FrameType | None
    collector: BranchGroup | None


def cancel_reason_for(attempt: Attempt, error: ApprovalRejectedError) -> str:
    """Return the reason with which a run is cancelled whose code has not caught this error."""
    advice = attempt.local(_AdviceByError).get(error)
    if advice is None:
        return error.reason or f"approval {error.outcome}"
    return f"approval {error.outcome}{f': {error.reason}' if error.reason else ''}; {advice}"


def ending_with(attempt: Attempt, error: BaseException) -> str:
    """Describe any error of the code for a mismatch. That of a test or discard comes with its line."""
    advice = attempt.local(_AdviceByError).get(error) if isinstance(error, ApprovalRejectedError) else None
    return f"it raised {summary_of(error)}" + (f"; {advice}" if advice else "")


def require_tested(denial: Approval) -> None:
    """Raise the error of a denial whose truth is being tested, in any code that has a run's context variables."""
    attempt, position = executing_attempt.get(), None
    frame = next(filter(is_user_frame, frames_of_branch()), None)
    if attempt is not None and isinstance(running.get(), OwnCode) and not attempt.claim.is_over:
        position = _current_position(attempt)
    if attempt is None or position is None or frame is None:
        denial.require()
    elif error := _error_of(attempt, position, denial, _TESTS, frame):
        raise error


def _current_position(attempt: Attempt) -> str | None:
    """Return the position of the calling code's last operation, or of its `ctx.host`; None in any other task."""
    if asyncio._get_running_loop() is not attempt.scheduler.loop:
        return None
    if (branch := attempt.scheduler.current_branch()) is not None:
        return branch.position
    return None if (hosted := hosting.get()) is None else hosted.position


def require_if_discarded(attempt: Attempt, branch: Branch, denial: Approval) -> None:
    """Raise the error of a denial that the branch's operation is about to return, if the code discards it."""
    if (unread := _follow(branch, ())) is not None:
        _act_on(attempt, branch, denial, unread)


def require_if_discarded_from_child(
    attempt: Attempt, branch: Branch, run_id: str, stored: str | bytes, result: Any
) -> None:
    """Do the same for the denials in the result of a child run, unless the child may have read their verdicts."""
    if not may_hold_denial(stored):
        return
    for path, denial in _denials_in(result):
        unread = _follow(branch, path)
        if unread is None or not (unread.discarded_in or attempt.claim.state.parent):
            continue
        # A retry or fork has this marker even if the child run has been deleted.
        is_known = attempt.history.markers.has(next_position(branch.position), RaisedDenial())
        reader = attempt.worker.store.loop_reader
        if is_known or attempt.journal.read(_is_unread_in, reader, run_id, denial):
            _act_on(attempt, branch, denial, unread)


def _denials_in(value: Any, path: Path = ()) -> Iterator[tuple[Path, Approval]]:
    match value:
        case Approval(approved=False):
            yield path, value
        case list() | tuple():
            for index, item in enumerate(value):
                yield from _denials_in(item, (*path, index))
        case dict():
            for item in value.values():
                yield from _denials_in(item, (*path, None))
        case _:
            pass


def _marker_of(denial: Approval) -> UnreadDenial:
    return UnreadDenial(f"{denial.run_id}@{denial.timestamp.isoformat()}")


def _is_unread_in(reader: Reader, run_id: str, denial: Approval) -> bool:
    return bool(reader.rows("marker_of_run", (run_id, _marker_of(denial).name)))


def _follow(branch: Branch, path: Path) -> _Unread | None:
    """Follow a denial that is at `path` in the result of a branch's operation. None means that code may read it."""
    paths, collector = {path}, None
    while True:
        for frame in reversed(list(_waiting_frames(branch))):
            uses = [use_of_result(frame, path) for path in paths]
            if None in uses:
                return None
            paths = {returned for use in uses for returned in use or ()}
            if not paths:
                return _Unread(frame, collector)
        group: BranchGroup | None = branch.group
        if group is None or branch.parent is None:
            return _Unread(None, collector)
        if (place := _place_in_result(branch, group, branch.parent)) is None:
            return None
        paths = {(*place, *path) for path in paths}
        collector = collector if group.stops else group
        branch = branch.parent


def _waiting_frames(branch: Branch) -> Iterable[FrameType]:
    """Return the frames that pass on the result of a branch's operation, outermost first."""
    return own_frames(branch) if branch.calling_task is None else frames_of(branch.calling_task.get_coro())


def _place_in_result(branch: Branch, group: BranchGroup, parent: Branch) -> Path | None:
    """Return where a branch's result is in what its parent receives; None if that is unknown."""
    if parent.hosted is not None:
        return () if branch.calling_task is parent.hosted.main_task else None
    if group.indexes is not None:
        return (group.indexes[numbers_of(f"{branch.base_prefix}1")[-2] - 1],)
    return (1,) if group.is_race else None  # `ctx.first` returns the winner's index and its result


def _act_on(attempt: Attempt, branch: Branch, denial: Approval, unread: _Unread) -> None:
    if unread.discarded_in is None:
        if attempt.claim.state.parent is not None:
            attempt.journal.mark(branch.position, _marker_of(denial))
    elif error := _error_of(attempt, branch.position, denial, _DISCARDS, unread.discarded_in):
        if unread.collector is None:
            raise error
        unread.collector.raise_at_end(error)


def _marker_position(position: str) -> str:
    """Return the position of the `RaisedDenial` for code that follows an operation. Hosted code has no order."""
    return next_position(host_of(position) or position)


def _error_of(
    attempt: Attempt, position: str, denial: Approval, advice: str, frame: FrameType
) -> ApprovalRejectedError | None:
    """Return the error to raise after the operation at `position`; None if an earlier release has gone on there."""
    marker_position = _marker_position(position)
    if not attempt.history.markers.has(marker_position, RaisedDenial()):
        if was_ignored(attempt.cursor, position, denial):
            return None
        attempt.write_buffer.require_format(DENIALS)
        attempt.journal.mark(marker_position, RaisedDenial())
    error = denial._error()
    attempt.local(_AdviceByError)[error] = f"the code at {current_line(frame).location} {advice}"
    return error
