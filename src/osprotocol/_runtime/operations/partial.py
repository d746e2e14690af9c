"""What `ctx.map(..., finish=True)` raises when some of its items failed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._runtime.failures import is_terminal, summary_of
from osprotocol.errors import ChildFailedError, PartialFailureError, StepFailedError

_ITEM_CHARACTERS = 60
_SHOWN = 10
"""A traceback of thousands of failures is made for long, and read by nobody."""


def check_finished(run_id: str, items: Sequence[Any], outcomes: list[Any]) -> list[Any]:
    """The outcomes of a map, if none is a failure.

    Raises:
        PartialFailureError: with the failures as its cause.
    """
    failures = [(index, one) for index, one in enumerate(outcomes) if isinstance(one, Exception)]
    if not failures:
        return outcomes
    told = tuple((index, _short(items[index]), _summary(one)) for index, one in failures)
    error = PartialFailureError(run_id, len(items), told)
    error.results = outcomes
    error.__osp_terminal__ = all(is_terminal(one) for _, one in failures)  # type: ignore[attr-defined]
    shown = [one for _, one in failures[:_SHOWN]]
    raise error from ExceptionGroup(f"{len(shown)} of the {len(failures)} failures", shown)


def _short(item: Any) -> str:
    try:
        text = repr(item)
    except Exception as failed:  # noqa: BLE001 - the user's code may raise anything
        text = f"(its text cannot be had: {type(failed).__name__})"
    return text if len(text) <= _ITEM_CHARACTERS else f"{text[:_ITEM_CHARACTERS]}…"


def _summary(error: Exception) -> str:
    if isinstance(error, StepFailedError | ChildFailedError):
        return f"{error.error_type}: {error.message}"
    return summary_of(error)
