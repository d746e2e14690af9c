"""Decides whether the losses of a stored value are warnings or errors.

A *loss* is a part that will not come back when the value is loaded, although the rest is usable, such as a private
attribute of a model. It is normally a warning. It is an error in a strict workflow, and when a field of an input is
excluded from JSON, because the workflow would never see what its caller passed.

`roundtrip.py` finds the losses, by comparing a value with what is read back from its JSON.
"""

import warnings

from osprotocol._values.problems import shorten_problems
from osprotocol._values.serialization.roundtrip import Loss
from osprotocol.errors import InvalidValueError


def check_losses(what: str, losses: list[Loss], *, is_input: bool, strict: bool) -> list[str]:
    """Return one warning for each distinct loss of a value, unless a loss is an error.

    Args:
        what: how messages name the value, for example "result of step 'load'".
        losses: the losses. Those with the same text, as in the items of a list, count once.
        is_input: whether the value is the input of a run.
        strict: whether the workflow has ``strict=True``.

    Raises:
        InvalidValueError: the workflow is strict, or an input would lose an excluded field.
    """
    # In reverse, earlier losses overwrite later ones, so each text keeps the path where it first occurred.
    first_by_text = {loss.text: loss for loss in reversed(losses)}
    distinct = list(reversed(first_by_text.values()))
    if rejected := [loss for loss in distinct if strict or (is_input and loss.is_excluded)]:
        raise InvalidValueError(what, shorten_problems([(loss.path, loss.text) for loss in rejected]))
    return [f"{what}: {loss.text}" for loss in distinct]


def warn_of_losses(what: str, losses: list[Loss], *, is_input: bool = False, strict: bool = False) -> None:
    """Issue the warnings of `check_losses` as `RuntimeWarning`s, for callers that have no run's log to write to."""
    for text in check_losses(what, losses, is_input=is_input, strict=strict):
        warnings.warn(text, RuntimeWarning, stacklevel=2)
