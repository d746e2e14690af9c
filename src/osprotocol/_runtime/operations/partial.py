"""What `ctx.map(..., finish=True)` raises when some of its items failed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._runtime.failures import is_terminal, summary_of
from osprotocol.errors import ChildFailedError, PartialFailureError, StepFailedError

_ITEM_CHARACTERS = 60
_FAILURES_SHOWN = 10
"""Failures in the exception group. A traceback of thousands is slow to format, and too long to read."""


def check_finished(run_id: str, items: Sequence[Any], outcomes: list[Any]) -> list[Any]:
    """Return the outcomes of a map, if none is a failure.

    Raises:
        PartialFailureError: with the failures as its cause.
    """
    failures = [(index, one) for index, one in enumerate(outcomes) if isinstance(one, Exception)]
    if not failures:
        return outcomes
    summaries = tuple((index, _short_repr(items[index]), _summary(one)) for index, one in failures)
    error = PartialFailureError(run_id, len(items), summaries)
    error.results = outcomes
    error.__osp_terminal__ = all(is_terminal(one) for _, one in failures)  # type: ignore[attr-defined]
    shown = [one for _, one in failures[:_FAILURES_SHOWN]]
    raise error from ExceptionGroup(f"{len(shown)} of the {len(failures)} failures", shown)


def _short_repr(item: Any) -> str:
    try:
        text = repr(item)
    except Exception as failed:  # noqa: BLE001 - the user's code may raise anything
        text = f"(its text cannot be had: {type(failed).__name__})"
    return text if len(text) <= _ITEM_CHARACTERS else f"{text[:_ITEM_CHARACTERS]}…"


def _summary(error: Exception) -> str:
    if isinstance(error, StepFailedError | ChildFailedError):
        return f"{error.error_type}: {error.message}"
    return summary_of(error)
