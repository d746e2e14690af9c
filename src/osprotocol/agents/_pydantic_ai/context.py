"""What a tool of Pydantic AI changes in its `RunContext` besides `deps`: usage, metadata and pending messages."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from pydantic_ai.tools import RunContext

from osprotocol._values.identity.content import canonical
from osprotocol._values.tagged.objects import dump_tagged, load_tagged
from osprotocol.agents._pydantic_ai.usage import as_usage, metered

_CHANGES = "osprotocol_changes"
"""The key in the result of a step, or the attribute of its error, that carries them."""


class ContextChanges:
    """Those of one step.

    Args:
        ctx: what its function gets.
        with_messages: Pydantic AI does not store what the function enqueues, since the step is none of its operations.
    """

    def __init__(self, ctx: RunContext[Any], *, with_messages: bool = False) -> None:
        self._ctx = ctx
        self._pending = ctx.pending_messages if with_messages else None
        self._added: dict[str, Any] = {}
        self._is_recorded_here = False

    async def record(self, body: Callable[[], Awaitable[Any]]) -> Any:
        """One try of the step. Its outcome carries the changes."""
        self._is_recorded_here = True
        metadata = {key: canonical(one) for key, one in (self._ctx.metadata or {}).items()}
        enqueued = {one.enqueue_id for one in self._pending or ()}

        def changes() -> dict[str, Any]:
            now = self._ctx.metadata or {}
            found = {
                "usage": self._added,
                "metadata": {key: one for key, one in now.items() if metadata.get(key) != canonical(one)},
                "removed": [key for key in metadata if key not in now],
                "enqueued": [one for one in self._pending or () if one.enqueue_id not in enqueued],
            }
            return {_CHANGES: dump_tagged(found)} if any(found.values()) else {}

        try:
            with metered(self._ctx.usage, self._added):
                result = await body()
        except Exception as error:
            vars(error).update(changes())
            raise
        return result | changes()

    async def restore(self, step: Awaitable[Any]) -> Any:
        """The outcome of the step without the changes. If it comes from the journal, they are made."""
        try:
            result = dict(await step)
        except Exception as error:
            self._apply(vars(error).pop(_CHANGES, None))
            raise
        self._apply(result.pop(_CHANGES, None))
        return result

    def _apply(self, stored: Any) -> None:
        if stored is None or self._is_recorded_here:
            return
        changes = load_tagged(stored)
        self._ctx.usage.incr(as_usage(changes["usage"]))
        if (metadata := self._ctx.metadata) is not None:
            metadata.update(changes["metadata"])
            for key in changes["removed"]:
                metadata.pop(key, None)
        if self._pending is not None:  # a step beside this one may have stored the same
            known = {one.enqueue_id for one in self._pending}
            self._pending.extend(one for one in changes["enqueued"] if one.enqueue_id not in known)
