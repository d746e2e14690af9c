"""Adds the tokens and cost of LangChain model responses to the running step, so that they count for the budget."""

from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import BaseMessage
from langchain_core.outputs import ChatGeneration, LLMResult
from langchain_core.tracers.context import register_configure_hook

from osprotocol.agents._hosted import setting
from osprotocol.agents._prices import spend
from osprotocol.agents._usage import warn_of_missing_usage
from osprotocol.context import CurrentStep

_PRICE_NAME_BY_PROVIDER = {
    "google_genai": "google",
    "google_vertexai": "google",
    "bedrock_converse": "aws",
    "mistralai": "mistral",
}
"""Maps LangChain's name for a provider to its name in the price list, where the two differ."""


def spend_on(step: CurrentStep, message: BaseMessage, model: str | None = None) -> None:
    """Add the tokens and cost of a model's response to a step, or warn if the response has no usage.

    Args:
        step: the step that called the model.
        message: the response.
        model: the name of the model, used if the response does not name it.
    """
    usage = getattr(message, "usage_metadata", None)
    if not usage:
        warn_of_missing_usage(model)
        return
    if "input_tokens" not in usage:  # The response had no usage, and LangChain's cache has only added a cost of 0.
        return
    metadata, input_details = message.response_metadata, usage.get("input_token_details") or {}
    provider = metadata.get("model_provider")
    spend(
        step,
        metadata.get("model_name") or metadata.get("model") or model,
        input_tokens=usage["input_tokens"],
        # Some providers count reasoning tokens only in the total.
        output_tokens=max(usage["output_tokens"], usage["total_tokens"] - usage["input_tokens"]),
        cache_read_tokens=input_details.get("cache_read") or 0,
        cache_write_tokens=input_details.get("cache_creation") or 0,
        provider=_PRICE_NAME_BY_PROVIDER.get(provider, provider),
        usd=usage.get("total_cost"),  # 0 for an answer from LangChain's cache
    )


class _UsageMeter(BaseCallbackHandler):
    """A LangChain callback handler that charges each chat model response to a step."""

    raise_error = run_inline = True

    def __init__(self, step: CurrentStep) -> None:
        self._step = step
        self._model_by_run: dict[UUID, str | None] = {}

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: UUID, **kwargs: Any) -> None:
        self._model_by_run[run_id] = (kwargs.get("metadata") or {}).get("ls_model_name")

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **kwargs: Any) -> None:
        model = self._model_by_run.pop(run_id, None)
        # Each candidate of a response reports the usage of all, so count only the first.
        for first, *_ in filter(None, response.generations):
            if isinstance(first, ChatGeneration):
                spend_on(self._step, first.message, model)


_meter: ContextVar[_UsageMeter | None] = ContextVar("osprotocol_langchain_meter", default=None)
# LangChain adds the handler in this variable, if there is one, to the callbacks of everything that starts.
register_configure_hook(_meter, inheritable=False)


def metering(step: CurrentStep) -> AbstractContextManager[None]:
    """Charge each chat model call that starts in the block to a step. In nested blocks, a call counts only once."""
    return setting(_meter, _UsageMeter(step))
