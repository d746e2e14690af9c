"""The rows of the Workers page: their order, each worker's code version, and what uses its capacity. Pure."""

from __future__ import annotations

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
        differing: the workflows for which the newest running worker that has them has other code.
    """

    info: WorkerInfo
    details: WorkerDetails
    differing: tuple[str, ...]

    @property
    def host(self) -> str:
        """The name of the worker's machine."""
        return self.info.name.rpartition(":")[0] or self.info.name

    @property
    def is_running(self) -> bool:
        """Whether the worker's process is alive."""
        return self.info.status == "alive"

    @property
    def ended_at(self) -> datetime:
        """When a worker that is not running ended. Until another worker notices, that is its last heartbeat."""
        return self.details.ended_at or self.info.seen_at

    @property
    def code(self) -> str | None:
        """A short digest that is equal for workers with the same workflows and code; None if the code is unknown."""
        editions = sorted((name, one.source_version) for name, one in self.details.definition_by_workflow.items())
        if not any(source_version for _, source_version in editions):
            return None
        return short_digest(digest(encode(editions).encode()))

    @property
    def versions(self) -> list[str]:
        """The versions that the worker's workflows declare, each once."""
        return sorted({one.version for one in self.details.definition_by_workflow.values() if one.version})

    @property
    def busy_pools(self) -> dict[str, Usage]:
        """The threads and processes that are in use, by these words. They can run out while slots are free."""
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
    """Return as much of a digest as a person needs to tell two apart."""
    return text[:_DIGEST_CHARACTERS]


def worker_rows(workers: Sequence[tuple[WorkerInfo, WorkerDetails]]) -> list[WorkerRow]:
    """Return the rows of workers that are given newest first, in the same order."""
    newest_edition_by_workflow: dict[str, str] = {}
    for info, details in workers:
        if info.status == "alive":
            for name, definition in details.definition_by_workflow.items():
                newest_edition_by_workflow.setdefault(name, definition.source_version)
    return [
        WorkerRow(info, details, _differing(info, details, newest_edition_by_workflow)) for info, details in workers
    ]


def _differing(info: WorkerInfo, details: WorkerDetails, newest: Mapping[str, str]) -> tuple[str, ...]:
    if info.status != "alive":
        return ()
    definitions = sorted(details.definition_by_workflow.items())
    return tuple(name for name, definition in definitions if definition.source_version != newest[name])


def by_urgency(rows: Sequence[WorkerRow]) -> list[WorkerRow]:
    """Return workers with a problem first, then those that have died, then the others, each group by name."""
    return sorted(rows, key=lambda row: (row.info.problem is None, row.is_running, row.info.name))
