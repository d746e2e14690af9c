"""`StepStore`: records in the journal what a graph reads from and writes to its LangGraph store.

A store is LangGraph's long-term memory. Hosted code, such as middleware, must read the same values on replay and must
not write twice, so each of its accesses becomes a step. Code inside a step accesses the store directly.

An `InMemoryStore` is empty after a restart, and a replay skips the steps that filled it. So writes to such a store are
also recorded, each with a *mark* that identifies the store object and the write. `StepStore.restore` repeats them on a
new store object.
"""

import asyncio
from collections.abc import Iterable
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Any
from weakref import WeakKeyDictionary

from langgraph.store.base import BaseStore, PutOp
from langgraph.store.memory import InMemoryStore

from osprotocol._foundation.ids import random_uuid
from osprotocol._legacy.agents import is_old_journal
from osprotocol.agents._hosted import as_step, is_hosted, remembered, setting
from osprotocol.agents._langgraph.keys import note_for_call
from osprotocol.agents._langgraph.values import EffectsCodec, GraphCodec
from osprotocol.agents._object_tokens import token_of

_VALUES = GraphCodec()
_writes: ContextVar[list[Any] | None] = ContextVar("osprotocol_langchain_store_writes", default=None)
"""The list that collects the running step's writes to an in-memory store; see `noting_writes`."""
_restored_marks_by_store: WeakKeyDictionary[BaseStore, set[str]] = WeakKeyDictionary()
"""For each in-memory store, the marks of the writes that have been repeated on it."""


class StepStore(BaseStore):
    """Wraps the user's store for one call of a graph. All operations of a store go through `batch` or `abatch`."""

    def __init__(self, store: BaseStore) -> None:
        self._store = store
        self._loop = asyncio.get_running_loop()
        self.supports_ttl, self.ttl_config = store.supports_ttl, store.ttl_config

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def batch(self, ops: Iterable[Any]) -> list[Any]:
        ops = list(ops)
        if not is_hosted():
            self._note_writes(ops)
            return self._store.batch(ops)
        try:
            asyncio.get_running_loop()
        except RuntimeError:  # LangGraph runs a synchronous hook in a thread, which can block until the step has ended.
            return asyncio.run_coroutine_threadsafe(self._batch_as_step(ops, is_sync=True), self._loop).result()
        return self._batch_without_step(ops)

    async def abatch(self, ops: Iterable[Any]) -> list[Any]:
        ops = list(ops)
        if is_hosted():
            return await self._batch_as_step(ops, is_sync=False)
        self._note_writes(ops)
        return await self._store.abatch(ops)

    async def _batch_as_step(self, ops: list[Any], *, is_sync: bool) -> list[Any]:
        """Execute or replay operations as a step, and return their results. `is_sync` selects ``batch``."""
        writes: list[Any] = []  # The step fills this list, and on replay its codec does.

        async def execute() -> list[Any]:
            return await (asyncio.to_thread(self._store.batch, ops) if is_sync else self._store.abatch(ops))

        async def body() -> dict[str, Any]:
            with noting_writes(writes):
                self._note_writes(ops)
            return {"results": await execute()}

        name = "store.write" if _is_write(ops) else "store.read"
        if is_old_journal():
            return await execute()
        outcome = await as_step(
            name, None, body, codec=EffectsCodec(writes=writes), raises=(Exception,), content=repr(ops)
        )
        await self.restore(writes)
        return list(outcome["results"])

    def _batch_without_step(self, ops: list[Any]) -> list[Any]:
        """Execute or replay operations for synchronous code on the event loop, which cannot wait for a step.

        `remembered` calls its function on the first pass only, and returns the recorded result in later passes.
        """
        if not _is_write(ops):
            stored_results = remembered("store.read", repr(ops), lambda: _VALUES.dump(self._store.batch(ops)))
            return list(_VALUES.load(stored_results))

        def write() -> str:
            self._store.batch(ops)
            return self._new_mark()

        namespaces = [op.namespace for op in ops if isinstance(op, PutOp)]
        mark = remembered("store.write", namespaces, write)
        # On replay, write again only if the recorded write went to another in-memory store.
        if self._claim_missing_write(mark):
            self._store.batch(ops)
        return [None] * len(ops)

    def _new_mark(self) -> str:
        """Return a new mark: the token of the store object, followed by a random id for the write."""
        return f"{token_of(self._store)} {random_uuid()}"

    def _note_writes(self, ops: list[Any]) -> None:
        """Record the writes among these operations with the running step, if the store is in memory."""
        writes = _writes.get()
        if writes is not None and isinstance(self._store, InMemoryStore):
            puts = [_VALUES.dump(op._asdict()) for op in ops if isinstance(op, PutOp)]
            writes += [note_for_call("writes", {"mark": self._new_mark(), "put": put}) for put in puts]

    async def restore(self, writes: list[Any]) -> None:
        """Repeat those of a step's recorded writes that went to another in-memory store, such as before a restart."""
        puts = [PutOp(**_VALUES.load(write["put"])) for write in writes if self._claim_missing_write(write["mark"])]
        if puts:
            await self._store.abatch(puts)

    def _claim_missing_write(self, mark: str) -> bool:
        """Return whether the marked write must be repeated on this store, and if so, count it as repeated."""
        if not isinstance(self._store, InMemoryStore) or mark.startswith(token_of(self._store)):
            return False
        restored = _restored_marks_by_store.setdefault(self._store, set())
        is_new = mark not in restored
        restored.add(mark)
        return is_new


def noting_writes(writes: list[Any]) -> AbstractContextManager[None]:
    """Append the block's writes to in-memory stores to `writes`, as JSON data for `StepStore.restore`."""
    return setting(_writes, writes)


def _is_write(ops: list[Any]) -> bool:
    return any(isinstance(op, PutOp) for op in ops)
