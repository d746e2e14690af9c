"""`SharingCodec`: stores the outcome of one step together with what has changed in the data that it shares."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from osprotocol._runtime.core.awaitables import hosting
from osprotocol._runtime.core.mismatch import load
from osprotocol._runtime.core.running_steps import RunningStep
from osprotocol._runtime.scope import Scope
from osprotocol._runtime.shared_state import SharedState
from osprotocol._runtime.signals import Unwind
from osprotocol._values.kinds import kind_of
from osprotocol.codec import StepCodec
from osprotocol.workflow import running

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt

SHARED = "$shared"
"""Where the record of a step has the changes. A result then stands beside them."""


class SharingCodec(StepCodec[Any]):
    """For one call. Its function runs in `watched`, and the call itself in `around`.

    Args:
        attempt: whose code makes the call.
        name: of the step.
        roots: the live objects, by the names that people know them by.
        inner: stores the outcome itself; None for JSON.
    """

    def __init__(self, attempt: Attempt, name: str, roots: Mapping[str, Any], inner: StepCodec[Any] | None) -> None:
        self._attempt, self._name, self._inner = attempt, name, inner
        self._roots = {name: root for name, root in roots.items() if kind_of(root) != "atom"}
        self._states: dict[str, SharedState] = {}
        self._position: str | None = None
        self._told: dict[str, Any] = {}
        self._replayed: list[tuple[SharedState, Callable[[], None], bool]] = []
        self._delivered = asyncio.Event()

    async def watched(self, body: Callable[[], Awaitable[Any]]) -> Any:
        """One try of the step."""
        step = running.get()
        assert isinstance(step, RunningStep)
        self._position = step.position
        for state in dict.fromkeys(self._states.values()):
            body = partial(state.watch, step.position, body)
        try:
            result = await body()
        except Exception:
            await self._await_turn()
            raise
        await self._await_turn()
        for state in self._states.values():
            state.undelivered[self._delivered] = None
        return result

    async def _await_turn(self) -> None:
        """Let the code react to the steps that have ended, before changes are recorded.

        A replay hands those outcomes out first, so a record without the work of their hooks would undo it.
        """
        hosted, states = hosting.get(), self._states.values()
        is_settled = False
        while hosted is not None and any(state.is_contended for state in states):
            if earlier := [one for state in states for one in state.undelivered if one is not self._delivered]:
                await earlier[-1].wait()
                is_settled = False
            elif is_settled:
                break
            else:
                await hosted.settle()
                is_settled = True

    async def around(self, call: Callable[[], Awaitable[Any]]) -> Any:
        """The outcome of the step, when the data is as it was at that outcome."""
        known = self._attempt.replay.shared
        for name, root in self._roots.items():
            self._states[name] = known[id(root)] = known.get(id(root)) or self._new_state(name, root)
            self._states[name].users += 1
        try:
            return await call()
        finally:
            self._delivered.set()
            for state in self._states.values():
                state.undelivered.pop(self._delivered, None)
            try:
                await self._catch_up()
            finally:
                for name, state in self._states.items():
                    state.leave(self._position)
                    if not state.is_needed:
                        del known[id(self._roots[name])]

    def _new_state(self, name: str, root: Any) -> SharedState:
        attempt = self._attempt
        scope = attempt.replay.scope or Scope(attempt.workflow.function)
        warn = partial(attempt.worker.warn_once, attempt)
        return SharedState(name, root, scope, is_strict=attempt.workflow.strict, warn=warn, fail=attempt.misused)

    async def _catch_up(self) -> None:
        hosted = hosting.get()
        for state, action, settles in self._replayed:
            # The changes include those of hooks that ran when the steps before had ended.
            while settles and hosted is not None and action in state.waiting:
                is_next = state.waiting[0] is action
                await hosted.settle()
                if is_next:
                    break
            state.catch_up(action)

    def changes(self) -> dict[str, Any] | None:
        """What the record of the step says of the data. The step has ended.

        Raises:
            WorkflowDefinitionError: a change cannot be stored.
        """
        for name, state in self._states.items() if self._position is not None else ():
            if (told := state.record(self._position or "", self._name)) is not None:
                self._told[name] = told
        return {"step": self._position, "objects": self._told} if self._told else None

    def replay(self, told: dict[str, Any]) -> None:
        """The step's record has these changes.

        Raises:
            LookupError: one is to an object that the step no longer gets.
        """
        for name, changes in told["objects"].items() if self._position is None else ():
            if name not in self._states:
                raise LookupError(f"the step changed {name}, which it no longer gets")
            state = self._states[name]
            state.waiting.append(action := partial(self._apply, state, told["step"], changes))
            self._replayed.append((state, action, "settles" in changes))

    def _apply(self, state: SharedState, position: str, changes: dict[str, Any]) -> None:
        try:
            apply = partial(state.apply, has_displaced_steps=bool(self._attempt.replay.displaced))
            load(self._attempt, position, f"change by step {self._name}", apply, changes)
        except Unwind:
            if hosting.get() is None:
                raise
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
