"""Reports what a value loses when a run stores it: as one warning in the run's log, or as an error."""

from __future__ import annotations

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._values.serialization.losses import check_losses
from osprotocol._values.serialization.roundtrip import Loss


def report_losses(
    attempt: Attempt, what: str, losses: list[Loss], *, is_input: bool = False, strict: bool = False
) -> None:
    """Warn of each loss that is not in the run's log yet, from any thread.

    Raises:
        InvalidValueError: `strict` is set or the run's workflow is strict, or an input would lose an excluded field.
    """
    for text in check_losses(what, losses, is_input=is_input, strict=strict or attempt.claim.workflow.strict):
        attempt.claim.warn_once(text)
