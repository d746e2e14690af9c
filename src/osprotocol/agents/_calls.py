"""`CallRecord`: the one record of a tool call, in every adapter.

A step is a try, a node or a whole session, so it cannot own what belongs to a call. The record is stored as a patch:
it takes no position, a running step can write it, and a retry inherits it.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.calls.describe import Arguments
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.hosting.hosted import hosting
from osprotocol._runtime.operations.lookups import fetch_now
from osprotocol._runtime.signals import Unwind
from osprotocol._store.transaction import Operation
from osprotocol._values.json import decode, encode
from osprotocol._values.large import expanded, needs_loading
from osprotocol.workflow import OwnCode, running

_CALL, _VERDICT = "osprotocol call", "osprotocol verdict"
_GONE = "the run no longer runs here"


class _Counts(Counter[tuple[str, str]]):
    """How often this pass has made each call."""


class CallRecord:
    """The key, the verdict and the result of a call. It works in any thread; without a `patch`, only in memory.

    Attributes:
        fields: JSON data. ``key``, ``verdicts`` and ``result`` mean the same in all adapters.
    """

    def __init__(self, patch: tuple[str, str] | None = None) -> None:
        self._attempt = attempt = executing_attempt.get() if patch else None
        self._patch = patch or ("", "")
        self._root = "" if attempt is None else attempt.claim.state.root_of_steps
        self._tries = Counter[str]()
        text = None if attempt is None else attempt.replay.patches.get(self._patch)
        if attempt is not None and text is not None and needs_loading(text):
            text = self._on_loop(lambda done: done.set_result(fetch_now(attempt, text or ""))).result()
        self.fields: dict[str, Any] = {} if text is None else decode(expanded(text))

    @classmethod
    def in_step(cls, response: object, place: object, tool: str, arguments: Any) -> CallRecord:
        """The record of a call that a step makes among others.

        Args:
            response: identifies the model's response in the run and its retries.
            place: of the call in that response. Providers reuse or omit ids.
            tool: its name.
            arguments: as the model gave them.
        """
        return cls(("1", f"{_CALL} {Arguments((response, place, tool, arguments), {}).digest}"))

    @classmethod
    def in_code(cls, response: object, place: object, tool: str, arguments: Any) -> CallRecord:
        """Likewise for a call that the workflow's code makes. Equal ones are counted, so ask once for each."""
        return cls(_next_patch(_CALL, [response, place], tool, arguments))

    @classmethod
    def of_verdict(cls, call: object, tool: str, arguments: Any) -> CallRecord:
        """The record that is only a verdict: that of `consent`, which sees no response, and those of release 0.3.0."""
        return cls(_next_patch(_VERDICT, call, tool, arguments))

    @property
    def is_durable(self) -> bool:
        """Whether a run stores it."""
        return self._attempt is not None

    @property
    def key(self) -> str | None:
        """Its idempotency key; None until it has begun."""
        key: str | None = self.fields.get("key")
        return self._root + key if key and key.startswith(":") else key

    def keep_key(self, key: str) -> None:
        """Store its key. That omits the run, since a fork has other keys."""
        self.update(key=key.removeprefix(self._root))

    def next_try(self, tool: str, arguments: Any) -> Callable[[], None]:
        """Count a try that is a step. The step calls the function first, and so gets the key of the first try.

        A try with another tool or other arguments has another effect, so it has another key.
        """
        digest = Arguments((tool, arguments), {}).digest
        self._tries[digest] += 1
        is_first, is_original = self._tries[digest] == 1, next(iter(self._tries)) == digest

        def enter() -> None:
            step = running.get()
            assert isinstance(step, RunningStep)
            if is_first and is_original:
                self.keep_key(step.idempotency_key)
            elif (key := self.key) is not None:  # in release 0.3.0, each try had its own
                step.use_keys(lambda: key if is_original else f"{key}:{digest}")

        return enter

    def update(self, **fields: Any) -> None:
        """Store fields. They are durable with the next record of the run."""
        self._write(fields, is_awaited=False)

    def commit(self, **fields: Any) -> Future[None]:
        """Store fields now. The future ends when they are durable, or with `CancelledError` if the run was lost."""
        return self._write(fields, is_awaited=True)

    def _write(self, fields: dict[str, Any], *, is_awaited: bool) -> Future[None]:
        attempt, data = self._attempt, encode(self.fields | fields).encode()
        self.fields |= fields

        def write(done: Future[None]) -> None:
            def end(operation: Operation) -> None:
                assert attempt is not None
                if operation.error is not None:
                    attempt.claim.lose(operation.error)
                done.set_exception(asyncio.CancelledError(_GONE)) if attempt.claim.is_over else done.set_result(None)

            assert attempt is not None
            if self._patch[1].startswith(_CALL):
                attempt.out.require_format(SAFE_RECOVERY)
            attempt.journal.take_patch(*self._patch, attempt.out.storable(data), critical=is_awaited)
            if is_awaited:
                attempt.out.transact(lambda _: None, end)

        return self._on_loop(write)

    def _on_loop(self, work: Callable[[Future[Any]], None]) -> Future[Any]:
        done: Future[Any] = Future()
        done.set_running_or_notify_cancel()

        def run() -> None:
            try:
                work(done)
            except Unwind:
                done.set_exception(asyncio.CancelledError(_GONE))

        if self._attempt is None:
            done.set_result(None)
        elif self._attempt.claim.is_over:
            done.set_exception(asyncio.CancelledError(_GONE))
        else:
            self._attempt.worker.on_loop(run)
        return done


def _next_patch(kind: str, call: object, tool: str, arguments: Any) -> tuple[str, str] | None:
    """The position and name for the next call of the workflow's own code; None elsewhere."""
    attempt, hosted = executing_attempt.get(), hosting.get()
    if attempt is None or attempt.claim.is_over or not isinstance(running.get(), OwnCode):
        return None
    if (branch := attempt.scheduler.branch_here()) is not None:
        position = f"{branch.prefix}1"
    elif hosted is not None:
        position, call = hosted.numbering.position, call or hosted.numbering.caller.kin
    else:
        return None
    name, counts = f"{kind} {Arguments((call, tool, arguments), {}).digest}", attempt.local(_Counts)
    counts[position, name] += 1
    return position, f"{name} {counts[position, name]}"
