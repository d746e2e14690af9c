"""What a step of Pydantic AI uses: it counts for the budget of the run, and for `UsageLimits` again on replay."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cache
from typing import Any, cast

from pydantic_ai.messages import ModelResponse
from pydantic_ai.usage import RequestUsage, RunUsage

from osprotocol.agents._internals import require_internal
from osprotocol.agents._prices import spend
from osprotocol.context import CurrentStep, current_step


@dataclass
class _Meter:
    """What one step has added to a usage, and how much of that is in the budget already."""

    usage: RunUsage
    added: dict[str, Any]
    spent: RunUsage = field(default_factory=RunUsage)


_meter: ContextVar[_Meter | None] = ContextVar("osprotocol_usage_meter", default=None)
_steps_using: Counter[int] = Counter()


@contextmanager
def metered(usage: RunUsage, added: dict[str, Any]) -> Iterator[None]:
    """Note in `added` what the step that runs here adds to a usage, as a delegate with ``usage=ctx.usage`` does.

    Parallel steps and other agents add to the same object meanwhile, and each must see the others for its limits. So
    neither a copy nor a difference tells whose an addition is: while steps run, the object itself tells.
    """
    before, meter = as_usage(added), _Meter(usage, added)
    token = _meter.set(meter)
    _steps_using[id(usage)] += 1
    if _steps_using[id(usage)] == 1:
        usage.__class__ = _telling(cast(Any, type(usage)))
    try:
        yield
    finally:
        _meter.reset(token)
        _steps_using[id(usage)] -= 1
        if not _steps_using[id(usage)]:
            del _steps_using[id(usage)]
            usage.__class__ = type(usage).__mro__[1]
        if added:
            _spend_rest(as_usage(added) - before - meter.spent)


def as_usage(added: dict[str, Any]) -> RunUsage:
    """What `metered` has noted."""
    return RunUsage(**added | {"details": dict(added.get("details", {}))})


@cache
def _telling(base: Any) -> Any:
    def set_attribute(self: RunUsage, name: str, value: Any) -> None:
        meter = _meter.get()
        if meter is not None and meter.usage is self and isinstance(value, int | float | Decimal):
            meter.added[name] = meter.added.get(name, 0) + value - (getattr(self, name, 0) or 0)
        base.__setattr__(self, name, value)

    def incr(self: RunUsage, incr_usage: RunUsage | RequestUsage) -> None:
        base.incr(self, incr_usage)
        if (meter := _meter.get()) is not None and meter.usage is self:
            details = meter.added.setdefault("details", {})
            details.update({name: details.get(name, 0) + more for name, more in incr_usage.details.items()})

    def copied(self: RunUsage) -> RunUsage:
        plain: RunUsage = base.__new__(base)
        vars(plain).update(vars(self), details=dict(self.details))
        return plain

    members = {
        "__setattr__": set_attribute,
        "incr": incr,
        "__copy__": copied,
        "__reduce_ex__": lambda self, protocol: copied(self).__reduce_ex__(protocol),
        "__eq__": lambda self, other: copied(self) == other,
        "__module__": base.__module__,
    }
    return type(base.__name__, (base,), members)


def _sees_additions() -> bool:
    added: dict[str, Any] = {}
    with suppress(TypeError, AttributeError), metered(usage := RunUsage(), added):
        usage.incr(RunUsage(requests=1))
    return added.get("requests") == 1


def spend_response(step: CurrentStep, response: ModelResponse) -> None:
    """Count an answer of a model for the budget of the run."""
    usage, usd = response.usage, response.usage.cost
    if usd is None:
        with suppress(LookupError, ValueError):  # `spend` tells that the price is not known
            usd = response.cost().total_price
    spend(
        step,
        response.model_name or "unknown",
        input_tokens=usage.input_tokens,
        output_tokens=usage.output_tokens,
        cache_read_tokens=usage.cache_read_tokens,
        cache_write_tokens=usage.cache_write_tokens,
        provider=response.provider_name,
        usd=None if usd is None else float(usd),
    )
    if (meter := _meter.get()) is not None:
        meter.spent.incr(RunUsage(input_tokens=usage.input_tokens, output_tokens=usage.output_tokens, cost=usd))


def _spend_rest(rest: RunUsage) -> None:
    """Delegates without `Durable` are seen only in the usage that they share."""
    if rest.total_tokens > 0:
        usd = None if rest.cost is None else max(float(rest.cost), 0)
        tokens = max(rest.input_tokens, 0), max(rest.output_tokens, 0)
        spend(current_step(), "of a delegate", input_tokens=tokens[0], output_tokens=tokens[1], usd=usd)


require_internal(_sees_additions(), "pydantic-ai-slim", "a RunUsage whose changes can be observed")
