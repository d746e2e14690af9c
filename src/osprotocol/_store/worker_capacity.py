"""`WorkerCapacity`: the codec of ``workers.capacity``, which a worker writes with each heartbeat."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._values.json import decode_or, encode


class Usage(NamedTuple):
    """How many slots, threads or processes are busy, and how many the worker has."""

    busy: int
    size: int


class WorkerCapacity(NamedTuple):
    """What a worker can execute at once, and how much of that is in use.

    Only the worker knows this: a run in a short sleep has given up its slot, but its row still says that it executes.

    Attributes:
        slots: for runs. A run that wakes in memory does not wait for a slot, so more may be busy than there are.
        threads: for sync steps.
        processes: for steps with ``process=True``.
    """

    slots: Usage
    threads: Usage
    processes: Usage

    @classmethod
    def parse(cls, text: str | None) -> WorkerCapacity | None:
        """Read the column. Return None if a worker of an earlier release has left it empty, or if it is damaged."""
        stored = decode_or(text or "{}", dict, {})
        try:
            return cls(*(Usage(int(stored[name]["busy"]), int(stored[name]["size"])) for name in cls._fields))
        except (KeyError, TypeError, ValueError):
            return None

    def format(self) -> str:
        """Return the text of the column."""
        return encode({name: usage._asdict() for name, usage in self._asdict().items()})

    @property
    def is_in_use(self) -> bool:
        """Whether any slot, thread or process is busy."""
        return any(usage.busy for usage in self)
