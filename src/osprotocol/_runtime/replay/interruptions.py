"""What a journal tells of steps that began and have no record, so that changed code does not mix up their keys.

The event of running steps describes their calls in its digest. A worker writes it for slow steps, and when it stops.
Of a worker that was killed before that, only a `Crash` is known.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from osprotocol._definition.code_version import version_in
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.positions import behind, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.json import decode, encode
from osprotocol.errors import _prices
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.workflow import Workflow

EXCUSED = (
    "a worker of an earlier release was lost, and the workflow's code or an installed package has changed since; "
    f"the run continues, but {_prices.ACCEPT_AFTER_CRASH}"
)


class RunningCall(NamedTuple):
    """The call of a running step; see `Recorded`."""

    position: str
    name: str | None
    digest: str | None
    key: str | None
    source_version: str | None


def digest_for(calls: Iterable[RunningCall]) -> str:
    """Return the digest of an event of running steps."""
    return encode([list(one) for one in calls])


def calls_in(event: Event, code: str | None) -> Iterator[Recorded]:
    """Yield the calls in an event of running steps. Releases up to 0.3.0 recorded only their names."""
    calls = map(RunningCall._make, decode(event.digest or "[]"))
    named = (RunningCall(one["key"], one["name"], None, None, code) for one in decode(event.value)["steps"])
    for one in calls if event.digest else named:
        begun = event._replace(position=one.position, name=one.name, digest=None, value=None)
        yield Recorded("step", one.name, one.digest, code, one.source_version, begun=begun, key=one.key)


class Crash(NamedTuple):
    """A claim that was lost while its code executed. It counts until the code gets an outcome that came later.

    Attributes:
        source_versions: the code of that claim, and what a person has accepted in its place.
        ended: the waits that had ended by then. A step does not wait for the record of that.
        patched: the positions from which a patch has kept the run on its old code since.
        lenient_source_versions: those of `source_versions` that outlast an upgrade of packages, although their digest covers these:
            a claim up to 0.3.0, which never asked, and what a person has accepted for a worker of 0.4.0.
    """

    source_versions: list[str | None]
    ended: frozenset[str]
    patched: set[str]
    lenient_source_versions: list[str]

    def is_excused(self, workflow: Workflow[..., Any]) -> bool:
        """Return whether an upgrade of packages may be all that separates a workflow from a lenient edition."""
        has_packages_in_folder = bool(workflow._source_version_by_former)
        return has_packages_in_folder and (workflow.version or None) in map(version_in, self.lenient_source_versions)

    def is_patched(self, position: str) -> bool:
        """Return whether a patch has kept the code at a position as it was."""
        return not self.patched.isdisjoint((position, *groups_around(position))) or bool(
            behind([position], self.patched)
        )


def crash_at(
    event: Event, source_version: str | None, recorded: Mapping[str, Recorded], answered: Mapping[str, Event]
) -> Crash:
    """Return the crash that an event reports."""
    waits = {at: one for at, one in recorded.items() if one.completed is None and one.kind != "step"}
    slept = {at for at, one in waits.items() if one.kind == "sleep" and decode(one.last.value)["until"] <= event.at}
    return Crash([source_version], frozenset(slept | (waits.keys() & answered.keys())), set(), [])


def entries_for(interrupted: Iterable[Recorded], crashes: Iterable[Crash]) -> Iterator[c.Entry]:
    """Yield the events that pass both on to a retry. They show no step, and that of a crash has its edition as name."""
    empty = c.Entry(STEPS_RUNNING, value='{"steps":[]}')
    if calls := [
        RunningCall(one.position, one.name, one.stored_digest, one.key, one.source_version) for one in interrupted
    ]:
        yield empty._replace(digest=digest_for(calls))
    yield from (empty._replace(name=one.source_versions[-1]) for one in crashes)
