"""The points at which the death of a process could matter: one table of names, and telling when one is reached.

The points are before and after calls of the real classes' own methods, which are wrapped while somebody watches.
"""

import contextlib
import inspect
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs import retention, retry_fork
from osprotocol._engine.worker import callbacks, membership
from osprotocol._engine.worker.callbacks import Callbacks
from osprotocol._engine.worker.claimer import Claimer
from osprotocol._engine.worker.completer import Completer
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.membership import Membership
from osprotocol._engine.worker.shutdown import Shutdown
from osprotocol._engine.worker.timeouts import Timeouts
from osprotocol._engine.worker.timers import DueTimers
from osprotocol._engine.worker.worker import Worker
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.operations.children import outcomes, run_child
from osprotocol._runtime.operations.steps import execute
from osprotocol._runtime.operations.steps.step_try import Try
from osprotocol._runtime.replay.history import History
from osprotocol._sqlite import backup, store
from osprotocol._sqlite.locks import FileLocks
from osprotocol._sqlite.store import SqliteStore
from osprotocol._sqlite.transaction import SqliteTransaction
from osprotocol._store.writer import Writer


@dataclass(frozen=True)
class Call:
    """A call of ours that a process may die before or after.

    Attributes:
        name: of the two points, after "before" and "after".
        place: the class or module whose attribute is called.
        counts: whether a call with these arguments is one of the points.
    """

    name: str
    place: Any
    attribute: str
    counts: Callable[..., bool] = lambda *args, **named: True


CALLS = (
    # Opening
    Call("the schema is made or found", store, "upgrade"),
    Call("a worker's lock is taken", FileLocks, "register"),
    Call("a worker joins", Membership, "join"),
    # Recovery
    Call("the dead are looked for", Membership, "_refresh_workers"),
    Call("a worker is buried", membership, "reap"),
    # Claiming
    Call("a run is claimed", Claimer, "claim"),
    Call("a claim is acted on", Worker, "start_attempts"),
    Call(
        "a run is taken over",
        Worker,
        "start_attempts",
        lambda worker, claimed: any(state.epoch > 1 for state, _ in claimed),
    ),
    Call("an attempt begins", Attempt, "start"),
    Call("an attempt has ended", Worker, "attempt_ended"),
    # Effects and records
    Call("a step executes", Try, "execute"),
    Call("a record is queued", Journal, "record"),
    Call("a command is queued", WriteBuffer, "send"),
    Call("a retry of a step is judged", execute, "schedule_retry"),
    Call("a child is started", run_child, "_start_child"),
    Call("a child's outcome is read", outcomes, "read_outcomes"),
    Call("the logs are flushed", RunLogs, "flush"),
    # Commits
    Call("a group is committed", SqliteStore, "commit"),
    Call("a transaction's rows are written", SqliteTransaction, "write"),
    Call("a commit is told", Writer, "_finish"),
    # Waiting
    Call("what is due is done", DueTimers, "_fire_due"),
    Call("a timeout is judged", Timeouts, "apply"),
    Call("a cancel is judged", Completer, "consult_before_cancel"),
    Call("a run leaves memory", Eviction, "_unwind"),
    Call("an answer is handed out", History, "note_answer"),
    # Callers and callbacks
    Call("a start is acknowledged", EmbeddedEngine, "start"),
    Call("a command is acknowledged", EmbeddedEngine, "execute"),
    Call("a callback's turn is taken", callbacks, "_claim_events"),
    Call("a callback is called", Callbacks, "call_back"),
    # Upkeep
    Call("a journal is taken over", retry_fork, "retry_or_fork"),
    Call("a run is deleted", retention, "delete"),
    Call("runs are pruned", retention, "prune"),
    Call("a backup is made", store, "backup"),
    Call("a backup's file is made", backup, "translate_errors"),
    Call("a backup gets its name", Path, "rename", lambda path, target: path.suffix == ".part"),
    # Closing
    Call("the engine closes", EmbeddedEngine, "close"),
    Call("the worker stops", Shutdown, "finish"),
    Call("the callbacks end", Callbacks, "close"),
    Call("a worker leaves", Membership, "leave"),
    Call("a worker's lock is given up", FileLocks, "unregister"),
    Call("the writer ends", Writer, "close"),
    Call("the store closes", SqliteStore, "close"),
)
"""Every call at which a process may die. One that is not here is not tried: add it when you add a seam."""

ACKNOWLEDGED = next(call for call in CALLS if call.name == "a command is acknowledged")
"""After it a caller knows that what was asked is done."""

POINTS = tuple(f"{when} {call.name}" for call in CALLS for when in ("before", "after"))
"""The names of all points."""

Watcher = Callable[[str, tuple[Any, ...]], None]
"""Is told the point that was reached, on the thread that reached it, and the arguments of the call."""

_committing: set[int] = set()


def is_committing() -> bool:
    """Whether this thread is inside a commit, so that it holds the store's lock."""
    return threading.get_ident() in _committing


@contextlib.contextmanager
def watched(watcher: Watcher, calls: Sequence[Call] = CALLS) -> Iterator[None]:
    """Tell the watcher of every point that this process reaches."""
    with contextlib.ExitStack() as stack:
        for call in calls:
            original = inspect.getattr_static(call.place, call.attribute)
            stack.enter_context(mock.patch.object(call.place, call.attribute, _wrapped(call, original, watcher)))
        yield


def _wrapped(call: Call, original: Callable[..., Any], watcher: Watcher) -> Callable[..., Any]:
    before, after = f"before {call.name}", f"after {call.name}"

    async def waiting(*args: Any, **named: Any) -> Any:
        if not call.counts(*args, **named):
            return await original(*args, **named)
        watcher(before, args)
        result = await original(*args, **named)
        watcher(after, args)
        return result

    def calling(*args: Any, **named: Any) -> Any:
        if not call.counts(*args, **named):
            return original(*args, **named)
        watcher(before, args)
        result = original(*args, **named)
        watcher(after, args)
        return result

    def committing(*args: Any, **named: Any) -> Any:
        me = threading.get_ident()
        is_outer = me not in _committing
        _committing.add(me)
        try:
            return calling(*args, **named)
        finally:
            if is_outer:
                _committing.discard(me)

    if inspect.iscoroutinefunction(original):
        return waiting
    return committing if (call.place, call.attribute) == (SqliteStore, "commit") else calling
