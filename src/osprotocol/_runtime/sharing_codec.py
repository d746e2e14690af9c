"""`SharingCodec`: stores the outcome of one step together with what has changed in the data that it shares."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from osprotocol._runtime.mismatch import load
from osprotocol._runtime.running import RunningStep
from osprotocol._runtime.shared_state import SharedState
from osprotocol._runtime.signals import Unwind
from osprotocol._values.kinds import kind_of
from osprotocol.codec import StepCodec
from osprotocol.workflow import running

if TYPE_CHECKING:
    from osprotocol._runtime.hosting import Hosted

SHARED = "$shared"
"""Where the record of a step has the changes. A result then stands beside them."""


class SharingCodec(StepCodec[Any]):
    """For one call in `ctx.host`. Its function runs in `watched`, and the call itself in `around`.

    Args:
        hosted: the code that makes the call.
        name: of the step.
        roots: the live objects, by the names that people know them by.
        inner: stores the outcome itself; None for JSON.
    """

    def __init__(self, hosted: Hosted, name: str, roots: Mapping[str, Any], inner: StepCodec[Any] | None) -> None:
        self._hosted, self._name, self._inner = hosted, name, inner
        self._key = tuple((name, id(root)) for name, root in roots.items())
        known = hosted.attempt.replay.shared
        self._state = known[self._key] = known.get(self._key) or SharedState(hosted.attempt, roots)
        self._has_data = any(kind_of(root) != "atom" for root in roots.values())
        self._position: str | None = None
        self._told: dict[str, Any] | None = None
        self._replayed: Callable[[], None] | None = None

    async def watched(self, body: Callable[[], Awaitable[Any]]) -> Any:
        """One try of the step."""
        step = running.get()
        if not self._has_data or not isinstance(step, RunningStep):
            return await body()
        self._position = step.position
        return await self._state.watch(step.position, body)

    async def around(self, call: Callable[[], Awaitable[Any]]) -> Any:
        """The outcome of the step, when the data is as it was at that outcome."""
        state = self._state
        state.users += 1
        try:
            return await call()
        finally:
            try:
                if self._position is not None:
                    state.leave(self._position)
                if self._replayed is not None and self._told is not None:
                    # The changes include those of hooks that ran when the steps before had ended.
                    while self._told.get("settles") and self._replayed in state.waiting:
                        is_next = state.waiting[0] is self._replayed
                        await self._hosted.settle()
                        if is_next:
                            break
                    state.catch_up(self._replayed)
            finally:
                state.users -= 1
                if not state.is_needed:
                    self._hosted.attempt.replay.shared.pop(self._key, None)

    def changes(self) -> dict[str, Any] | None:
        """What the record of the step says of the data. The step has ended.

        Raises:
            WorkflowDefinitionError: a change cannot be stored.
        """
        if self._position is not None and (told := self._state.record(self._position, self._name)) is not None:
            self._told = {"step": self._position, **told}
        return self._told

    def replay(self, told: dict[str, Any]) -> None:
        """The step's record has these changes."""
        if self._position is None:
            self._told, self._replayed = told, partial(self._apply, told)
            self._state.waiting.append(self._replayed)

    def _apply(self, told: dict[str, Any]) -> None:
        try:
            load(self._hosted.attempt, told["step"], f"change by step {self._name}", self._state.apply, told)
        except Unwind:
            raise asyncio.CancelledError("the run no longer runs here") from None

    def dump(self, value: Any) -> Any:
        data = value if self._inner is None else self._inner.dump(value)
        told = self.changes()
        return data if told is None and not _is_envelope(data) else {"result": data, SHARED: told}

    def load(self, data: Any) -> Any:
        if _is_envelope(data):
            if data[SHARED] is not None:
                self.replay(data[SHARED])
            data = data["result"]
        return data if self._inner is None else self._inner.load(data)

    def dump_error(self, error: Exception) -> Any:
        return None if self._inner is None else self._inner.dump_error(error)

    def load_error(self, data: Any) -> Exception:
        return super().load_error(data) if self._inner is None else self._inner.load_error(data)


def _is_envelope(data: Any) -> bool:
    return isinstance(data, dict) and data.keys() == {"result", SHARED}
