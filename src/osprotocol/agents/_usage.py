"""A budget needs the usage of each response. A stream of Chat Completions has it only on request."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Hashable, Iterator
from typing import TypeVar

from osprotocol._runtime.adapters import workflow_run

T = TypeVar("T")
_OPTION_NAMES = ("stream_options", "include_usage")
_INVALID_REQUEST = (400, 422)


def has_budget() -> bool:
    """Whether a budget limits the run whose code or step executes here."""
    run = workflow_run()
    return run is not None and run.has_budget


def warn_of_missing_usage(model: str | None) -> None:
    """Tell a run with a budget that a response did not count."""
    run = workflow_run()
    if run is not None and run.has_budget:
        problem = f"a response of model {model or 'unknown'!r} has no usage, so it does not count toward the budget"
        run.warn(f"{problem}; let the model and its server report usage, which some do only without streaming")


def names_usage_option(error: Exception) -> bool:
    """Whether an error is about the request for usage."""
    return any(name in str(error) for name in _OPTION_NAMES)


class _Rejecting(set[Hashable]):
    """The models whose servers have rejected the option in this pass."""


class UsageRequest:
    """Streams a response with its usage, or without it if the server rejects that option.

    Args:
        model: tells it from other models and servers of the run.
    """

    def __init__(self, model: Hashable) -> None:
        run = workflow_run()
        self._model = model
        self._rejecting = _Rejecting() if run is None else run.local(_Rejecting)
        self._has_begun = False
        self._is_rejected = False

    async def stream(
        self, asking: Callable[[], AsyncIterator[T]], plain: Callable[[], AsyncIterator[T]]
    ) -> AsyncIterator[T]:
        """Yield the chunks of the request that is `asking` for usage, or else of the `plain` one."""
        if self._model not in self._rejecting:
            try:
                async for chunk in asking():
                    self._has_begun = True
                    yield chunk
            except Exception as error:
                if not self._note_failure(error):
                    raise
            else:
                return
        async for chunk in plain():
            yield chunk
        self._remember_rejection()

    def stream_blocking(self, asking: Callable[[], Iterator[T]], plain: Callable[[], Iterator[T]]) -> Iterator[T]:
        """Likewise, in a thread."""
        if self._model not in self._rejecting:
            try:
                for chunk in asking():
                    self._has_begun = True
                    yield chunk
            except Exception as error:
                if not self._note_failure(error):
                    raise
            else:
                return
        yield from plain()
        self._remember_rejection()

    def _note_failure(self, error: Exception) -> bool:
        """Return whether the option may be the cause. If something else is, the plain request fails too."""
        if self._has_begun:
            return False
        self._is_rejected = names_usage_option(error)
        is_invalid = getattr(error, "status_code", None) in _INVALID_REQUEST
        has_other_cause = getattr(error, "param", None) or getattr(error, "code", None) == "context_length_exceeded"
        return self._is_rejected or (is_invalid and not has_other_cause)

    def _remember_rejection(self) -> None:
        """Only once the plain request has worked: an error may name the option because it quotes the whole request."""
        if self._is_rejected:
            self._rejecting.add(self._model)
