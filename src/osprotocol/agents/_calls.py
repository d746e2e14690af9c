"""`CallRecord`: the one record of a tool call, in every adapter.

A step is a try, a node or a whole session, so it cannot own what belongs to a call. See `CallStorage`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import Any, NamedTuple

from osprotocol._runtime.adapters import (
    CallStorage,
    ParallelCalls,
    digest_of_arguments,
    storage_in_code,
    storage_in_step,
    workflow_run,
)
from osprotocol._values.json import encode
from osprotocol.agents._hosted import agent_step, key_prefix

BLOCKED = "A guard blocked the call. It was not executed."


def whole_key(stored: str, prefix: str) -> str:
    """Return an idempotency key that may have been stored without the `key_prefix` of its run."""
    return prefix + stored if stored.startswith(":") else stored


class ModelToolCall(NamedTuple):
    """A call as a model has made it."""

    id: str
    tool: str
    arguments: Any


class CallRecord:
    """The key, the verdict and the result of a call. It works in any thread; without a `storage`, only in memory.

    Attributes:
        fields: JSON data. ``key``, ``verdicts`` and ``result`` mean the same in all adapters.
        decisions: those of this pass, by the form of the call. They cover further tries.
    """

    def __init__(self, storage: CallStorage | None = None) -> None:
        self._storage = storage
        self.decisions: dict[str, Any] = {}
        self._root = "" if storage is None else key_prefix()
        self._tries, self._passages = Counter[str](), Counter[str]()
        self.fields: dict[str, Any] = {} if storage is None else storage.load()

    @classmethod
    def in_step(cls, response: object, place: object, tool: str, arguments: Any) -> CallRecord:
        """The record of a call that a step makes among others.

        Args:
            response: identifies the model's response in the run and its retries.
            place: of the call in that response. Providers reuse or omit ids.
            tool: its name.
            arguments: as the model gave them.
        """
        return cls(storage_in_step(response, place, tool, arguments))

    @classmethod
    def in_code(cls, response: object, place: object, tool: str, arguments: Any) -> CallRecord:
        """Likewise for a call that the workflow's code makes. Equal ones are counted, so ask once for each."""
        return cls(storage_in_code([response, place], tool, arguments))

    @classmethod
    def of_verdict(cls, call: object, tool: str, arguments: Any) -> CallRecord:
        """The record that is only a verdict: that of `consent`, which sees no response, and those of release 0.3.0."""
        return cls(storage_in_code(call, tool, arguments, is_only_verdict=True))

    @property
    def is_durable(self) -> bool:
        """Whether a run stores it."""
        return self._storage is not None

    @property
    def key(self) -> str | None:
        """Its idempotency key; None until it has begun."""
        key: str | None = self.fields.get("key")
        return key and whole_key(key, self._root)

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
        digest = digest_of_arguments(tool, arguments)
        self._tries[digest] += 1
        is_first, is_original = self._tries[digest] == 1, next(iter(self._tries)) == digest

        def enter() -> None:
            step = agent_step()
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
        if self._storage is not None:
            self._storage.after_replay(self.update)

    def commit(self, **fields: Any) -> Future[None]:
        """Store fields now. The future ends when they are durable, or with `CancelledError` if the run was lost."""
        return self._write(fields, is_awaited=True)

    def _write(self, fields: dict[str, Any], *, is_awaited: bool) -> Future[None]:
        data = encode(self.fields | fields).encode()
        self.fields |= fields
        if self._storage is not None:
            return self._storage.save(data, is_awaited=is_awaited)
        done: Future[None] = Future()
        done.set_result(None)
        return done


class Response:
    """The records of the calls in a response that hosted code has got.

    Args:
        name: identifies the response in its `ctx.host`.
        calls: as the model made them.

    Attributes:
        parallel: makes the calls, in a framework that cancels all of them after the first error.
    """

    def __init__(self, name: object = None, calls: Iterable[ModelToolCall] = ()) -> None:
        self._name = name
        self.parallel = ParallelCalls()
        self._waiting = [(one, self._record(place, one)) for place, one in enumerate(calls)]

    def _record(self, place: int | None, call: ModelToolCall) -> CallRecord:
        return CallRecord.in_code([self._name, call.id], place, call.tool, call.arguments)

    def find(self, call: ModelToolCall) -> CallRecord:
        """Return the record of a call. Middleware may have changed its arguments, or made it up."""
        similar = [one for one in self._waiting if one[0][:2] == call[:2]]
        if not similar:
            self._waiting += (similar := [(call, self._record(None, call))])
        return min(similar, key=lambda one: one[0] != call)[1]

    def take(self, call: ModelToolCall) -> CallRecord:
        """Likewise, for a call that begins. An equal call gets another record."""
        record = self.find(call)
        self._waiting = [one for one in self._waiting if one[1] is not record]
        return record

    def put_back(self, call: ModelToolCall, record: CallRecord) -> None:
        """Note that a call will begin again, after people have answered."""
        self._waiting.append((call, record))

    def block_all_but(self, calls: Iterable[ModelToolCall]) -> None:
        """Record that a guard has removed the other calls. A replay in which it does not must not execute them."""
        kept = {call[:2] for call in calls}
        run = workflow_run()
        if run is None or run.has_more_to_replay:
            return
        for call, record in self._waiting:
            if call[:2] not in kept and not record.fields:
                record.update(blocked=BLOCKED)


def has_lone_verdicts() -> bool:
    """Whether an earlier pass has left a record that is only a verdict."""
    run = workflow_run()
    return run is not None and run.has_lone_verdicts()
