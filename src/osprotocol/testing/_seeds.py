"""`Seeds`: the runs and schedules that pytest fixtures of a wider scope create, for the tests that use those fixtures.

Such a fixture works on the real default database, which may also hold the developer's runs and those of other tests. So
its creations are noted during its set-up, and copied at the end of it. Each test then begins with that copy.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from osprotocol._client import current
from osprotocol._engine.runs import creations
from osprotocol._engine.worker.membership import reap_dead
from osprotocol._foundation import debugger
from osprotocol._foundation.clock import SystemClock, from_datetime
from osprotocol._foundation.platform import check_sqlite
from osprotocol.errors import EngineError
from osprotocol.testing._connected import call_on_loop, can_adopt
from osprotocol.testing.client import _Activity
from osprotocol.testing.clock import START
from osprotocol.testing.people import People

_STEP_S = 2.0
"""How long the end of a set-up waits for running steps. Each test executes a slower step again."""
_POLL_S, _QUIET_POLLS = 0.005, 10
_log = logging.getLogger("osprotocol")


class _Creation(NamedTuple):
    """A run or schedule that a client has asked for.

    Attributes:
        database: the path of a file, or an address of PostgreSQL.
        client: the connected client through which it went; None for a blocking call without one.
    """

    kind: creations.CreationKind
    name: str
    at: int
    database: Any
    client: object


@dataclass(eq=False)
class Seed:
    """What one fixture has created, and what it has changed of the creations of the fixtures that it uses.

    Attributes:
        includes: the seeds of the fixtures that it uses, directly or not.
        began_at: when its set-up began.
        creations: also those of the fixtures that it uses.
        database: where its `rows` are from.
        rows: they are in virtual time. None if there is nothing to copy.
    """

    fixture: str
    includes: set[Seed]
    began_at: int
    creations: list[_Creation] = field(default_factory=list)
    database: Any = None
    rows: Any = None


class Seeds:
    """The seeds of the fixtures that are set up and not yet torn down. Use it in the thread of the tests."""

    def __init__(self) -> None:
        self._seeds: list[Seed] = []
        self._recording: list[Seed] = []
        self._first_at_by_keyed_run: dict[tuple[object, str], int] = {}

    @contextmanager
    def recording(self, fixture: str, uses: Collection[str]) -> Iterator[Seed]:
        """Note what is created during the set-up of a fixture, which uses the fixtures of these names."""
        used = [seed for seed in self._seeds if seed.fixture in uses]
        seed = Seed(fixture, {inner for outer in used for inner in (outer, *outer.includes)}, SystemClock().now())
        seed.creations = list(dict.fromkeys(creation for outer in used for creation in outer.creations))
        self._recording.append(seed)
        before, creations.listener = creations.listener, self._note
        try:
            yield seed
        finally:
            creations.listener = before
            self._recording.remove(seed)
        if seed.creations:
            _take_copy(seed)
            self._seeds.append(seed)

    def forget(self, seed: Seed) -> None:
        """Drop the seed of a fixture that is torn down."""
        if seed in self._seeds:
            self._seeds.remove(seed)

    def rows_for(self, fixtures: Collection[str]) -> list[Any]:
        """Return the copies for a test that uses the fixtures of these names, the oldest first."""
        used = [seed for seed in self._seeds if seed.fixture in fixtures and seed.rows is not None]
        # A client that cannot switch to the test's database still has its runs.
        staying = [known.client for known in current.all_connected() if not can_adopt(known)]
        moving = [seed for seed in used if all(creation.client not in staying for creation in seed.creations)]
        included = {inner for seed in moving for inner in seed.includes}
        # A later copy has all schedules that the fixture did not delete.
        return [
            seed.rows | {"schedules": []} if seed in included else seed.rows
            for seed in moving
            if seed.database == moving[-1].database
        ]

    def _note(self, writer: Any, kind: creations.CreationKind, name: str) -> None:
        store = writer._store
        owners = [known for known in current.all_connected() if getattr(known.engine, "writer", None) is writer]
        known = owners[0] if owners else current.connected()  # a blocking call has followed that one
        is_default = known is None or getattr(known.client, "_has_default_database", False)
        if is_default and isinstance(store.clock, SystemClock):
            database, at = store.path or store.address, store.clock.now()
            if kind == "run with key":  # a fixture that is set up again finds the run of its first set-up
                at = self._first_at_by_keyed_run.setdefault((database, name), at)
            creation = _Creation(kind, name, at, database, known and known.client)
            for seed in self._recording.copy():  # a fixture may request another one during its set-up
                seed.creations.append(creation)
                seed.began_at = min(seed.began_at, at)  # also, PostgreSQL's clock may be behind ours


def _take_copy(seed: Seed) -> None:
    """Read the rows of a seed from the default database, as that is at the end of the set-up."""
    check_sqlite()
    from osprotocol.testing._seed_rows import Created, read_rows
    from osprotocol.testing._seed_times import move_to

    seed.database, created = seed.creations[-1].database, Created()
    at_by_name = {"run": created.at_by_run, "run with key": created.at_by_keyed_run, "schedule": created.at_by_schedule}
    for creation in seed.creations:
        if creation.database == seed.database:
            at_by_name[creation.kind].setdefault(creation.name, creation.at)
    for known in filter(can_adopt, current.all_connected()):
        call_on_loop(known, partial(_let_runs_rest, known.engine))
    try:
        seed.rows = read_rows(seed.database, created, seed.began_at)
    except EngineError as error:  # the set-up may have removed its database, and its tests may not need the runs
        _log.warning(
            "tests with the fixture osp lack the runs that the fixture %s has created: %s", seed.fixture, error
        )
    else:
        move_to(from_datetime(START), seed.rows)


async def _let_runs_rest(engine: Any) -> None:
    """Wait for the running steps, and park the waiting runs, so that a copy repeats nothing."""
    activity, stopwatch, quiet_polls = _Activity(engine, People()), debugger.Stopwatch(), 0
    while quiet_polls < _QUIET_POLLS and stopwatch.read() < _STEP_S:
        engine.catch_up()
        if activity.is_quiet:
            for attempt in list(engine.worker.attempts.values()):
                attempt.eviction.park()
        await asyncio.sleep(_POLL_S)
        quiet_polls = quiet_polls + 1 if activity.is_quiet else 0


async def plant(engine: Any, copies: list[Any]) -> None:
    """Give the engine of a new test database the copies of some seeds, as if they had been there before it opened."""
    from osprotocol.testing._seed_rows import write_rows

    store = engine.store
    await engine.writer.drain()
    with store.lock:
        write_rows(store.path, copies)
        store._has_read_ids = False  # or it would take their old events for news, and call their callbacks again
        store._collect_changes(store._checked_connection())
    await reap_dead(store, engine.writer, engine.worker.key)
