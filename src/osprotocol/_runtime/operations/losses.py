"""Reports the *losses* of a value that a run stores, as warnings in the run's log or as an error.

A loss is a way in which a value comes back changed after it is written as JSON and read again, such as an object that
loses an attribute. The code only ever gets the value that was read back, so its author should know.
"""

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._values.serialization.losses import check_losses
from osprotocol._values.serialization.roundtrip import Loss


def report_losses(
    attempt: Attempt, what: str, losses: list[Loss], *, is_input: bool = False, strict: bool = False
) -> None:
    """Log a warning for each loss that the run's log does not have yet. This may be called from any thread.

    Args:
        attempt: the attempt that stores the value.
        what: how messages name the value, for example "result of step 'load'".
        losses: the value's losses.
        is_input: whether the value is the input of a run.
        strict: whether to raise instead of warning, even if the attempt's own workflow is not strict.

    Raises:
        InvalidValueError: `strict` is set or the run's workflow is strict, or an input would lose an excluded field.
    """
    for warning in check_losses(what, losses, is_input=is_input, strict=strict or attempt.claim.workflow.strict):
        attempt.claim.warn_once(warning)
