"""Whether the code that executes now only repeats itself, so that its logs and spans would be duplicates."""

from __future__ import annotations

from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.core.branches import hosted_code
from osprotocol.context import CurrentStep
from osprotocol.workflow import running


def is_repeating() -> bool:
    """Return whether workflow code is being replayed here, or unwound to be replayed later.

    That never holds for a step, a callback, or a task that has only inherited the context variables of such code.
    """
    attempt, code = executing_attempt.get(), running.get()
    if attempt is None or code is None or isinstance(code, CurrentStep):
        return False
    branch, hosted = attempt.scheduler.branch_here(), hosted_code.get()
    if branch is None and (hosted is None or hosted.is_over):
        return False
    return attempt.claim.is_over or not attempt.journal.is_new(branch)
