"""The records and events of steps that have a concurrency or rate limit.

Each try of such a step needs a slot, and waits in a queue until it gets one. A limit may have a *limit key*, such as a
customer's id, and then has one queue for each value of it. (Other keys here are those of database rows.)
`_engine/runs/step_queue.py` manages the queues; this module has the records that it shares with the runtime, and the
handlers that journal a wait and its end.
"""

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
DIGEST_CHARACTERS: Final = 20
"""The length of a limit key's digest in the name of a queue."""


class LimitedCall(NamedTuple):
    """A call of a step under a limit.

    Attributes:
        step: the name of the step.
        limit: the name of the limit.
        queue: the name of its queue, from `step_queue_name`.
    """

    position: str
    step: str
    limit: str
    queue: str
    quota: Quota


class SlotKey(NamedTuple):
    """The primary key of a `StepSlot`."""

    run: int
    epoch: int
    number: int


class StepSlot(NamedTuple):
    """The slot that one try holds.

    Attributes:
        run: the key of the run.
        epoch: the epoch of the claim under which the try executes.
        number: counts the worker's requests for slots. One call can hold several slots at once, because the thread of
            an earlier try may still be running.
    """

    run: int
    epoch: int
    number: int
    call: LimitedCall

    @property
    def key(self) -> SlotKey:
        """The values that identify the slot's row."""
        return SlotKey(self.run, self.epoch, self.number)


class DeclaredLimit(NamedTuple):
    """The limit that a worker's code declares for a step. A deploy may change it while tries are waiting.

    `has_key` says whether the limit has a limit key.
    """

    step: str
    limit: str
    has_key: bool
    quota: Quota


def step_queue_name(limit: str, key: str | None) -> str:
    """Return the name of the queue for a limit and the value of its limit key, which is None if it has none.

    The value may be a secret, so the name has only its digest. The name is stored, so its form must not change.
    """
    key_digest = None if key is None else digest(key.encode(errors="surrogatepass"))[:DIGEST_CHARACTERS]
    return encode(["step", limit, key_digest])


def reason_to_wait(quota: Quota, taken: int, *, is_paused: bool) -> Reason:
    """Return why tries have to wait for a limit, given that `taken` of its slots are in use or reserved."""
    if is_paused:
        return "pause"
    # `quota.runs` is how many tries may execute at once, and `quota.starts` is the rate. None means no such limit.
    is_full = quota.runs is not None and taken >= quota.runs
    return "concurrency" if is_full or quota.starts is None else "rate"


def queue_step(transition: Transition, command: QueueStep) -> None:
    """Record that a try waits for its limit. The run's format tells readers to look for such waits."""
    transition.fence(command.epoch)
    transition.require_format(STEP_LIMITS)
    facts = {"limit": command.limit, "reason": command.reason}
    if command.until is not None:
        facts["until"] = to_iso(command.until)
    transition.emit(STEP_QUEUED, facts, command.position, command.step)


def wake_step(transition: Transition, command: WakeStep) -> None:
    """Wake the run, so that its step asks for a slot again."""
    if not transition.state.is_final:
        # The event has no data (None). `emit` returns its number, which `wake` stores as the cause of the wakeup.
        transition.wake(transition.emit(STEP_WOKEN, None, command.position, command.step))
