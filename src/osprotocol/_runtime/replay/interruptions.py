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
from typing import Any, NamedTuple

from osprotocol._definition.source_version import version_in
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.positions import downstream_of, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.json import decode, encode
from osprotocol.errors import _consequences
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.workflow import Workflow

EXCUSED_CRASH_WARNING = (
    "a worker of an earlier release was lost, and the workflow's code or an installed package has changed since; "
    f"the run continues, but {_consequences.ACCEPT_AFTER_CRASH}"
)
"""The warning that a run logs when it continues after a crash that `Crash.is_excused`."""


class RunningCall(NamedTuple):
    """One running step in a ``steps.running`` event. It is stored as a JSON list, so the order of fields is fixed.

    Attributes:
        position: the position of the step.
        name: the name of the step.
        digest: the stored digest of the call, with its details; None for releases up to 0.3.0.
        key: the idempotency key; None if it derives from the position.
        source_version: the version of the source code that made the call.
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
    """Yield a record for each step in a ``steps.running`` event, which the code version `code` has written.

    Old releases only: those up to 0.3.0 wrote no digest, so their records have only a position and a name.
    """
    calls = map(RunningCall._make, decode(event.digest or "[]"))
    # In the event's value, the field "key" has the position.
    calls_by_name_only = (
        RunningCall(step["key"], step["name"], digest=None, key=None, source_version=code)
        for step in decode(event.value)["steps"]
    )
    for call in calls if event.digest else calls_by_name_only:
        # The step has no start event of its own, so a copy of the shared event stands in.
        begun = event._replace(position=call.position, name=call.name, digest=None, value=None)
        yield Recorded("step", call.name, call.digest, code, call.source_version, begun=begun, key=call.key)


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
        lenient_source_versions: old releases only, and otherwise empty. The `source_versions` for `is_excused`: that of
            a claim by a release up to 0.3.0, which never asked after a crash, and any that a person has accepted for a
            worker of 0.4.0.
    """

    source_versions: list[str | None]
    ended_waits: frozenset[str]
    patched_positions: set[str]
    lenient_source_versions: list[str]

    def is_excused(self, workflow: Workflow[..., Any]) -> bool:
        """Return whether an upgrade of packages may be the only difference between `workflow` and the crashed code.

        Old releases only: those up to 0.4.0 included the packages installed under the workflow's folder in its source
        version. So if the workflow imports such packages, and declares the same version as one of the
        `lenient_source_versions` (or neither declares one), another digest does not prove an edit. The run then
        continues with the warning `EXCUSED_CRASH_WARNING`. If there was an edit after all, the interrupted step may run
        again with another idempotency key.
        """
        # This maps the source versions of those releases to today's. It is empty unless such packages make them differ.
        has_packages_in_folder = bool(workflow._source_version_by_former)
        return has_packages_in_folder and (workflow.version or None) in map(version_in, self.lenient_source_versions)

    def is_patched(self, position: str) -> bool:
        """Return whether a patch at `position`, around it or before it has kept the run on its old code."""
        is_at_or_around = not self.patched_positions.isdisjoint((position, *groups_around(position)))
        return is_at_or_around or bool(downstream_of([position], self.patched_positions))


def crash_at(
    event: Event, source_version: str | None, recorded: Mapping[str, Recorded], answered: Mapping[str, Event]
) -> Crash:
    """Return the crash that an event reports.

    Args:
        event: the event that says that the claim was lost.
        source_version: the source version of that claim.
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
    return Crash([source_version], ended_waits, patched_positions=set(), lenient_source_versions=[])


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
