"""Follows a run as it changes, and reads the parts that its steps stream.

A *part* is a piece of live output that a step sends while it executes, such as a few tokens from a model. `RunFollower`
is the loop that reads, yields and waits, which `stream.py` shares. `PartsReader` uses it to return the parts of the
tries in progress.

Parts are stored outside the journal, and deleted soon after their try ends. A row has a list of parts, or is the *end
marker* of a try. Parts are numbered within their run, starting at ``epoch * NUMBERS_PER_CLAIM`` for each claim, so a
part's number also says under which claim it was sent. In a `Part`, `key` is the step's position, and `attempt` is the
number of the try.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable
from typing import Any, NamedTuple

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.pools.parts import LiveParts
from osprotocol._store.interface import Store
from osprotocol._store.kept_parts import NUMBERS_PER_CLAIM
from osprotocol._store.reader import Need, Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._values.json import decode
from osprotocol._values.redaction import mask_declared_secrets, secrets_schema_of
from osprotocol._values.type_metadata import contains_metadata, split_json
from osprotocol.engine import Listener, Update
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import Part

_ROWS_AT_ONCE = 100
_MIN_POLL_S = 0.05
"""The polling interval right after any activity. It doubles while nothing happens, up to `_MAX_POLL_S`."""
_MAX_POLL_S = 0.2


def parts_in(data: str, fully: bool | None) -> list[Any]:
    """Decode a stored JSON list of parts. If `fully` is true, mask what each part's type metadata declares secret."""
    parts: list[Any] = decode(data)
    if not fully or not contains_metadata(data):
        return parts
    schemas = map(secrets_schema_of, split_json(data))
    return list(map(mask_declared_secrets, parts, schemas))


class RunFollower[T](ABC):
    """The base of readers that read a run again whenever it may have new events or parts.

    A subclass implements `read`, which also sets the two flags below.

    Attributes:
        has_more: the last read stopped early, so the next one follows without a wait.
        is_over: the run has ended, and everything has been read.
    """

    def __init__(self, run: RunState) -> None:
        self.run_id, self.key = run.id, run.key
        self.has_more = self.is_over = False
        self._wakeup = asyncio.Event()
        self._owner = run.owner
        self._poll_interval_s = _MIN_POLL_S

    @abstractmethod
    def read(self, reader: Reader) -> list[T]:
        """Return the items that are new since the last call.

        The call may be interrupted at a query and repeated, so it must not advance before its last query; see
        `Reader.read_together`.
        """

    def load(self, reader: Reader, *needs: Need) -> RunState:
        """Return the run's state, and fetch the queries in `needs` in the same round trip.

        `read` must call this before it reads parts. If the state says that the run has ended, later queries then see
        all of the run's parts.

        Raises:
            RunNotFoundError: the run was deleted.
        """
        # The first two are the queries of `reader.load`.
        reader.fetch([("load_run", (self.key,)), ("open_requests", (self.key, None)), *needs])
        state = reader.load(self.key)
        if state is None or state.id != self.run_id:
            raise RunNotFoundError(self.run_id)
        self._owner = state.owner
        return state

    def _on_update(self, update: Update | None) -> None:
        """Wake the reader because the run has changed."""
        self._poll_interval_s = _MIN_POLL_S
        self._wakeup.set()

    async def follow(
        self,
        store: Store,
        readers: ReaderPool,
        live: LiveParts,
        listen: Callable[[int, Listener], Callable[[], None]],
        check_open: Callable[[], None],
    ) -> AsyncGenerator[list[T]]:
        """Yield batches of new items until the run has ended, with an empty batch before each wait.

        Other processes do not announce the parts that they store, so this polls while another worker owns the run.

        Args:
            store: knows which worker is this process's own.
            readers: executes `read`.
            live: wakes this follower when a step in this process has stored parts.
            listen: registers a listener for the changes of the run with a key, and returns a function that removes it.
            check_open: raises if the engine has been closed.
        """
        live.run_by_wakeup[self._wakeup] = self.key
        stop_listening = listen(self.key, self._on_update)
        try:
            while not self.is_over:
                check_open()
                # The event is cleared before the read, so that a change during the read is not missed.
                self._wakeup.clear()
                batch = await readers.read_small(self.read, needs=())
                if batch or not self.has_more:
                    yield batch
                if batch or self.has_more:
                    self._poll_interval_s = _MIN_POLL_S
                    await asyncio.sleep(0)  # a local read never suspends, so a long stream would block the event loop
                elif not self.is_over:
                    await self._wait(must_poll=self._owner not in (None, store.owned.worker_key))
                    self._poll_interval_s = min(2 * self._poll_interval_s, _MAX_POLL_S)
        finally:
            stop_listening()
            del live.run_by_wakeup[self._wakeup]

    async def _wait(self, *, must_poll: bool) -> None:
        """Wait for a wakeup, or with `must_poll` for at most the polling interval."""
        # This avoids `asyncio.timeout`, which the pytest fixture would mistake for a deadline of the code that is
        # reading.
        timer = asyncio.get_running_loop().call_later(self._poll_interval_s, self._wakeup.set) if must_poll else None
        try:
            await self._wakeup.wait()
        finally:
            if timer is not None:
                timer.cancel()


class _OpenTry(NamedTuple):
    """The read position in a try whose end the reader has not seen yet."""

    last: Part  # the newest part that was returned
    sent: int  # how many parts the try had sent up to that one, including those that the reader missed


class PartsReader(RunFollower[Part]):
    """Reads the parts of a run's tries at its own pace, beginning with the tries that are in progress.

    Nothing is retained for a reader, so one that is late or slow misses the oldest parts; `Part.missed` says how many.
    After the last part of a try, it returns a `Part` with `ended`. If `fully` is true, declared secrets are masked.

    Attributes:
        _last_number: the number up to which parts have been read.
        _initial_end_by_position: by step position, the number of the last end marker that existed at the first read.
            Those tries are skipped. It is None before the first read.
        _open_try_by_position: by step position, the tries of which parts have been returned, but not the end.
    """

    def __init__(self, run: RunState, *, fully: bool = False) -> None:
        super().__init__(run)
        self._last_number = 0
        self._fully = fully
        self._initial_end_by_position: dict[str, int] | None = None
        self._open_try_by_position: dict[str, _OpenTry] = {}

    def read(self, reader: Reader) -> list[Part]:
        """Return the next parts, and set `has_more` and `is_over`. `RunFollower.follow` calls this hook."""
        state = self.load(reader, ("parts_of_run", (self.key, self._last_number, _ROWS_AT_ONCE)))
        # The first number of the current claim, or of the next claim if no worker owns the run.
        live_epoch = state.epoch + 1 if state.owner is None else state.epoch
        first_live_number = live_epoch * NUMBERS_PER_CLAIM
        is_rewound = self._last_number >= (state.epoch + 1) * NUMBERS_PER_CLAIM  # a failover has lost the claim
        # Begin, or begin again, just before the parts of the live claim.
        if self._initial_end_by_position is None or is_rewound:
            self._initial_end_by_position = dict(reader.rows("ended_parts", (self.key,)))
            self._last_number = first_live_number - 1
        rows = reader.rows("parts_of_run", (self.key, self._last_number, _ROWS_AT_ONCE))
        parts = [part for row in rows for part in self._consume_row(*row)]
        self.has_more = len(rows) == _ROWS_AT_ONCE
        if not self.has_more:
            self.is_over = state.is_final
            # A try of an earlier claim is over, even if its worker died before it stored an end marker.
            parts += [
                self._end_try(position)
                for position, (last_part, _) in list(self._open_try_by_position.items())
                if last_part.number < first_live_number
            ]
        return parts

    def _consume_row(
        self, number: int, position: str, step: str, attempt: int, sent_before: int, data: str | None
    ) -> list[Part]:
        """Return the parts in a row of the query ``parts_of_run``, and advance the read position.

        Args:
            number: the number of the row's first part.
            position: the position of the step.
            step: the name of the step.
            attempt: the number of the try.
            sent_before: how many parts the try had sent before this row.
            data: a JSON list of parts; None for the marker that ends a try. An empty list is a marker for `stream.py`,
                and is ignored here.
        """
        assert self._initial_end_by_position is not None
        values = [] if data is None else parts_in(data, self._fully)
        self._last_number = number + max(len(values) - 1, 0)  # a marker takes one number
        if number <= self._initial_end_by_position.get(position, 0) or data == "[]":
            return []
        parts: list[Part] = []
        seen_count = 0
        if position in self._open_try_by_position:
            last_part, seen_count = self._open_try_by_position[position]
            # The open try ends with its end marker, or with a row of another try or claim.
            is_same_claim = last_part.number // NUMBERS_PER_CLAIM == number // NUMBERS_PER_CLAIM
            if data is None or last_part.attempt != attempt or not is_same_claim:
                parts.append(self._end_try(position))
                seen_count = 0
        # The parts between those already seen and this row were deleted before they could be read.
        missed = sent_before - seen_count
        for part_number, value in enumerate(values, number):
            parts.append(Part(number=part_number, step=step, key=position, attempt=attempt, data=value, missed=missed))
            missed = 0
        if values:
            self._open_try_by_position[position] = _OpenTry(parts[-1], sent_before + len(values))
        return parts

    def _end_try(self, position: str) -> Part:
        """Forget the open try at a position, and return the `Part` that reports its end."""
        return self._open_try_by_position.pop(position).last.model_copy(
            update={"data": None, "missed": 0, "ended": True}
        )
