"""`Budget`, the option that limits a run's spending, and functions that validate and format amounts.

Users pass US dollars. The engine counts them as integers, in billionths of a dollar, called *units*. The names `PARTS`
and `parts_of` refer to these units, not to the parts that a step streams. In the functions, `option` is the name under
which an error reports the value.
"""

from dataclasses import dataclass
from typing import Any, Final
lazy from decimal import Decimal

from osprotocol._foundation import limits
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._options import Options

PARTS: Final = 1_000_000_000
"""The units in one US dollar. Money is counted in whole units, which add up exactly. One token of the cheapest models
costs a few units."""


@dataclass(frozen=True, init=False)
class Budget(Options):
    """What a run and its child runs may spend. When it is spent, the run asks a person before its next step.

    Steps record what they spend with ``current_step().spend(usd=0.12, tokens=4_200)``.

    Survives a crash: the amounts spent, and the request for a larger budget.

    Attributes:
        usd: the budget in US dollars.
        tokens: the budget in language model tokens.
    """

    usd: float | None = None
    tokens: int | None = None

    def __init__(self, usd: float | Decimal | None = None, tokens: int | None = None) -> None:
        """Choose what a run and its child runs may spend. Pass the result as ``budget=``.

        When the budget is spent, the run asks a person before its next step. Pass `usd`, `tokens` or both.

        Example:
            ```python
            @task(budget=Budget(usd=5, tokens=100_000))
            def summarize(text: str) -> str:
                current_step().spend(usd=0.12, tokens=4_200)
                return text[:5]

            execution = await summarize.start("Tokyo is the capital of Japan.")
            await execution.wait()
            print(execution.snapshot.spending.usd)  # 0.12
            ```

        Args:
            usd: the budget in US dollars. Default: no limit on money.
            tokens: the budget in language model tokens. Default: no limit on tokens.
        """
        super().__init__(
            # Validate the amount, round it to whole units, and convert it back to dollars.
            usd=None if usd is None else parts_of(usd, "Budget.usd") / PARTS,
            tokens=None if tokens is None else count_of(tokens, "Budget.tokens"),
        )

    def __post_init__(self) -> None:
        # Pydantic calls this after `__init__`, and also for a budget from JSON, which bypasses `__init__`.
        if self.usd is None and self.tokens is None:
            raise InvalidOptionError("Budget", "needs usd, tokens or both")
        # `parts_of` and `count_of` raise for an invalid amount. They allow 0, which is valid for spending but not for a
        # budget.
        if self.usd is not None and not parts_of(self.usd, "Budget.usd"):
            raise InvalidOptionError("Budget.usd", "must be more than 0")
        if self.tokens is not None and not count_of(self.tokens, "Budget.tokens"):
            raise InvalidOptionError("Budget.tokens", "must be more than 0")


def parts_of(usd: Any, option: str) -> int:
    """Validate an amount of US dollars, and return it in units of 1 / `PARTS` dollars.

    Raises:
        InvalidOptionError: it is not a number, negative, or over SPENT_USD.
    """
    # Only NaN differs from itself.
    is_number = isinstance(usd, int | float | Decimal) and not isinstance(usd, bool) and usd == usd
    if not is_number or usd < 0:
        raise InvalidOptionError(option, f"must be a number of US dollars, at least 0, not {usd!r:.60}")
    if usd > limits.SPENT_USD:
        raise InvalidOptionError(option, f"{usd} is over the limit SPENT_USD = {limits.SPENT_USD}")
    units: int = round(usd * PARTS)
    return units


def count_of(tokens: Any, option: str) -> int:
    """Validate a number of language model tokens, and return the number.

    Raises:
        InvalidOptionError: the value is not a whole number, is negative, or is over SPENT_TOKENS.
    """
    if isinstance(tokens, bool) or not isinstance(tokens, int) or tokens < 0:
        raise InvalidOptionError(option, f"must be a whole number of tokens, at least 0, not {tokens!r:.60}")
    if tokens > limits.SPENT_TOKENS:
        raise InvalidOptionError(option, f"{tokens} is over the limit SPENT_TOKENS = {limits.SPENT_TOKENS}")
    return tokens


def dollars(usd: float) -> str:
    """Format an amount for people: ``$1,204.50``, or ``$0.0004`` where cents are too coarse."""
    whole, _, decimals = f"{usd:,.4f}".partition(".")
    return f"${whole}.{decimals.rstrip('0').ljust(2, '0')}"


def spent_text(usd: float, tokens: int, budget_usd: float | None, budget_tokens: int | None) -> str:
    """Format the amounts spent and their budgets for people: ``$5.02 of $5.00, 1,200 tokens``."""
    phrases = []
    if usd or budget_usd is not None:
        of_budget = "" if budget_usd is None else f" of {dollars(budget_usd)}"
        phrases.append(f"{dollars(usd)}{of_budget}")
    if tokens or budget_tokens is not None:
        of_budget = "" if budget_tokens is None else f" of {budget_tokens:,}"
        phrases.append(f"{tokens:,}{of_budget} tokens")
    return ", ".join(phrases)
