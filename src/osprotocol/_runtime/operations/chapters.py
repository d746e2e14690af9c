"""Implements `ctx.continue_with`, which ends the current chapter of a run.

A chapter is a part of a run with its own input and an empty history, like Temporal's continue-as-new. It keeps the
journal of a long run short. This module records the call and raises `ChapterEnded` to leave the workflow's function.
The worker then starts the next chapter (`_engine/worker/completer.py`).
"""

from __future__ import annotations

from typing import Any, NoReturn

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded
from osprotocol._runtime.operations.requests.unread_rejections import settle_unread_rejections
from osprotocol._runtime.signals import ChapterEnded
from osprotocol.errors import InvalidOptionError

_RECORD_NAME = "continue_with"


async def end_chapter(attempt: Attempt, branch: Branch, args: tuple[Any, ...], kwargs: dict[str, Any]) -> NoReturn:
    """End the chapter at the branch's next position. `args` and `kwargs` are the input of the next chapter.

    Raises:
        InvalidValueError: the arguments do not fit the workflow's parameters.
        InvalidOptionError: the call is inside a block of `ctx.saga`.
        ChapterEnded: in every other case.
    """
    if attempt.sagas is not None and attempt.sagas.is_in_block(branch.position):
        raise InvalidOptionError("ctx.continue_with", "would lose the undos of ctx.saga(); call it after the block")
    data, losses = attempt.claim.workflow.parameters.dump_with_losses(args, kwargs)
    attempt.write_buffer.require_format_of(data)
    position = branch.next_position()
    is_new = check_recorded(attempt, position, OperationCall("value", _RECORD_NAME)) is None
    # Settle rejected approvals that the code has ignored now, because the next chapter would not know of them.
    await settle_unread_rejections(attempt, branch, "its next chapter", is_new=is_new)
    if is_new and losses:  # only for a new call: an earlier release may have accepted a recorded one
        report_losses(attempt, attempt.claim.workflow.parameters.what, list(losses), is_input=True)
    # The next chapter's input is fixed now, so whatever other branches change from here on is lost.
    if not branch.is_stopped:
        attempt.cursor.set_continue_positions((*attempt.cursor.continue_positions, position))
    if is_new:
        # A cancel that has already arrived is delivered at this boundary. Once the call is recorded, a replay skips the
        # boundary, so that a later cancel is not delivered here.
        await attempt.pass_boundary(branch, durable=False)
        attempt.journal.record(c.Entry("value.recorded", position, _RECORD_NAME))
    raise ChapterEnded(data)
