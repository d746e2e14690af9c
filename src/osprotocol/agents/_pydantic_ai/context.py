"""Records what a Pydantic AI tool changes in its `RunContext`, and repeats those changes on replay.

A tool can add to ``ctx.usage``, change ``ctx.metadata`` and enqueue messages for the model. A replay skips the tool, so
these changes are stored with the step's result or error. `_step` in `_pydantic_ai/steps.py` calls `record` inside the
step and `restore` around it. Changes to ``ctx.deps`` are tracked separately, by `as_step` in
`agents/_hosted.py`. `metered`, in `_pydantic_ai/usage.py`, measures the usage that one step adds.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from pydantic_ai.tools import RunContext

from osprotocol._values.identity.content import canonical
from osprotocol._values.tagged.objects import dump_tagged, load_tagged
from osprotocol.agents._pydantic_ai.usage import as_usage, metered

_CHANGES_KEY = "osprotocol_changes"
"""The key in a step's result, or the attribute of its error, that carries the changes."""


class ContextChanges:
    """The changes that one step makes to a `RunContext`.

    Args:
        ctx: the context that the step's function gets.
        with_messages: whether to record enqueued messages too. Pydantic AI stores them for its own durable operations,
            but not for the other steps that the adapter makes.
    """

    def __init__(self, ctx: RunContext[Any], *, with_messages: bool = False) -> None:
        self._ctx = ctx
        self._pending_messages = ctx.pending_messages if with_messages else None
        self._added_usage: dict[str, Any] = {}
        """The usage that all tries of the step have added, by field of `RunUsage`."""
        self._was_executed = False
        """Whether the step was executed in this pass, so that the context already has the changes."""

    async def record(self, body: Callable[[], Awaitable[Any]]) -> Any:
        """Execute one try of the step, and attach the changes to its result, which must be a dict, or to its error."""
        self._was_executed = True
        # Keep canonical forms instead of the values, to notice changes that are made in place.
        metadata_before = {key: canonical(value) for key, value in (self._ctx.metadata or {}).items()}
        ids_before = {message.enqueue_id for message in self._pending_messages or ()}

        def changes() -> dict[str, Any]:
            metadata_now = self._ctx.metadata or {}
            changed = {
                "usage": self._added_usage,
                "metadata": {
                    key: value for key, value in metadata_now.items() if metadata_before.get(key) != canonical(value)
                },
                "removed": [key for key in metadata_before if key not in metadata_now],
                "enqueued": [
                    message for message in self._pending_messages or () if message.enqueue_id not in ids_before
                ],
            }
            return {_CHANGES_KEY: dump_tagged(changed)} if any(changed.values()) else {}

        try:
            with metered(self._ctx.usage, self._added_usage):
                result = await body()
        except Exception as error:
            vars(error).update(changes())
            raise
        return result | changes()

    async def restore(self, step: Awaitable[Any]) -> Any:
        """Await the step, and return or raise its outcome without the attached changes.

        If the step was replayed, apply those changes to the context.
        """
        try:
            result = dict(await step)
        except Exception as error:
            self._apply(vars(error).pop(_CHANGES_KEY, None))
            raise
        self._apply(result.pop(_CHANGES_KEY, None))
        return result

    def _apply(self, stored: Any) -> None:
        if stored is None or self._was_executed:
            return
        changes = load_tagged(stored)
        self._ctx.usage.incr(as_usage(changes["usage"]))
        if (metadata := self._ctx.metadata) is not None:
            metadata.update(changes["metadata"])
            for key in changes["removed"]:
                metadata.pop(key, None)
        if self._pending_messages is not None:
            # A concurrent step may have recorded the same messages, so skip duplicates.
            pending_ids = {message.enqueue_id for message in self._pending_messages}
            self._pending_messages.extend(
                message for message in changes["enqueued"] if message.enqueue_id not in pending_ids
            )
