"""Ends a chapter of a run."""

from __future__ import annotations

from typing import Any, NoReturn

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded
from osprotocol._runtime.operations.requests.unread_rejections import pass_rejections
from osprotocol._runtime.signals import ChapterEnded
from osprotocol.errors import InvalidOptionError

_NAME = "continue_with"


async def end_chapter(attempt: Attempt, branch: Branch, args: tuple[Any, ...], kwargs: dict[str, Any]) -> NoReturn:
    """End the chapter at the next position of a branch.

    Raises:
        InvalidValueError: the arguments do not fit the workflow's parameters.
        InvalidOptionError: it is inside a block of `ctx.saga`.
        ChapterEnded: in every other case.
    """
    if attempt.sagas is not None and attempt.sagas.is_in_block(branch.position):
        raise InvalidOptionError("ctx.continue_with", "would lose the undos of ctx.saga(); call it after the block")
    data, losses = attempt.claim.workflow.parameters.dump_with_losses(args, kwargs)
    attempt.write_buffer.require_format_of(data)
    position = branch.next_position()
    is_new = check_recorded(attempt, position, OperationCall("value", _NAME)) is None
    await pass_rejections(attempt, branch, "its next chapter", is_new=is_new)  # which would not know of them
    if is_new and losses:  # only for a new call: an earlier release may have accepted a recorded one
        report_losses(attempt, attempt.claim.workflow.parameters.what, list(losses), is_input=True)
    if not branch.is_stopped:
        attempt.cursor.set_continuing((*attempt.cursor.continuing, position))
    if is_new:
        # An earlier cancel is delivered here. The record keeps a replay from waiting for a later one.
        await attempt.pass_boundary(branch, durable=False)
        attempt.journal.record(c.Entry("value.recorded", position, _NAME))
    raise ChapterEnded(data)
