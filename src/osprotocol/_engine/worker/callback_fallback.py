"""Lets a client call a workflow's callbacks when no worker is alive to call them.

The callbacks that a workflow declares, such as ``on_complete``, belong on its workers. But a client that executes no
runs can also cause an event, for example by cancelling a run, and a worker that joins later never learns of that event.
So `Callbacks` (`callbacks.py`) passes such an event to `CallbackFallback.add`, which polls until the event is settled.

A process *claims* an event in the table ``hooks`` before it calls the callbacks; that is unrelated to the claim of a
run. This client has to claim too, so a wrong guess about a worker never causes a second call. Each poll decides:

- The event was claimed: forget it.
- A worker that could claim it is surely alive: wait, and at `_MAX_WATCH_S` forget the event.
- Such a worker may be alive: wait for at most `_MAX_SILENCE_S`.
- Otherwise: *take* the event, and call the callbacks here.

The store's `Liveness` has two answers about a worker: `is_alive` means that it is not known to be dead, and
`is_surely_alive` that there is recent proof of life.
"""

import asyncio
from collections.abc import Callable
from contextvars import Context
from dataclasses import dataclass
from typing import Literal

from osprotocol._foundation.clock import loop_s
from osprotocol._foundation.tasks import start_task
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.attempt import Host
from osprotocol._runtime.peers import Peer
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar

_POLL_S = 0.25
_CLOSING_POLL_S = 0.02
_MAX_SILENCE_S = 5.0
"""How long to wait for proof that a worker is alive: three heartbeats. A client that has just connected cannot tell a
dead worker from a live one any sooner."""
_MAX_WATCH_S = 600.0
"""How long an event is watched. After that, it is left for good to a worker that is surely alive, or else handled here.
A killed worker can seem surely alive for two more heartbeats."""
_MAX_CLOSING_WATCH_S = 4.0
"""Replaces `_MAX_WATCH_S` while the client closes."""


@dataclass
class _WatchedEvent:
    """An event whose callbacks no process is known to have claimed. Times are those of the event loop.

    Attributes:
        call_locally: queues the callbacks in this process.
        added_s: when the watch began.
        worker_seen_s: when one of the `worker_keys` was last known to be alive; at first, `added_s`.
        worker_keys: the keys of the workers that may still call the callbacks; None before the first check. The set
            only shrinks, because a worker that joins later never learns of the event.
    """

    state: RunState
    event: Event
    call_locally: Callable[[], None]
    added_s: float
    worker_seen_s: float
    worker_keys: set[int] | None = None


class CallbackFallback:
    """Watches each event until a worker has claimed it, since a worker may be stopping or may have died unnoticed."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._events_by_run: dict[int, list[_WatchedEvent]] = {}
        self._watcher: asyncio.Task[None] | None = None
        self._max_watch_s = _MAX_WATCH_S

    async def add(self, state: RunState, event: Event, call_locally: Callable[[], None]) -> None:
        """Watch an event, and call `call_locally` if no worker claims it and none is left that could.

        The events of one run are handled in the order in which they were added.
        """
        now_s = loop_s(self._host.loop)
        self._events_by_run.setdefault(state.key, []).append(_WatchedEvent(state, event, call_locally, now_s, now_s))
        await self._check([state.key])
        if self._events_by_run and (self._watcher is None or self._watcher.done()):
            # An empty context keeps the task from inheriting the context variables of the caller.
            self._watcher = start_task(self._watch(), context=Context())

    async def close(self) -> None:
        """Wait until each event is claimed, handled here, or left to a live worker. Give up if the store fails."""
        self.stop()
        self._max_watch_s = _MAX_CLOSING_WATCH_S
        while self._events_by_run:
            if not await self._check(list(self._events_by_run)):
                return
            if self._events_by_run:
                await asyncio.sleep(_CLOSING_POLL_S)

    def stop(self) -> None:
        """Cancel the background polling."""
        if self._watcher is not None:
            self._watcher.cancel()

    async def _watch(self) -> None:
        while self._events_by_run:
            await asyncio.sleep(_POLL_S)
            await self._check(list(self._events_by_run))

    async def _check(self, run_keys: list[int]) -> bool:
        """Read the workers and the claimed events of some runs, and handle, drop or keep each watched event.

        Returns:
            False if the read failed. The error is logged, and the events stay watched.
        """

        def read(reader: Reader) -> tuple[list[Peer], list[int | None]]:
            peers = list(map(Peer._make, reader.rows("living_workers", ())))
            return peers, [scalar(reader.rows("claimed_hook", (run_key,))) for run_key in run_keys]

        is_checked = False
        with self._host.writer.errors.guard("cannot see whether a worker calls a callback"):
            self._host.store.follow()  # The store sees heartbeats only while it follows other processes.
            # The queries of `read`, listed so that they can share one round trip.
            needs = [("living_workers", ()), *(("claimed_hook", (run_key,)) for run_key in run_keys)]
            peers, claimed_numbers = await self._host.readers.read_small(read, needs)
            for run_key, claimed_number in zip(run_keys, claimed_numbers, strict=True):
                self._resolve_run(run_key, claimed_number, peers)
            is_checked = True
        return is_checked

    def _resolve_run(self, run_key: int, claimed_number: int | None, peers: list[Peer]) -> None:
        """Handle, drop or keep watching each event of one run.

        `claimed_number` is the number of the run's last claimed event: 0 if none was claimed, and None if the run no
        longer exists.
        """
        # All events are taken out, and the loop puts back those that must still wait.
        watched_events = self._events_by_run.pop(run_key, [])
        if claimed_number is None:
            return  # The run was deleted, together with the record of which events were claimed.
        for watched in watched_events:
            # Events are claimed in order, so an event up to that number is claimed, or can no longer be.
            action = "forget" if watched.event.number <= claimed_number else self._choose_action(watched, peers)
            # An event must not overtake an earlier event of its run that this loop has put back.
            is_behind_another = run_key in self._events_by_run
            if action == "wait" or is_behind_another:
                self._events_by_run.setdefault(run_key, []).append(watched)
            elif action == "take":
                watched.call_locally()

    def _choose_action(self, watched: _WatchedEvent, peers: list[Peer]) -> Literal["take", "wait", "forget"]:
        """Update what `watched` knows of the workers, and return what to do about its unclaimed event.

        The result is to ``take`` the event here, to ``wait``, or to ``forget`` it and rely on a worker.
        """
        liveness, now_s = self._host.store.liveness, loop_s(self._host.loop)
        live_worker_keys = {
            peer.key for peer in peers if peer.handles_callbacks_of(watched.state) and liveness.is_alive(peer.key)
        }
        watched.worker_keys = (
            live_worker_keys if watched.worker_keys is None else watched.worker_keys & live_worker_keys
        )
        is_last_check = now_s - watched.added_s >= self._max_watch_s
        if any(map(liveness.is_surely_alive, watched.worker_keys)):
            watched.worker_seen_s = now_s
            return "forget" if is_last_check else "wait"
        may_be_alive = watched.worker_keys and now_s - watched.worker_seen_s < _MAX_SILENCE_S
        return "wait" if may_be_alive and not is_last_check else "take"
