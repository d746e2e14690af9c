"""Computes the rows of the Workers page: their order, each worker's code, and what uses its capacity. Pure.

A *source version* is a digest of a workflow's code. Comparing source versions shows which workers run other code than
the newest worker, for example during a deploy. A plain *version* is the one that a workflow's author declares.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from osprotocol._engine.views.worker_details import WorkerDetails
from osprotocol._store.worker_capacity import Usage
from osprotocol._values.json import digest, encode
from osprotocol.protocol.events import WorkerInfo

_RECENT_DEATH = timedelta(hours=1)
_DIGEST_CHARACTERS = 7


@dataclass(frozen=True, slots=True)
class WorkerRow:
    """A worker as the console shows it.

    Attributes:
        differing: the workflows whose code on this worker differs from that on the newest running worker that has
            them; empty if this worker is not running.
    """

    info: WorkerInfo
    details: WorkerDetails
    differing: tuple[str, ...]

    @property
    def host(self) -> str:
        """The name of the worker's machine: the worker's name up to its last colon, or else the whole name."""
        return self.info.name.rpartition(":")[0] or self.info.name

    @property
    def is_running(self) -> bool:
        """Whether the worker's recorded status is ``alive``."""
        return self.info.status == "alive"

    @property
    def ended_at(self) -> datetime:
        """When a worker that is not running ended; its last heartbeat if no end has been recorded yet."""
        return self.details.ended_at or self.info.seen_at

    @property
    def code(self) -> str | None:
        """A short digest that is equal for workers with the same workflows and code; None if the code is unknown."""
        source_versions = sorted(
            (name, definition.source_version) for name, definition in self.details.definition_by_workflow.items()
        )
        if not any(source_version for _, source_version in source_versions):
            return None
        return short_digest(digest(encode(source_versions).encode()))

    @property
    def versions(self) -> list[str]:
        """The versions that the worker's workflows declare, each once."""
        return sorted(
            {definition.version for definition in self.details.definition_by_workflow.values() if definition.version}
        )

    @property
    def busy_pools(self) -> dict[str, Usage]:
        """The usage of the pools ``threads`` and ``processes``, if in use. A pool can be full while slots are free."""
        capacity = self.details.capacity
        if capacity is None:
            return {}
        usage_by_pool = {"threads": capacity.threads, "processes": capacity.processes}
        return {pool: usage for pool, usage in usage_by_pool.items() if usage.busy}

    def is_current(self, now: datetime) -> bool:
        """Return whether the worker still matters: it is running, it holds runs, or it has died in the last hour."""
        has_just_died = self.info.status == "dead" and now - self.ended_at < _RECENT_DEATH
        return self.is_running or self.info.runs > 0 or has_just_died


def short_digest(text: str) -> str:
    """Return the first characters of a digest, which are enough for a person to distinguish two digests."""
    return text[:_DIGEST_CHARACTERS]


def worker_rows(workers: Sequence[tuple[WorkerInfo, WorkerDetails]]) -> list[WorkerRow]:
    """Return a row for each worker, in the same order. `workers` must be sorted newest first."""
    newest_source_by_workflow: dict[str, str] = {}
    for info, details in workers:
        if info.status == "alive":
            for name, definition in details.definition_by_workflow.items():
                newest_source_by_workflow.setdefault(name, definition.source_version)
    return [
        WorkerRow(info, details, _workflows_with_other_code(info, details, newest_source_by_workflow))
        for info, details in workers
    ]


def _workflows_with_other_code(
    info: WorkerInfo, details: WorkerDetails, newest_source_by_workflow: Mapping[str, str]
) -> tuple[str, ...]:
    """Return the workflows whose source version on a running worker differs from that on the newest worker."""
    if info.status != "alive":
        return ()
    definitions = sorted(details.definition_by_workflow.items())
    return tuple(
        name for name, definition in definitions if definition.source_version != newest_source_by_workflow[name]
    )


def by_urgency(rows: Sequence[WorkerRow]) -> list[WorkerRow]:
    """Sort workers: first those with a problem, then those that are not running, then the rest, each by name."""
    # False sorts before True.
    return sorted(rows, key=lambda row: (row.info.problem is None, row.is_running, row.info.name))
