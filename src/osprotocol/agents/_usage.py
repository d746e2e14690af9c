"""Obtains the token usage of streamed model responses, which a run's budget needs.

OpenAI's Chat Completions API reports the usage of a stream only if the request has the option
``stream_options={"include_usage": True}``. Some compatible servers reject that option. `UsageRequest` therefore tries
with the option and falls back to a request without it. The adapters for LangGraph and the OpenAI Agents SDK use it.
"""

from collections.abc import AsyncIterator, Callable, Hashable, Iterator

from osprotocol._runtime.adapters import workflow_run

_OPTION_NAMES = ("stream_options", "include_usage")
_INVALID_REQUEST_STATUSES = (400, 422)
"""The HTTP status codes with which servers reject an invalid request."""


def has_budget() -> bool:
    """Return whether the current run is limited by a budget. False outside a run."""
    run = workflow_run()
    return run is not None and run.has_budget


def warn_of_missing_usage(model: str | None) -> None:
    """Warn that a response had no usage and was not counted, if the current run has a budget."""
    run = workflow_run()
    if run is not None and run.has_budget:
        problem = f"a response of model {model or 'unknown'!r} has no usage, so it does not count toward the budget"
        run.warn(f"{problem}; let the model and its server report usage, which some do only without streaming")


def mentions_usage_option(error: Exception) -> bool:
    """Return whether an error's message mentions the option that requests usage."""
    return any(name in str(error) for name in _OPTION_NAMES)


class _RejectingModels(set[Hashable]):
    """The models whose servers have rejected the usage option in this pass."""


class UsageRequest:
    """One streamed model request, which asks for usage unless the server rejects that option.

    Args:
        model: a key that distinguishes this model and its server from the others that the run uses.
    """

    def __init__(self, model: Hashable) -> None:
        run = workflow_run()
        self._model = model
        self._rejecting_models = _RejectingModels() if run is None else run.local(_RejectingModels)
        self._has_begun = False
        """Whether a chunk has been yielded. After that, a second request would duplicate output."""
        self._is_rejected = False
        """Whether the first request failed with an error that mentions the usage option."""

    async def stream[T](
        self, asking: Callable[[], AsyncIterator[T]], plain: Callable[[], AsyncIterator[T]]
    ) -> AsyncIterator[T]:
        """Yield the chunks of the response.

        Args:
            asking: makes the request with the usage option.
            plain: makes the request without the option, as the fallback.
        """
        if self._model not in self._rejecting_models:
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

    def stream_blocking[T](self, asking: Callable[[], Iterator[T]], plain: Callable[[], Iterator[T]]) -> Iterator[T]:
        """Yield the chunks of the response like `stream`, for a synchronous client."""
        if self._model not in self._rejecting_models:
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
        """Note an error of the first request, and return whether to try again without the usage option.

        The option is suspected if the error mentions it, or if the server calls the request invalid without naming
        another cause. A wrong guess costs one more request, which then fails too.
        """
        if self._has_begun:
            return False
        self._is_rejected = mentions_usage_option(error)
        is_invalid = getattr(error, "status_code", None) in _INVALID_REQUEST_STATUSES
        has_other_cause = getattr(error, "param", None) or getattr(error, "code", None) == "context_length_exceeded"
        return self._is_rejected or (is_invalid and not has_other_cause)

    def _remember_rejection(self) -> None:
        """Omit the usage option for this model for the rest of the pass, if the first error mentioned the option.

        Call this only after the fallback has succeeded: an error may mention the option merely because it quotes the
        whole request.
        """
        if self._is_rejected:
            self._rejecting_models.add(self._model)
