"""Paused queues and workflows in their wire form, with the workers that do not obey them."""

from __future__ import annotations

from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.versions import Peer, declared_queues, definitions_in, known_in, queues_in
from osprotocol._store.interface import Reader
from osprotocol._store.pauses import PausedRun, Pauses
from osprotocol._store.queries import scalar
from osprotocol.protocol._pauses import PauseInfo, PauseKind


def stored_pauses(reader: Reader) -> Pauses:
    """Return what is paused."""
    return Pauses(scalar(reader.rows_for_display("pauses")))


def read_pauses(reader: Reader) -> list[PauseInfo]:
    """Return the paused queues, then the paused workflows, each by name."""
    found = []
    for pause in stored_pauses(reader).values():
        warnings = tuple(
            f"worker {worker_name(reader, peer)} has an older osprotocol and ignores this pause; stop or upgrade it"
            for peer in workers_of(reader, pause.kind, pause.name)
            if peer.format == FIRST_FORMAT
        )
        found.append(
            PauseInfo(
                kind=pause.kind,
                name=pause.name,
                paused_at=to_datetime(pause.paused_at),
                paused_by=pause.paused_by,
                reason=pause.reason,
                warnings=warnings,
            )
        )
    return found


def read_pause(reader: Reader, kind: PauseKind, name: str) -> PauseInfo:
    """Return whether one queue or workflow is paused."""
    found = (one for one in read_pauses(reader) if (one.kind, one.name) == (kind, name))
    return next(found, PauseInfo(kind=kind, name=name))


def worker_name(reader: Reader, peer: Peer) -> str:
    """Return a worker's host and process."""
    return str(scalar(reader.rows_for_display("worker_name", (peer.key,)), peer.id))


def workers_of(reader: Reader, kind: PauseKind, name: str) -> list[Peer]:
    """Return the workers that may execute the runs of a queue or workflow."""
    peers = [peer for peer in map(Peer._make, reader.rows_for_display("living_workers")) if peer.stopped_at is None]
    if kind == "workflow":
        return [peer for peer in peers if _has_workflow(peer, name)]
    # The first releases know no queues, so other workers say which workflows a queue has.
    in_queue = {workflow for peer in peers for workflow, one in known_in(peer.accepts).items() if one.queue == name}

    def is_concerned(peer: Peer) -> bool:
        _, served = definitions_in(peer.workflows, peer.accepts)
        has_queue = name in queues_in(peer.queues, peer.accepts) or (peer.queues is None and peer.format > FIRST_FORMAT)
        return has_queue or any(one.queue == name or workflow in in_queue for workflow, one in served.items())

    return list(filter(is_concerned, peers))


def _has_workflow(peer: Peer, name: str) -> bool:
    _, served = definitions_in(peer.workflows, peer.accepts)
    return name in served or (peer.format > FIRST_FORMAT and name in known_in(peer.accepts))


def pause_of(reader: Reader, run: RunState) -> PausedRun | None:
    """Return what `Pauses.find_paused` does, for the stored pauses and the code of the workers."""
    if not (pauses := stored_pauses(reader)):
        return None
    return pauses.find_paused(run, reader.load, declared_queues(reader.rows_for_display("living_workers")).get)
