"""Stores the records of agents' tool calls.

Each is the value of a marker: it takes no position, a running step can write it, and a retry inherits it.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import Any

from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.calls.describe import Arguments
from osprotocol._runtime.core.attempt import Attempt, executing_attempt
from osprotocol._runtime.hosting.hosted import hosting
from osprotocol._runtime.operations.lookups import fetch_now
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.markers import ToolCall, Verdict
from osprotocol._store.transaction import Operation
from osprotocol._values.json import decode
from osprotocol._values.large import expanded, needs_loading
from osprotocol.workflow import OwnCode, running

_GONE = "the run no longer runs here"


class _Counts(Counter[tuple[str, type, str]]):
    """How often this pass has made each call."""


class MarkerStorage:
    """The `CallStorage` of one call. It works in any thread."""

    def __init__(self, attempt: Attempt, position: str, marker: ToolCall | Verdict) -> None:
        self._attempt = attempt
        self._position = position
        self._marker = marker

    def load(self) -> dict[str, Any]:
        """Return the stored fields."""
        text = self._attempt.history.markers.value_of(self._position, self._marker)
        if text is None:
            return {}
        if needs_loading(text):
            text = self._on_loop(partial(self._fetch, text)).result()
        fields: dict[str, Any] = decode(expanded(text))
        return fields

    def save(self, data: bytes, *, is_awaited: bool) -> Future[None]:
        """Replace the stored fields."""
        return self._on_loop(partial(self._write, data, is_awaited))

    def after_replay(self, save: Callable[[], None]) -> None:
        """Call a function once the code is known to fit the journal."""
        self._attempt.journal.after_replay(self, save)

    def _fetch(self, text: str, done: Future[str]) -> None:
        done.set_result(fetch_now(self._attempt, text))

    def _write(self, data: bytes, is_awaited: bool, done: Future[None]) -> None:
        write_buffer = self._attempt.write_buffer
        if isinstance(self._marker, ToolCall):
            write_buffer.require_format(SAFE_RECOVERY)
        self._attempt.journal.mark(self._position, self._marker, write_buffer.storable(data), critical=is_awaited)
        if is_awaited:
            write_buffer.transact(lambda _: None, partial(self._on_commit, done))

    def _on_commit(self, done: Future[None], operation: Operation) -> None:
        claim = self._attempt.claim
        if operation.error is not None:
            claim.lose(operation.error)
        if claim.is_over:
            done.set_exception(asyncio.CancelledError(_GONE))
        else:
            done.set_result(None)

    def _on_loop(self, work: Callable[[Future[Any]], None]) -> Future[Any]:
        done: Future[Any] = Future()
        done.set_running_or_notify_cancel()

        def run() -> None:
            try:
                work(done)
            except Unwind:
                done.set_exception(asyncio.CancelledError(_GONE))

        if self._attempt.claim.is_over:
            done.set_exception(asyncio.CancelledError(_GONE))
        else:
            self._attempt.worker.on_loop(run)
        return done


def next_storage(kind: type[ToolCall | Verdict], call: object, tool: str, arguments: Any) -> MarkerStorage | None:
    """Count a call of the workflow's own code, and return its storage; None elsewhere."""
    attempt = executing_attempt.get()
    if attempt is None or attempt.claim.is_over or not isinstance(running.get(), OwnCode):
        return None
    if (branch := attempt.scheduler.branch_here()) is not None:
        position = f"{branch.prefix}1"
    elif (hosted := hosting.get()) is not None:
        position = hosted.numbering.position
        call = call or hosted.numbering.caller.kin
    else:
        return None
    digest = Arguments((call, tool, arguments), {}).digest
    counts = attempt.local(_Counts)
    counts[position, kind, digest] += 1
    return MarkerStorage(attempt, position, kind(digest, counts[position, kind, digest]))
