"""`WorkerCapacity`: how much a worker can execute at once, and how much of that is in use.

A worker writes this as JSON to the column ``workers.capacity`` with each heartbeat, so that other processes can show
its load. The names of the fields are the keys of that JSON.
"""

from typing import NamedTuple

from osprotocol._values.json import decode_or, encode


class Usage(NamedTuple):
    """How many slots, threads or processes are busy, and how many the worker has."""

    busy: int
    size: int


class WorkerCapacity(NamedTuple):
    """The usage of a worker's slots, threads and processes.

    Only the worker knows this: a run in a short sleep has given up its slot, but the run's row says that it executes.

    Attributes:
        slots: the slots for runs. A run that wakes in memory does not wait for a slot, so `busy` may exceed `size`.
        threads: the threads for sync steps.
        processes: the processes for steps with ``process=True``.
    """

    slots: Usage
    threads: Usage
    processes: Usage

    @classmethod
    def parse(cls, text: str | None) -> WorkerCapacity | None:
        """Return the capacity in the column's text; None if it is empty or damaged.

        Every field is required, so a new field must be made optional here, or the previous release's rows become None.
        """
        stored = decode_or(text or "{}", dict, {})
        try:
            return cls(*(Usage(int(stored[name]["busy"]), int(stored[name]["size"])) for name in cls._fields))
        except KeyError, TypeError, ValueError:
            return None

    def format(self) -> str:
        """Return the text of the column."""
        return encode({name: usage._asdict() for name, usage in self._asdict().items()})

    @property
    def is_in_use(self) -> bool:
        """Whether any slot, thread or process is busy."""
        return any(usage.busy for usage in self)
