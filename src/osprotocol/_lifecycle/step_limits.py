"""The limits of steps: what a try asks for, and the events of its wait. The engine has the queues."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle.commands import QueueStep, WakeStep
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.transition import Transition
from osprotocol._values.json import digest, encode

STEP_QUEUED: Final = "step.queued"
STEP_WOKEN: Final = "step.woken"
Reason = Literal["concurrency", "rate", "pause"]
SlotKey = tuple[int, int, int]
"""The run, the epoch and the number of a slot."""
DIGEST_CHARACTERS: Final = 20


class LimitedCall(NamedTuple):
    """A call of a step under a limit.

    Attributes:
        limit: the name of the limit.
        line: see `line_of`.
    """

    position: str
    step: str
    limit: str
    line: str
    quota: Quota


class StepSlot(NamedTuple):
    """The slot of one try. `number` counts in its worker, since a thread may outlast its try and the next."""

    run: int
    epoch: int
    number: int
    call: LimitedCall

    @property
    def key(self) -> SlotKey:
        """What identifies its row."""
        return self.run, self.epoch, self.number


class Declaration(NamedTuple):
    """What code says about the limit of a step. A deploy may change it while tries wait."""

    step: str
    limit: str
    has_key: bool
    quota: Quota


def line_of(limit: str, key: str | None) -> str:
    """Return the name of the queue of a limit and key. It has only a digest of the key, which may be a secret."""
    key_digest = None if key is None else digest(key.encode(errors="surrogatepass"))[:DIGEST_CHARACTERS]
    return encode(["step", limit, key_digest])


def reason_to_wait(quota: Quota, taken: int, *, is_paused: bool) -> Reason:
    """Return why tries wait for a limit, of whose slots `taken` are in use or reserved."""
    if is_paused:
        return "pause"
    is_full = quota.runs is not None and taken >= quota.runs
    return "concurrency" if is_full or quota.starts is None else "rate"


def queue_step(transition: Transition, command: QueueStep) -> None:
    """Record that a try waits, and keep away the workers that would not let it."""
    transition.fence(command.epoch)
    transition.require_format(STEP_LIMITS)
    facts = {"limit": command.limit, "reason": command.reason}
    if command.until is not None:
        facts["until"] = to_iso(command.until)
    transition.emit(STEP_QUEUED, facts, command.position, command.step)


def wake_step(transition: Transition, command: WakeStep) -> None:
    """Let the run's code ask for the limit again."""
    if not transition.state.is_final:
        transition.wake(transition.emit(STEP_WOKEN, None, command.position, command.step))
