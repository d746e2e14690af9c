"""What a request to a model has cost. The prices are those of the installed release of genai-prices."""

from __future__ import annotations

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
    """Add a request to what a step has spent.

    Args:
        step: made the request.
        model: its name, also as ``provider:name`` or ``provider/name``.
        input_tokens: including those that were read from a cache or written to it.
        output_tokens: including those of reasoning.
        cache_read_tokens: of the input.
        cache_write_tokens: of the input.
        provider: its id in genai-prices. Default: the one that is known for the model.
        usd: the cost, if the provider has told it.
    """
    tokens = input_tokens + output_tokens
    if not (tokens or usd):  # the frameworks put zeros where usage is missing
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
    *prefixes, name = model.replace(":", "/", 1).split("/")
    for reference, by in dict.fromkeys(
        [(model, provider), *((name, one) for one in prefixes), (model, None), (name, None)]
    ):
        with suppress(LookupError, ValueError):
            return calc_price(usage, reference, provider_id=by).total_price
    return None
