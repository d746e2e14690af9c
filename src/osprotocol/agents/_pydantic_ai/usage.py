"""Measures the token usage of a Pydantic AI step, for the run's budget and for replay.

Pydantic AI adds up an agent run's usage in one `RunUsage` object, against which it checks `UsageLimits`. A tool adds to
that object when it runs a *delegate*, another agent, with ``usage=ctx.usage``. A replay skips the tool, so `metered`
notes the additions, and `_pydantic_ai/context.py` stores and repeats them. Separately, `spend_response` charges each
model response to the workflow run's budget.
"""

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
    """The usage that one step has added.

    Attributes:
        usage: the agent run's shared usage object.
        added: the step's additions to that object, by field name.
        spent: the usage that `spend_response` has already charged to the budget during this try.
    """

    usage: RunUsage
    added: dict[str, Any]
    spent: RunUsage = field(default_factory=RunUsage)


_meter: ContextVar[_Meter | None] = ContextVar("osprotocol_usage_meter", default=None)
_step_count_by_usage_id: Counter[int] = Counter()
"""How many running steps meter each usage object, by the object's `id`."""


@contextmanager
def metered(usage: RunUsage, added: dict[str, Any]) -> Iterator[None]:
    """Accumulate in `added` what the current step adds to `usage`, and charge any uncharged part to the budget.

    Concurrent steps and other agents add to the same object, and each must see the others' additions for its limits.
    Neither a copy nor a difference can therefore show which step added what. Instead, while any step is metered, the
    object's class is swapped for a subclass that reports each change to the current task's meter.
    """
    # `added` may already hold the usage of earlier tries, which is not charged again.
    before, meter = as_usage(added), _Meter(usage, added)
    token = _meter.set(meter)
    _step_count_by_usage_id[id(usage)] += 1
    # The first step to arrive swaps the class, and the last to leave restores it.
    if _step_count_by_usage_id[id(usage)] == 1:
        usage.__class__ = _reporting_subclass(cast(Any, type(usage)))
    try:
        yield
    finally:
        _meter.reset(token)
        _step_count_by_usage_id[id(usage)] -= 1
        if not _step_count_by_usage_id[id(usage)]:
            del _step_count_by_usage_id[id(usage)]
            # Restore the original class, which is the base of the reporting subclass.
            usage.__class__ = type(usage).__mro__[1]
        if added:
            _spend_uncharged(as_usage(added) - before - meter.spent)


def as_usage(added: dict[str, Any]) -> RunUsage:
    """Convert the additions that `metered` has noted to a `RunUsage`."""
    return RunUsage(**added | {"details": dict(added.get("details", {}))})


@cache
def _reporting_subclass(base: Any) -> Any:
    """Return a subclass of the usage class `base` that reports changes to the current meter.

    Its instances are copied, pickled and compared as instances of `base`, so that the subclass does not leak.
    """

    def set_attribute(self: RunUsage, name: str, value: Any) -> None:
        meter = _meter.get()
        if meter is not None and meter.usage is self and isinstance(value, int | float | Decimal):
            # Note the difference between the field's new and old values. The old one may be None.
            meter.added[name] = meter.added.get(name, 0) + value - (getattr(self, name, 0) or 0)
        base.__setattr__(self, name, value)

    def incr(self: RunUsage, incr_usage: RunUsage | RequestUsage) -> None:
        base.incr(self, incr_usage)
        if (meter := _meter.get()) is not None and meter.usage is self:
            # `incr` changes the `details` dict in place, which `set_attribute` does not see.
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


def _is_metering_supported() -> bool:
    """Return whether `metered` works with the installed Pydantic AI. This is checked on import."""
    added: dict[str, Any] = {}
    with suppress(TypeError, AttributeError), metered(usage := RunUsage(), added):
        usage.incr(RunUsage(requests=1))
    return added.get("requests") == 1


def spend_response(step: CurrentStep, response: ModelResponse) -> None:
    """Charge a model response to the budget of the step's run."""
    usage, usd = response.usage, response.usage.cost
    if usd is None:
        with suppress(LookupError, ValueError):  # `spend` warns if the price is unknown.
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
    # If this is a delegate's response inside a tool's step, keep `metered` from charging it again.
    if (meter := _meter.get()) is not None:
        meter.spent.incr(RunUsage(input_tokens=usage.input_tokens, output_tokens=usage.output_tokens, cost=usd))


def _spend_uncharged(uncharged: RunUsage) -> None:
    """Charge the usage that a step has added but `spend_response` has not seen.

    It comes from delegates without `Durable`, whose requests show only in the shared usage object.
    """
    if uncharged.total_tokens > 0:
        usd = None if uncharged.cost is None else max(float(uncharged.cost), 0)
        input_tokens, output_tokens = max(uncharged.input_tokens, 0), max(uncharged.output_tokens, 0)
        # The text stands in for the model's name, which is unknown here.
        spend(current_step(), "of a delegate", input_tokens=input_tokens, output_tokens=output_tokens, usd=usd)


# Fail on import with a version of Pydantic AI for which metering does not work.
require_internal(_is_metering_supported(), "pydantic-ai-slim", "a RunUsage whose changes can be observed")
