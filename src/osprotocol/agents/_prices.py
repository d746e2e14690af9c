"""Computes the cost of a model request, and charges it to the run's budget.

Most providers report only tokens, but a budget may be in dollars. The adapters call `spend` after each response. Prices
come from the installed release of the package genai-prices.
"""

from contextlib import suppress
from decimal import Decimal

from genai_prices import Usage, calc_price

from osprotocol._runtime.adapters import warn_if_dollars_count
from osprotocol.agents._usage import warn_of_missing_usage
from osprotocol.context import CurrentStep


def spend(
    step: CurrentStep,
    model: str | None,
    *,
    input_tokens: int,
    output_tokens: int,
    cache_read_tokens: int = 0,
    cache_write_tokens: int = 0,
    provider: str | None = None,
    usd: float | Decimal | None = None,
) -> None:
    """Add the tokens and the cost of a model request to a step's spending.

    If the usage or the price is unknown, it counts as zero, and a run whose budget depends on it gets a warning.

    Args:
        step: the running step that made the request.
        model: the model's name, which may have the form ``provider:name`` or ``provider/name``; None if unknown.
        input_tokens: all input tokens, including those read from a cache or written to it.
        output_tokens: all output tokens, including those for reasoning.
        cache_read_tokens: how many of the input tokens were read from a cache.
        cache_write_tokens: how many of the input tokens were written to a cache.
        provider: the provider's id in genai-prices. By default, it is inferred from the model.
        usd: the cost, if the provider has reported it. By default, it is computed from the tokens.
    """
    tokens = input_tokens + output_tokens
    if not (tokens or usd):  # The frameworks report zeros when a response has no usage.
        warn_of_missing_usage(model)
        usd = 0
    if usd is None and model:
        cached = {"cache_read_tokens": cache_read_tokens or None, "cache_write_tokens": cache_write_tokens or None}
        usd = _price(Usage(input_tokens=input_tokens, output_tokens=output_tokens, **cached), model, provider)
    if usd is None:
        problem = f"no price is known for model {model!r}, so its requests do not count toward a budget in dollars"
        warn_if_dollars_count(step, f"{problem}; upgrade genai-prices, or use Budget(tokens=...)")
    step.spend(usd=usd or 0, tokens=tokens)


def _price(usage: Usage, model: str, provider: str | None) -> Decimal | None:
    """Return the price of a request in dollars, or None if genai-prices does not know the model.

    The first lookup that succeeds wins. For ``openrouter:openai/gpt-4o``, the order is: the full name with `provider`;
    ``gpt-4o`` with the provider ``openrouter``, then with ``openai``; and both names without a provider.
    """
    *prefixes, name = model.replace(":", "/", 1).split("/")
    # `dict.fromkeys` removes duplicates and keeps the order.
    for model_ref, provider_id in dict.fromkeys(
        [(model, provider), *((name, prefix) for prefix in prefixes), (model, None), (name, None)]
    ):
        with suppress(LookupError, ValueError):
            return calc_price(usage, model_ref, provider_id=provider_id).total_price
    return None
