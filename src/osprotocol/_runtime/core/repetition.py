"""Detects whether the workflow code that is executing has executed before.

Every pass calls the workflow's function from the top, so its log lines and spans would be emitted once for each pass.
Logging and tracing call `is_repeating` to drop those duplicates.
"""

from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.core.branches import hosted_code
from osprotocol.context import CurrentStep
from osprotocol.workflow import running


def is_repeating() -> bool:
    """Return whether the caller is workflow code that is being replayed, or unwound to be replayed later.

    The result is False in a step, in a callback, and in a task that has only inherited the context variables of
    workflow code.
    """
    # `running` holds a `CurrentStep` inside a step, and None outside the code of a run.
    attempt, code = executing_attempt.get(), running.get()
    if attempt is None or code is None or isinstance(code, CurrentStep):
        return False
    branch, hosted = attempt.scheduler.current_branch(), hosted_code.get()
    # Workflow code runs in a branch, or in a task of a `ctx.host` that has not ended.
    if branch is None and (hosted is None or hosted.has_ended):
        return False
    # If the claim is over, the code is being unwound. Otherwise it repeats unless it is past all earlier passes.
    return attempt.claim.is_over or not attempt.journal.is_new(branch)
