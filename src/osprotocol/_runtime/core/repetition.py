"""Whether the code that executes now only repeats itself, so that its logs and spans would be duplicates."""

from __future__ import annotations

from osprotocol._runtime.core.awaitables import hosting
from osprotocol._runtime.core.running_steps import executing_attempt
from osprotocol.context import CurrentStep
from osprotocol.workflow import running


def is_repeating() -> bool:
    """Return whether workflow code is being replayed here, or unwound to be replayed later.

    That never holds for a step, a callback, or a task that has only inherited the context variables of such code.
    """
    attempt, code = executing_attempt.get(), running.get()
    if attempt is None or code is None or isinstance(code, CurrentStep):
        return False
    branch, hosted = attempt.branch_here(), hosting.get()
    if branch is None and (hosted is None or hosted.is_over):
        return False
    return attempt.unwinding or not attempt.is_new(branch)
