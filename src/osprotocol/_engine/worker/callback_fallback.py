"""`CallbackFallback`: a client leaves a workflow's callbacks to its workers, and takes those that no worker is left to call."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextvars import Context
from dataclasses import dataclass
from typing import Literal

from osprotocol._foundation.clock import loop_s
from osprotocol._foundation.tasks import start_task
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.attempt import Host
from osprotocol._runtime.versions import Peer
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar

_POLL_S, _CLOSING_POLL_S = 0.25, 0.02
_SILENT_S = 5.0
"""Three heartbeats. A client that has just connected cannot tell a dead worker from a living one any sooner."""
_WATCHED_S, _CLOSING_WATCHED_S = 600.0, 4.0
"""Then a call is left for good to a worker that is surely alive, or else taken. A killed worker can seem surely alive
for two more heartbeats."""


@dataclass
class _Call:
    """The callbacks of one event. Times are those of the event loop."""

    state: RunState
    event: Event
    take: Callable[[], None]
    seen_s: float
    worker_seen_s: float
    workers: set[int] | None = None
    """Those that were registered when it was first checked. One that joins later never learns of the event."""


class CallbackFallback:
    """Watches each call until a worker has claimed it: a worker may be stopping, or may have died unnoticed."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._calls_by_run: dict[int, list[_Call]] = {}
        self._watcher: asyncio.Task[None] | None = None
        self._watched_s = _WATCHED_S

    async def add(self, state: RunState, event: Event, take: Callable[[], None]) -> None:
        """Call `take` as soon as no worker is alive for an event, unless one has claimed it. Keeps a run's order."""
        now_s = loop_s(self._host.loop)
        self._calls_by_run.setdefault(state.key, []).append(_Call(state, event, take, now_s, now_s))
        await self._check([state.key])
        if self._calls_by_run and (self._watcher is None or self._watcher.done()):
            self._watcher = start_task(self._watch(), context=Context())

    async def close(self) -> None:
        """Wait until each call is taken, or is with a worker that is alive."""
        self.stop()
        self._watched_s = _CLOSING_WATCHED_S
        while self._calls_by_run:
            if not await self._check(list(self._calls_by_run)):
                return
            if self._calls_by_run:
                await asyncio.sleep(_CLOSING_POLL_S)

    def stop(self) -> None:
        """Stop watching."""
        if self._watcher is not None:
            self._watcher.cancel()

    async def _watch(self) -> None:
        while self._calls_by_run:
            await asyncio.sleep(_POLL_S)
            await self._check(list(self._calls_by_run))

    async def _check(self, keys: list[int]) -> bool:
        """Take or forget the calls of some runs, as far as that is decided. Return False if the store has failed."""

        def read(reader: Reader) -> tuple[list[Peer], list[int | None]]:
            peers = list(map(Peer._make, reader.rows("living_workers", ())))
            return peers, [scalar(reader.rows("claimed_hook", (key,))) for key in keys]

        is_checked = False
        with self._host.writer.errors.guard("cannot see whether a worker calls a callback"):
            self._host.store.follow()  # a store that rests sees no heartbeats
            needs = [("living_workers", ()), *(("claimed_hook", (key,)) for key in keys)]
            peers, claimed_numbers = await self._host.readers.read_small(read, needs)
            for key, claimed in zip(keys, claimed_numbers, strict=True):
                self._settle(key, claimed, peers)
            is_checked = True
        return is_checked

    def _settle(self, key: int, claimed: int | None, peers: list[Peer]) -> None:
        calls = self._calls_by_run.pop(key, [])
        if claimed is None:
            return  # the run was deleted, with the record of what was called
        for call in calls:
            verdict = "forget" if call.event.number <= claimed else self._judge(call, peers)
            is_behind_another = key in self._calls_by_run
            if verdict == "wait" or is_behind_another:
                self._calls_by_run.setdefault(key, []).append(call)
            elif verdict == "take":
                call.take()

    def _judge(self, call: _Call, peers: list[Peer]) -> Literal["take", "wait", "forget"]:
        liveness, now_s = self._host.store.liveness, loop_s(self._host.loop)
        living = {peer.key for peer in peers if peer.calls_back(call.state) and liveness.is_alive(peer.key)}
        call.workers = living if call.workers is None else call.workers & living
        is_last_check = now_s - call.seen_s >= self._watched_s
        if any(map(liveness.is_surely_alive, call.workers)):
            call.worker_seen_s = now_s
            return "forget" if is_last_check else "wait"
        may_be_alive = call.workers and now_s - call.worker_seen_s < _SILENT_S
        return "wait" if may_be_alive and not is_last_check else "take"
