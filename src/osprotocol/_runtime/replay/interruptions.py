"""What a journal says about steps that had begun but have no record of their own.

Most steps are recorded only when they end, and their idempotency key derives from their position. If a worker stops
during a step and the code then changes, a different step could get that position, and with it a key that was already
used. The journal has one of two things to prevent that:

- A ``steps.running`` event, which a worker writes for slow steps and when it stops
  (`_runtime/core/pools/running_steps.py`). Its value lists the steps for people. Its ``digest`` field is no hash here:
  it holds a JSON list with a `RunningCall` for each step. Such steps are *interrupted*.
- If the worker was killed before it wrote that, only the fact that there was a `Crash`.

`reader.py` puts both into the `History`, with `running_steps_in` and `crash_at`. A *source version* identifies a
workflow's code by its declared version, if it has one, and a digest of its source. A *patch* is a call of
`ctx.patched`.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.positions import downstream_of, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.json import decode, encode
from osprotocol.protocol.events import STEPS_RUNNING


class RunningCall(NamedTuple):
    """One running step in a ``steps.running`` event. It is stored as a JSON list, so the order of fields is fixed.

    Attributes:
        position: the position of the step.
        name: the name of the step.
        digest: the stored digest of the call, with its details; None if only the name is known.
        key: the idempotency key; None if it derives from the position.
        source_version: the version of the source code that made the call; None for that of the event's writer.
    """

    position: str
    name: str | None
    digest: str | None
    key: str | None
    source_version: str | None


def running_steps_digest(calls: Iterable[RunningCall]) -> str:
    """Return the text for the digest field of a ``steps.running`` event: the calls as a JSON list."""
    return encode([list(call) for call in calls])


def running_steps_in(event: Event, code: str | None) -> Iterator[Recorded]:
    """Yield a record for each step in a ``steps.running`` event, which the code version `code` has written."""
    for call in map(RunningCall._make, decode(event.digest)):
        # The step has no start event of its own, so a copy of the shared event stands in.
        begun = event._replace(position=call.position, name=call.name, digest=None, value=None)
        yield Recorded("step", call.name, call.digest, code, call.source_version or code, begun=begun, key=call.key)


class Crash(NamedTuple):
    """A claim that was lost while its code executed, so that steps may have begun without leaving a record.

    Changed code must not continue past the last record unless a person or a patch allows it; `Attempt` enforces that.
    The crash stops counting once the code receives an outcome that came after it (`History.note_outcome`). The lists
    and the set are changed in place as later events are read.

    Attributes:
        source_versions: the source version of the lost claim, followed by those that a person has accepted in its
            place.
        ended_waits: the positions of the waits (sleeps, requests and child runs) that had ended by the time of the
            crash. The code may have continued from them, because a step does not wait until such an end is recorded.
        patched_positions: the positions from which a patch has kept the run on its old code since the crash.
        formats: for each of `source_versions`, the journal format of the worker that recorded it.
    """

    source_versions: list[str | None]
    ended_waits: frozenset[str]
    patched_positions: set[str]
    formats: list[int]

    def is_patched(self, position: str) -> bool:
        """Return whether a patch at `position`, around it or before it has kept the run on its old code."""
        is_at_or_around = not self.patched_positions.isdisjoint((position, *groups_around(position)))
        return is_at_or_around or bool(downstream_of([position], self.patched_positions))


def crash_at(
    event: Event,
    source_version: str | None,
    format: int,
    recorded: Mapping[str, Recorded],
    answered: Mapping[str, Event],
) -> Crash:
    """Return the crash that an event reports.

    Args:
        event: the event that says that the claim was lost.
        source_version: the source version of that claim.
        format: the journal format of that claim.
        recorded: the operations that were recorded before the event, by position.
        answered: the events that had closed requests or ended child runs by then, by position.
    """
    # Every unfinished operation other than a step is a wait.
    waits = {
        position: record for position, record in recorded.items() if record.completed is None and record.kind != "step"
    }
    elapsed_sleeps = {
        position
        for position, record in waits.items()
        if record.kind == "sleep" and decode(record.last.value)["until"] <= event.at
    }
    ended_waits = frozenset(elapsed_sleeps | (waits.keys() & answered.keys()))
    return Crash([source_version], ended_waits, patched_positions=set(), formats=[format])


def entries_for_retry(interrupted: Iterable[Recorded], crashes: Iterable[Crash]) -> Iterator[c.Entry]:
    """Yield the ``steps.running`` entries with which a retry inherits interrupted steps and crashes.

    Their values list no steps, so that none is shown as running. The interrupted steps are in the digest of one entry,
    and each crash has an entry whose name is its newest source version.
    """
    empty = c.Entry(STEPS_RUNNING, value='{"steps":[]}')
    calls = [
        RunningCall(step.position, step.name, step.stored_digest, step.key, step.source_version) for step in interrupted
    ]
    if calls:
        yield empty._replace(digest=running_steps_digest(calls))
    yield from (empty._replace(name=crash.source_versions[-1]) for crash in crashes)
