"""`CallRecord`: the one record of a tool call, in every adapter.

A step is a try, a node or a whole session, so it cannot own what belongs to a call. The record is stored as a patch:
it takes no position, a running step can write it, and a retry inherits it.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from functools import cached_property
from typing import Any, NamedTuple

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
BLOCKED = "A guard blocked the call. It was not executed."
_GONE = "the run no longer runs here"


class Call(NamedTuple):
    """A call as a model has made it."""

    id: str
    tool: str
    arguments: Any


class _Counts(Counter[tuple[str, str]]):
    """How often this pass has made each call."""

    @cached_property
    def has_lone_verdicts(self) -> bool:
        attempt = executing_attempt.get()
        return attempt is not None and any(name.startswith(_VERDICT) for _, name in attempt.replay.patches)


class CallRecord:
    """The key, the verdict and the result of a call. It works in any thread; without a `patch`, only in memory.

    Attributes:
        fields: JSON data. ``key``, ``verdicts`` and ``result`` mean the same in all adapters.
        decisions: those of this pass, by the form of the call. They cover further tries.
    """

    def __init__(self, patch: tuple[str, str] | None = None) -> None:
        self._attempt = attempt = executing_attempt.get() if patch else None
        self.decisions: dict[str, Any] = {}
        self._patch = patch or ("", "")
        self._root = "" if attempt is None else attempt.claim.state.root_of_steps
        self._tries, self._passages = Counter[str](), Counter[str]()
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

    @property
    def is_asked_again(self) -> bool:
        """Whether its next try may have a decision of its own, as each had in release 0.3.0, which stored no key."""
        return self.key is None or self._tries.total() < self.fields.get("asked_tries", 0)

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
            if is_original and (is_first or self.key is None):  # in release 0.3.0, each try had its own
                self.fields |= {} if is_first else {"asked_tries": self._tries.total()}
                self.keep_key(step.idempotency_key)
            elif (key := self.key) is not None:
                step.use_keys(lambda: key if is_original else f"{key}:{digest}")

        return enter

    def next_passage(self, stage: str) -> str:
        """Name its next passage through some guards. There is another after an approval or an interrupt."""
        self._passages[stage] += 1
        return f"{stage} {self._passages[stage]}".lstrip()

    def update(self, **fields: Any) -> None:
        """Store fields. They are durable with the next record of the run."""
        self._write(fields, is_awaited=False)

    def update_after_replay(self, **fields: Any) -> None:
        """Likewise, but not before the code is known to fit the journal."""
        self.fields |= fields
        if self._attempt is not None:
            self._attempt.journal.after_replay(self, self.update)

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


class Response:
    """The records of the calls in a response that hosted code has got.

    Args:
        name: identifies the response in its `ctx.host`.
        calls: as the model made them.
    """

    def __init__(self, name: object = None, calls: Iterable[Call] = ()) -> None:
        self._name = name
        self._waiting = [(one, self._record(place, one)) for place, one in enumerate(calls)]

    def _record(self, place: int | None, call: Call) -> CallRecord:
        return CallRecord.in_code([self._name, call.id], place, call.tool, call.arguments)

    def find(self, call: Call) -> CallRecord:
        """Return the record of a call. Middleware may have changed its arguments, or made it up."""
        similar = [one for one in self._waiting if one[0][:2] == call[:2]]
        if not similar:
            self._waiting += (similar := [(call, self._record(None, call))])
        return min(similar, key=lambda one: one[0] != call)[1]

    def take(self, call: Call) -> CallRecord:
        """Likewise, for a call that begins. An equal call gets another record."""
        record = self.find(call)
        self._waiting = [one for one in self._waiting if one[1] is not record]
        return record

    def put_back(self, call: Call, record: CallRecord) -> None:
        """Note that a call will begin again, after people have answered."""
        self._waiting.append((call, record))

    def block_all_but(self, calls: Iterable[Call]) -> None:
        """Record that a guard has removed the other calls. A replay in which it does not must not execute them."""
        attempt, kept = executing_attempt.get(), {one[:2] for one in calls}
        for call, record in self._waiting if attempt is not None and attempt.replay.expected is None else ():
            if call[:2] not in kept and not record.fields:
                record.update(blocked=BLOCKED)


def has_lone_verdicts() -> bool:
    """Whether an earlier pass has left a record that is only a verdict."""
    attempt = executing_attempt.get()
    return attempt is not None and attempt.local(_Counts).has_lone_verdicts


def is_passed_by_release() -> bool:
    """Whether release 0.3.0 went on from here. It left no trace of a call that a guard blocked."""
    attempt = executing_attempt.get()
    if attempt is None or attempt.replay.expected is None or (last := attempt.replay.last_delivered) is None:
        return False
    is_old = last.kind == "step" and last.format < SAFE_RECOVERY and has_lone_verdicts()
    return is_old and not any(name.startswith(_CALL) for _, name in attempt.replay.patches)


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
