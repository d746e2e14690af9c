"""What a journal shows of an agent's tool calls under the releases up to 0.3.0, which recorded at most a verdict."""

from __future__ import annotations

from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.markers import ToolCall, Verdict


class LoneVerdicts:
    """Whether a journal has records that are only verdicts. A pass adds its own, so it keeps the first answer."""

    def __init__(self) -> None:
        self._exist: bool | None = None

    def exist_in(self, history: History) -> bool:
        """Return that answer."""
        if self._exist is None:
            self._exist = any(history.markers.of(Verdict))
        return self._exist


def has_only_verdicts_after(history: History, last: Recorded | None, verdicts: LoneVerdicts) -> bool:
    """Return whether release 0.3.0 recorded a step, and no later release has recorded a call since."""
    is_old_step = last is not None and last.kind == "step" and last.format < SAFE_RECOVERY
    return is_old_step and verdicts.exist_in(history) and not any(history.markers.of(ToolCall))


def has_old_try(history: History, position: str, key: str, key_prefix: str) -> bool:
    """Return whether such a release began the step at a position, or an unfinished one, with an idempotency key."""
    tries = (history.recorded.get(position), *history.interrupted.values(), *history.displaced.values())
    old_tries = (record for record in tries if record is not None and record.format < SAFE_RECOVERY)
    return key in (record.key or f"{key_prefix}:{record.position}" for record in old_tries)
