"""What happens when a part of a value is lost: an error or a warning."""

from __future__ import annotations

import warnings

from osprotocol._values.problems import shortened
from osprotocol._values.serialization.roundtrip import Loss
from osprotocol.errors import InvalidValueError


def check_losses(what: str, losses: list[Loss], *, is_input: bool, strict: bool) -> list[str]:
    """The warnings for what is lost of a value, each once.

    Raises:
        InvalidValueError: the workflow is strict, or an input would lose an excluded field.
    """
    first = {loss.text: loss for loss in reversed(losses)}
    distinct = list(reversed(first.values()))
    if rejected := [loss for loss in distinct if strict or (is_input and loss.is_excluded)]:
        raise InvalidValueError(what, shortened([(loss.path, loss.text) for loss in rejected]))
    return [f"{what}: {loss.text}" for loss in distinct]


def warn_of_losses(what: str, losses: list[Loss], *, is_input: bool = False, strict: bool = False) -> None:
    """As `check_losses`, where there is no run yet whose log could have the warnings."""
    for text in check_losses(what, losses, is_input=is_input, strict=strict):
        warnings.warn(text, RuntimeWarning, stacklevel=2)
