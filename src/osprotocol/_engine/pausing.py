"""Pauses or resumes a queue or workflow, and waits until the workers obey."""

from __future__ import annotations

import asyncio

from osprotocol._engine.runs.paused_runs import refill_queues
from osprotocol._engine.views.pauses import read_pause, stored_pauses, worker_name, workers_of
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.ids import check_name
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.votes import check_person
from osprotocol._store.interface import Reader
from osprotocol._store.pauses import CONFIRMED, store_pause
from osprotocol._values.json import decode_or
from osprotocol.engine import acting
from osprotocol.protocol._pauses import PauseInfo, PauseKind

_POLLS_S = (0.005, 0.01, 0.02, 0.05, *[0.1] * 30)
"""In all, two heartbeats: behind a pooler, that is how a worker notices."""


async def set_paused(
    worker: Worker, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str
) -> PauseInfo:
    """Store a pause or its end. Workers cache the pauses, so a pause holds only once they have confirmed it."""
    check_name(name, f"{kind} name")
    check_person(by)
    who = acting.get()
    try:
        has_changed = await worker.writer.execute(
            lambda transaction: store_pause(transaction, kind, name, paused, reason, by, who), force_sync=True
        )
    finally:
        worker.claimer.reread_pauses()
    if not paused:
        await refill_queues(worker.writer)
        await worker.writer.drain()
        return PauseInfo(kind=kind, name=name, warnings=() if has_changed else (f"{kind} {name!r} was not paused",))

    def read(reader: Reader) -> tuple[PauseInfo, bool]:
        info, version = read_pause(reader, kind, name), stored_pauses(reader).version
        peers = [peer for peer in workers_of(reader, kind, name) if worker.store.liveness.is_alive(peer.key)]
        late = [
            f"worker {worker_name(reader, peer)} has not confirmed this pause yet; see 'osp workers'"
            for peer in peers
            if peer.format > FIRST_FORMAT and decode_or(peer.accepts or "{}", dict, {}).get(CONFIRMED) != version
        ]
        unknown = [] if peers else [f"no running worker has {kind} {name!r}; check the name with 'osp queues'"]
        return info.model_copy(update={"warnings": (*info.warnings, *late, *unknown)}), not late

    delays_s = iter(_POLLS_S)
    while True:
        info, is_confirmed = await worker.readers.read_small(read)
        if is_confirmed or (delay_s := next(delays_s, None)) is None:
            return info
        await asyncio.sleep(delay_s)
