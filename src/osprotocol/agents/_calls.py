"""Stores what must be remembered about each tool call of an agent, in the same way for all adapters.

Steps and tool calls do not correspond one to one. Middleware may try a call several times, each *try* as a new step,
and a LangGraph node or a Claude session makes many calls in a single step. So each call has a `CallRecord`, which is
stored in the journal as a marker (`CallStorage` in `_runtime/adapters.py`). `ResponseCalls` holds the records for one
response of a model.

A *guard* is the user's middleware, hook or guardrail around a call (`_guards.py`). A *verdict* is the policy's rule
that a call got when it was first made (`_verdicts.py`). *Key* always means idempotency key.
"""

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
"""The result that the model gets for a blocked call, if the guard has given no reason."""


def complete_key(stored: str, prefix: str) -> str:
    """Return a complete idempotency key, given a stored key that may lack its run's `key_prefix`.

    A key without its prefix begins with a colon; see `CallRecord.store_key`.
    """
    return prefix + stored if stored.startswith(":") else stored


class ModelToolCall(NamedTuple):
    """A tool call as the model requested it. Providers may reuse or omit `id`."""

    id: str
    tool: str
    arguments: Any

    @property
    def id_and_tool(self) -> tuple[str, str]:
        """What identifies the call even after middleware has changed its arguments."""
        return self.id, self.tool


class CallRecord:
    """The stored facts about one tool call, such as its idempotency key, its verdict and its result.

    Create a record with `in_step`, `in_code` or `of_verdict`. Without a `storage`, as outside a run, it exists only in
    memory. Any thread may use it. Adapters also use records for other data that must survive a crash of a step, such as
    a transcript.

    Attributes:
        fields: the stored JSON data. ``key``, ``verdicts`` and ``result`` mean the same in all adapters. A direct
            change to this dict is stored by the next `update` or `commit`. `_verdicts.py` describes ``verdicts``,
            `_guards.py` describes ``guards``, and `_claude/calls.py` lists the fields of Claude's calls.
        decisions: the decisions about the call in this pass, by a digest of its tool and arguments, so that further
            tries do not ask people again. They are not stored.
        was_passed_by_old_release: `OldToolCalls.were_passed`, at the model's response that has this call.
        _key_prefix: the prefix of the run's idempotency keys.
        _try_counts: the number of tries in this pass, by a digest of their tool and arguments, oldest first.
        _passage_counts: how often the call has gone through each stage of guards in this pass.
    """

    def __init__(self, storage: CallStorage | None = None) -> None:
        self._storage = storage
        self.decisions: dict[str, Any] = {}
        self.was_passed_by_old_release = False
        # A key begins with a prefix that belongs to its run.
        self._key_prefix = "" if storage is None else key_prefix()
        self._try_counts, self._passage_counts = Counter[str](), Counter[str]()
        self.fields: dict[str, Any] = {} if storage is None else storage.load()

    @classmethod
    def in_step(cls, response: object, index: object, tool: str, arguments: Any) -> CallRecord:
        """Return the record of a call that is made inside a step. Equal arguments yield the same stored data.

        Args:
            response: JSON data that identifies the model's response within the run and its retries.
            index: the index of the call in that response. It is used because providers reuse or omit ids.
            tool: the name of the tool.
            arguments: the arguments as the model gave them.
        """
        return cls(storage_in_step(response, index, tool, arguments))

    @classmethod
    def in_code(cls, response: object, index: object, tool: str, arguments: Any) -> CallRecord:
        """Return the record of a call that workflow code makes. The arguments are as for `in_step`.

        Identical calls are numbered in order, so each use of this method yields the next record. Use it once per call.
        """
        return cls(storage_in_code([response, index], tool, arguments))

    @classmethod
    def of_verdict(cls, call: object, tool: str, arguments: Any) -> CallRecord:
        """Return a record that holds only a verdict. `call` is JSON data that distinguishes identical calls.

        The function ``consent`` uses this form, because it sees no response of a model.
        """
        return cls(storage_in_code(call, tool, arguments, is_only_verdict=True))

    @property
    def is_durable(self) -> bool:
        """Whether the record is stored in a run's journal."""
        return self._storage is not None

    @property
    def key(self) -> str | None:
        """The call's idempotency key, or None if the call has not begun."""
        key: str | None = self.fields.get("key")
        # `store_key` has left the run's prefix out.
        return key and complete_key(key, self._key_prefix)

    @property
    def may_have_own_approval(self) -> bool:
        """Whether the journal may have a separate approval for the call's next try.

        That is so for the tries that were made before the call had a key. The field ``asked_tries`` counts them.
        """
        return self.key is None or self._try_counts.total() < self.fields.get("asked_tries", 0)

    def store_key(self, key: str) -> None:
        """Store the call's idempotency key. The run's prefix is left out, because a fork has another one."""
        self.update(key=key.removeprefix(self._key_prefix))

    def next_try(self, tool: str, arguments: Any) -> Callable[[], None]:
        """Count a new try of the call, and return a function that the try's step must call first.

        That function sets the step's idempotency key, so that repeating the call does not repeat its effect:

        - The first try keeps the key of its own step, and stores it.
        - A later try with the same tool and arguments gets the stored key.
        - A try with another tool or other arguments has another effect, so it gets the stored key plus a digest.
        """
        digest = digest_of_arguments(tool, arguments)
        self._try_counts[digest] += 1
        is_first_with_digest = self._try_counts[digest] == 1
        original_digest = next(iter(self._try_counts))  # that of the call's very first try
        is_original = digest == original_digest

        def enter() -> None:
            # This is the running step. `use_keys` below replaces the idempotency key that its code sees.
            step = agent_step()
            key = self.key
            if is_original and is_first_with_digest:
                self.store_key(step.idempotency_key)
            elif key is not None:
                step.use_keys(lambda: key if is_original else f"{key}:{digest}")
            elif is_original:
                # A later try finds no key if the earlier ones each had their own.
                # `store_key` also saves ``asked_tries``, for `may_have_own_approval`.
                self.fields["asked_tries"] = self._try_counts.total()
                self.store_key(step.idempotency_key)

        return enter

    def next_passage(self, stage: str) -> str:
        """Count another passage of the call through a stage of guards, and return a name for it.

        The name is, for example, ``input 2``, or ``2`` for an empty `stage`. A call goes through its guards again after
        an approval or an interrupt.
        """
        self._passage_counts[stage] += 1
        return f"{stage} {self._passage_counts[stage]}".lstrip()

    def update(self, **fields: Any) -> None:
        """Add fields and save the record without waiting. It becomes durable with the run's next write."""
        self._write(fields, is_awaited=False)

    def update_after_replay(self, **fields: Any) -> None:
        """Add fields, but save the record only once the replay has shown that the code matches the journal."""
        self.fields |= fields
        if self._storage is not None:
            self._storage.after_replay(self.update)

    def commit(self, **fields: Any) -> Future[None]:
        """Add fields, save the record at once, and return a future that completes when it is durable.

        The future fails with `CancelledError` if this pass ends first.
        """
        return self._write(fields, is_awaited=True)

    def _write(self, fields: dict[str, Any], *, is_awaited: bool) -> Future[None]:
        # Encode first, so that a value that is not JSON raises an error and leaves `fields` unchanged.
        data = encode(self.fields | fields).encode()
        self.fields |= fields
        if self._storage is not None:
            return self._storage.save(data, is_awaited=is_awaited)
        done: Future[None] = Future()
        done.set_result(None)
        return done


class _UntakenCall(NamedTuple):
    """A call that has not begun, or will begin again, with its record. `ResponseCalls.take` removes it."""

    call: ModelToolCall
    record: CallRecord


class ResponseCalls:
    """The records of the tool calls in one response of a model, for an agent in `ctx.host`.

    The records are created at once, in the model's order, so they do not depend on the order in which the framework
    starts the calls. An adapter calls `take` when a call begins, and `put_back` if it stops to wait for people.

    Args:
        name: JSON data that identifies the response within its `ctx.host`.
        calls: the calls as the model requested them.

    Attributes:
        parallel: executes the calls. If one fails, it holds the error back until the running steps of the others have
            ended, because the framework would cancel them.
    """

    def __init__(self, name: object = None, calls: Iterable[ModelToolCall] = ()) -> None:
        self._name = name
        self.parallel = ParallelCalls()
        self._untaken = [_UntakenCall(call, self._create_record(index, call)) for index, call in enumerate(calls)]

    def _create_record(self, index: int | None, call: ModelToolCall) -> CallRecord:
        """Create the record of a call. `index` is None for a call that is not in the model's response."""
        record = CallRecord.in_code([self._name, call.id], index, call.tool, call.arguments)
        # This is decided now. By the time that the call begins, a parallel one may have taken the replay to its end.
        run = workflow_run()
        record.was_passed_by_old_release = run is not None and run.old.were_passed()
        return record

    def find(self, call: ModelToolCall) -> CallRecord:
        """Return the record of a call that has not been taken, creating one if middleware has made the call up.

        Middleware may have changed the call's arguments, so the id and the tool suffice for a match.
        """
        candidates = [untaken for untaken in self._untaken if untaken.call.id_and_tool == call.id_and_tool]
        if not candidates:
            record = self._create_record(None, call)
            self._untaken.append(_UntakenCall(call, record))
            return record
        # Prefer a call whose arguments are equal too.
        return next((untaken for untaken in candidates if untaken.call == call), candidates[0]).record

    def take(self, call: ModelToolCall) -> CallRecord:
        """Return and remove the record of a call that begins, so that an identical call gets another record."""
        record = self.find(call)
        self._untaken = [untaken for untaken in self._untaken if untaken.record is not record]
        return record

    def put_back(self, call: ModelToolCall, record: CallRecord) -> None:
        """Return a record to the response, because its call will begin again after people have answered."""
        self._untaken.append(_UntakenCall(call, record))

    def block_all_but(self, calls: Iterable[ModelToolCall]) -> None:
        """Mark the calls that are missing from `calls` as blocked, because a guard has removed them.

        The mark keeps a later replay from executing such a call if the guard then leaves it in.
        """
        ids_and_tools = {call.id_and_tool for call in calls}
        run = workflow_run()
        # During a replay, store nothing: an earlier pass has come this far, and its guards may have decided otherwise.
        if run is None or run.has_more_to_replay:
            return
        for call, record in self._untaken:
            # A record with fields belongs to a call that has already been handled, so leave it as it is.
            if call.id_and_tool not in ids_and_tools and not record.fields:
                record.update(blocked=BLOCKED)


def has_lone_verdicts() -> bool:
    """Return whether an earlier pass has stored a *lone verdict*: a record from `CallRecord.of_verdict`."""
    run = workflow_run()
    return run is not None and run.old.has_lone_verdicts()
