"""Old and new code on one database: what other workers can execute, from their rows in the table of workers."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple, TypeAlias

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.state import RunState
from osprotocol._values.json import decode_or

Load: TypeAlias = Callable[[int], RunState | None]
_REQUIRED_PARTS = 3
STARVED = ""
"""The key of a worker's stuck runs in its column ``accepts``. No workflow has this name, so releases ignore it."""


class Definition(NamedTuple):
    """A workflow as one worker has it.

    Attributes:
        code: its version, else a digest of its source.
        input_code: also changes with the types of its parameters, wherever they are defined.
        is_served: its queue is one of the worker's.
        schedule: the rule and zone that it declares, if the worker stores schedules.
        is_target: the worker has selected it, or all workflows.
        module: where it is defined; empty for an earlier release.
        source: its code together with a digest of its source, if it has a version; see `source_version`.
        has_callbacks: its decorator has functions. An earlier release does not say, so it may.
    """

    code: str
    input_code: str
    version: str | None = None
    queue: str = DEFAULT_QUEUE
    is_served: bool = True
    schedule: Sequence[str] | None = None
    is_target: bool = False
    module: str = ""
    source: str = ""
    has_callbacks: bool = True

    @property
    def source_version(self) -> str:
        """As `code`, and also differs after an edit that keeps the version."""
        return self.source or self.code


class Peer(NamedTuple):
    """A row of the query ``living_workers``. Workers of earlier releases leave the optional fields empty."""

    key: int
    id: str
    seen_at: int
    workflows: str
    accepts: str | None
    abandoned_threads: int | None
    stopped_at: int | None
    format: int = FIRST_FORMAT
    queues: str | None = None

    def serves(self, workflow: str, queue: str) -> bool:
        """Whether it has a workflow, and the queue that a start chose for it. The worker of a test has all queues."""
        if self.queues is None and self.format > FIRST_FORMAT:
            return workflow in known_in(self.accepts)
        return workflow in known_in(self.accepts) and queue in queues_in(self.queues, self.accepts)

    def calls_back(self, run: RunState) -> bool:
        """Whether it calls the callbacks of a run's workflow: it has them, and the run's queue."""
        _, definitions = definitions_in(self.workflows, self.accepts)
        if run.queue is not None:
            definitions = known_in(self.accepts) if self.serves(run.workflow, run.queue) else {}
        return run.workflow in definitions and definitions[run.workflow].has_callbacks

    def takes_runs(self, now: int) -> bool:
        """Whether it claims runs: it is not stopping, its event loop turns, and it has threads."""
        if self.abandoned_threads is None:
            return True
        is_responsive = silent_since(self.seen_at, None, now) is None
        return is_responsive and self.stopped_at is None and self.abandoned_threads <= limits.ABANDONED_THREADS

    def definition_for(self, run: RunState, load: Load) -> Definition | None:
        """The workflow with which it would execute a run; None if it does not execute that run."""
        selected, definitions = definitions_in(self.workflows, self.accepts)
        if run.queue is not None:
            definitions = known_in(self.accepts) if self.serves(run.workflow, run.queue) else {}
        if run.workflow not in selected:
            selected = _with_targets(selected, self.accepts)
        found = definitions.get(run.workflow) if run.format <= self.format else None
        return found if found is not None and is_selected(run, selected, load) else None


def codes_in(workflows: str) -> dict[str, Any]:
    """The workflows that a worker executes, with their code, from its column ``workflows``."""
    found: Any = decode_or(workflows, object, {})
    if isinstance(found, list):  # the first release stored only names
        return {name: "" for name in found if isinstance(name, str)}
    return found if isinstance(found, dict) else {}


@lru_cache(maxsize=256)
def definitions_in(workflows: str, accepts: str | None) -> tuple[frozenset[str], dict[str, Definition]]:
    """The workflows that a worker executes, and all of its queues: the others it executes only as children."""
    codes = codes_in(workflows)
    # An earlier release does not say which code is a version. A digest never equals the version of a run.
    definitions = {name: Definition(str(code), str(code), str(code)) for name, code in codes.items()}
    definitions |= {name: one for name, one in known_in(accepts).items() if one.is_served}
    return frozenset(codes), definitions


@lru_cache(maxsize=256)
def known_in(accepts: str | None) -> dict[str, Definition]:
    """All workflows that a worker has imported, in whatever queue, from its column ``accepts``."""
    found = decode_or(accepts, dict, {}) if accepts is not None else {}
    return {
        name: Definition(*parts[: len(Definition._fields)])
        for name, parts in found.items()
        if isinstance(parts, list) and len(parts) >= _REQUIRED_PARTS
    }


@lru_cache(maxsize=256)
def _with_targets(selected: frozenset[str], accepts: str | None) -> frozenset[str]:
    return selected | {name for name, definition in known_in(accepts).items() if definition.is_target}


@lru_cache(maxsize=256)
def queues_in(queues: str | None, accepts: str | None) -> frozenset[str]:
    """The queues of a worker, from its columns of these names."""
    declared = (definition.queue for definition in known_in(accepts).values() if definition.is_served)
    return frozenset((*decode_or(queues or "[]", list, []), *declared))


@lru_cache(maxsize=256)
def starved_runs_in(accepts: str | None) -> dict[str, str]:
    """The runs that a worker reports as stuck, each with the reason, from its column ``accepts``."""
    found = decode_or(accepts, dict, {}).get(STARVED) if accepts is not None else None
    return found if isinstance(found, dict) else {}


def is_selected(run: RunState, names: Collection[str], load: Load) -> bool:
    """Whether a run, or a run above it, is of one of these workflows."""
    current: RunState | None = run
    while current is not None and current.workflow not in names:
        current = None if current.parent is None else load(current.parent)
    return current is not None


def definitions_elsewhere(
    living: Iterable[tuple[Any, ...]], me: int | None, run: RunState, load: Load, now: int
) -> list[Definition]:
    """The workflows with which other workers would execute a run now."""
    peers = (peer for peer in map(Peer._make, living) if peer.key != me and peer.takes_runs(now))
    return [found for peer in peers if (found := peer.definition_for(run, load)) is not None]


def declared_queues(living: Iterable[tuple[Any, ...]]) -> Mapping[str, str]:
    """Return the queue of each workflow, as the newest worker that knows it declares it."""
    oldest_first = [_queue_by_workflow(peer.accepts) for peer in map(Peer._make, living)]
    return ChainMap(*reversed(oldest_first))


@lru_cache(maxsize=256)
def _queue_by_workflow(accepts: str | None) -> dict[str, str]:
    return {name: definition.queue for name, definition in known_in(accepts).items()}


def silent_since(seen_at: int, holds_since: int | None, now: int) -> int | None:
    """Since when a worker's event loop has not turned, if that is too long; else None.

    Args:
        seen_at: its last sign of life. It gives one every few seconds while it holds runs, else rarely.
        holds_since: the oldest of the last changes of the runs that it holds; None without any.
        now: the time.
    """
    most_us = limits.SILENT_WORKER_MS * US_PER_MS
    if holds_since is not None and now - max(seen_at, holds_since) > most_us:
        return max(seen_at, holds_since)
    return seen_at if now - seen_at > limits.IDLE_HEARTBEAT_MS * US_PER_MS + most_us else None
