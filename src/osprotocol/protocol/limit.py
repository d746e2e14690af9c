"""`Limit`, the option that limits the concurrency and the start rate of runs or steps.

A run or try that counts against the concurrency limit holds a *slot*. This module only defines the option;
`_engine/runs/admission.py` enforces it for runs, and `_engine/runs/step_admission.py` for steps. `_options.py` explains
how option classes are validated, and why they have two docstrings.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Literal

from osprotocol._foundation import limits
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._options import DURATION, NOT_SERIALIZED, Options, duration_ms, parse_duration

WhenFull = Literal["wait", "join", "replace", "cancel"]


@dataclass(frozen=True, init=False)
class Limit(Options):
    """A concurrency limit, a rate limit, or both. Runs over the limit are queued, oldest first.

    A run holds its slot until it ends, even while it waits for people. A child run needs no slot if a parent run holds
    one, but it counts as a start. Changing a workflow's limit also affects the runs that are already queued.

    On a step, it counts attempts instead of runs, across all workers, and tenants take turns. An attempt holds its slot
    while its function executes. `name` defaults to the step's name, and must differ from the names of the limits of
    runs. `key` gets the step's arguments, without ``self``. `when_full` does not apply.

    Survives a crash: the slots, and the queued runs and steps.

    Attributes:
        runs: the concurrency limit: how many runs may hold a slot at the same time.
        starts: the rate limit: how many runs may start within the period.
        per_ms: the period in milliseconds. You can pass it as ``per`` instead, in seconds or as a timedelta.
        name: runs with the same name share the limit, even across workflows. Default: the workflow's name.
        key: runs with different keys have separate limits. A string, or a function that returns one for the arguments
            of the run. Functions are not stored.
        when_full: what a new run does when the limit is reached: ``wait``; ``join`` returns a running or waiting run of
            the same workflow instead; ``replace`` cancels the waiting runs; ``cancel`` cancels the oldest run. Runs
            that are cancelling or not yet due do not count. Child runs, retries and delayed runs always wait.
    """

    runs: int | None = field(default=None, metadata={"ge": 1, "le": 1_000_000})
    starts: int | None = field(default=None, metadata={"ge": 1, "le": 10_000})
    per_ms: int = field(default=0, metadata=DURATION)
    name: str | None = field(default=None, metadata={"min_length": 1, "max_length": limits.NAME_CHARACTERS})
    key: str | None = field(default=None, metadata={"max_length": limits.IDEMPOTENCY_KEY_CHARACTERS})
    when_full: WhenFull = "wait"
    # The constructor puts a function that is passed as `key` here, so that the field `key` can be stored.
    key_of: Callable[..., Any] | None = field(default=None, metadata=NOT_SERIALIZED)

    def __init__(
        self,
        runs: int | None = None,
        starts: int | None = None,
        per: float | timedelta | None = None,
        *,
        key: str | Callable[..., Any] | None = None,
        name: str | None = None,
        when_full: WhenFull = "wait",
        per_ms: int | timedelta = 0,
    ) -> None:
        """Limit how many runs may be unfinished at once, how many may start within a period, or both.

        Pass the result as ``limit=``. Runs over the limit are queued, oldest first. A run holds its slot until it ends,
        even while it waits for people. On a step, the limit counts attempts instead of runs, across all workers.

        Under a step's limit, tenants take turns. A tenant is the key of the run's own limit, or else the run's parent,
        or else the run itself. With ``connection=``, ``join`` sees only committed runs and those of that transaction,
        so two open transactions can each start a run. A start that joins there does not store its idempotency key.

        Example:
            ```python
            # At most 2 runs at once and 60 starts a minute, for each customer.
            @task(limit=Limit(2, starts=60, per=60, key=lambda customer: customer))
            def export(customer: str) -> str:
                return f"{customer}.csv"

            execution = await export.start("acme")
            print(await execution.result)  # acme.csv
            ```

        Args:
            runs: the concurrency limit: how many runs may hold a slot at the same time. Default: any number.
            starts: the rate limit: how many runs may start within the period `per`. Default: any number.
            per: the period of `starts`: seconds, or a timedelta.
            key: runs with different keys have separate limits. A string, or a function that gets the arguments of the
                run or step and returns a string. Functions are not stored. Default: one limit for all.
            name: runs with the same name share the limit, even across workflows. Runs and steps cannot share a name.
                Default: the name of the workflow or step.
            when_full: what a new run does when the limit is reached. ``wait`` (the default) queues it; ``join`` returns
                a running or waiting run of the same workflow instead; ``replace`` cancels the waiting runs; ``cancel``
                cancels the oldest run. Steps, child runs, retries and delayed runs always wait.
            per_ms: the period in milliseconds, or as a timedelta, instead of `per`.
        """
        super().__init__(
            runs=runs,
            starts=starts,
            per_ms=duration_ms(per_ms if per is None else parse_duration(per, "Limit.per"), "Limit.per"),
            name=name,
            key=None if callable(key) else key,
            when_full=when_full,
            key_of=key if callable(key) else None,
        )

    def __post_init__(self) -> None:
        if self.runs is None and self.starts is None:
            raise InvalidOptionError("Limit", "needs runs, or starts and per, or both")
        # A `per_ms` of 0 means that no period was passed.
        if (self.starts is None) != (self.per_ms == 0):
            raise InvalidOptionError(
                "Limit.starts", "needs per, and per needs starts: Limit(starts=60, per=60) is 60 a minute"
            )

    def _with_name(self, name: str) -> Limit:
        """Return a copy of the limit with another name."""
        key = self.key_of or self.key
        return Limit(self.runs, self.starts, key=key, name=name, when_full=self.when_full, per_ms=self.per_ms)

    def _with_key(self, key: str | None) -> Limit:
        """Return a copy of the limit with a fixed key, in place of its key or key function."""
        return Limit(self.runs, self.starts, key=key, name=self.name, when_full=self.when_full, per_ms=self.per_ms)
