"""Copies the runs and schedules that wider-scoped pytest fixtures create into the tests that use those fixtures.

A fixture with class, module or session scope works on the real default database, while each test with the fixture
``osp`` gets a temporary one. The real database may also hold the developer's runs and those of other tests, so it
cannot be copied whole. Instead, what the fixture creates is recorded during its set-up, and those rows are copied at
the end of the set-up. That record and copy are the fixture's *seed*.

The pytest plugin (`pytest_osprotocol`) calls `Seeds.recording` around each set-up, `Seeds.rows_for` before each test,
and `Seeds.forget` at teardown. `blocking.py` passes the rows to `insert_seeds`.
"""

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
from osprotocol.testing._existing_clients import call_on_loop, can_adopt
from osprotocol.testing.client import _EngineActivity
from osprotocol.testing.clock import START
from osprotocol.testing.people import People
lazy from osprotocol.testing._seed_rows import CreationTimes, read_rows, write_rows
lazy from osprotocol.testing._seed_times import shift_times_to

_STEP_S = 2.0
"""How long the end of a set-up waits for running steps. A slower step is executed again in each test."""
_POLL_S = 0.005
_QUIET_POLLS = 10
"""How many polls in a row must find no activity before the runs count as resting."""
_log = logging.getLogger("osprotocol")


class _Creation(NamedTuple):
    """A run or schedule that a client has asked to create.

    Attributes:
        kind: ``run``, ``run with key`` (an idempotency key) or ``schedule``.
        name: the id of the run, or the name of the schedule.
        at: when the client asked, in real time.
        database: the path of a file, or an address of PostgreSQL.
        client: the connected client that asked; None for a blocking call without one.
    """

    kind: creations.CreationKind
    name: str
    at: int
    database: Any
    client: object


@dataclass(eq=False)
class Seed:
    """What one fixture has created, and its changes to the creations of the fixtures that it uses.

    Attributes:
        fixture: the name of the fixture.
        includes: the seeds of the fixtures that this fixture uses, directly or indirectly.
        began_at: when the set-up began. Runs that have not changed since then are not copied again.
        creations: what this fixture and the fixtures that it uses have created.
        database: the database from which `rows` were read.
        rows: the copied rows by table (`_seed_rows.Rows`), shifted to virtual time; None if there is no copy.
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
        """The seeds whose fixtures are being set up. Those with creations then move to `_seeds`."""
        self._first_at_by_keyed_run: dict[tuple[object, str], int] = {}
        """When each run with an idempotency key was first requested, by database and run id."""

    @contextmanager
    def recording(self, fixture: str, uses: Collection[str]) -> Iterator[Seed]:
        """Record what is created during the set-up of a fixture, and copy the rows when the ``with`` block ends.

        `uses` holds the names of the fixtures that this fixture requests.
        """
        used_seeds = [seed for seed in self._seeds if seed.fixture in uses]
        includes = {included_seed for used_seed in used_seeds for included_seed in (used_seed, *used_seed.includes)}
        seed = Seed(fixture, includes, began_at=SystemClock().now())
        # Inherit the creations of those fixtures, without duplicates, because this fixture may change them.
        seed.creations = list(dict.fromkeys(creation for used_seed in used_seeds for creation in used_seed.creations))
        self._recording.append(seed)
        # Every engine in this process calls this listener when it is asked to create a run or a schedule.
        previous_listener = creations.listener
        creations.listener = self._record_creation
        try:
            yield seed
        finally:
            creations.listener = previous_listener
            self._recording.remove(seed)
        if seed.creations:
            _take_copy(seed)
            self._seeds.append(seed)

    def forget(self, seed: Seed) -> None:
        """Drop the seed of a fixture that is torn down."""
        if seed in self._seeds:
            self._seeds.remove(seed)

    def rows_for(self, fixtures: Collection[str]) -> list[Any]:
        """Return the copied rows of each seed for a test that uses the named fixtures, oldest first.

        If the seeds come from several databases, only those from the database of the newest seed are returned.
        """
        used_seeds = [seed for seed in self._seeds if seed.fixture in fixtures and seed.rows is not None]
        # A client that cannot switch to the test's database keeps its runs, so their seeds are left out.
        unadoptable_clients = [connection.client for connection in current.all_connected() if not can_adopt(connection)]
        copied_seeds = [
            seed
            for seed in used_seeds
            if all(creation.client not in unadoptable_clients for creation in seed.creations)
        ]
        included = {included_seed for seed in copied_seeds for included_seed in seed.includes}
        # A seed has all the schedules of the seeds that it includes, except those that its fixture deleted. So the
        # schedules of an included seed are ignored.
        return [
            seed.rows | {"schedules": []} if seed in included else seed.rows
            for seed in copied_seeds
            if seed.database == copied_seeds[-1].database
        ]

    def _record_creation(self, writer: Any, kind: creations.CreationKind, name: str) -> None:
        """Add a creation to the seeds being recorded, if it is on the default database and in real time.

        `writer` is the writer of the engine that creates the run or schedule.
        """
        store = writer._store
        owners = [
            connection for connection in current.all_connected() if getattr(connection.engine, "writer", None) is writer
        ]
        # A writer without an owner belongs to a blocking call, which uses the database of the current client.
        connection = owners[0] if owners else current.connected()
        is_default = connection is None or getattr(connection.client, "_has_default_database", False)
        if is_default and isinstance(store.clock, SystemClock):
            # A SQLite store has a path, and a PostgreSQL store has an address.
            database, at = store.path or store.address, store.clock.now()
            # A fixture that is set up again finds the run of its first set-up, so the first time must count.
            if kind == "run with key":
                at = self._first_at_by_keyed_run.setdefault((database, name), at)
            creation = _Creation(kind, name, at, database, connection and connection.client)
            # Several seeds can be recording, because a fixture may request another during its set-up.
            for seed in self._recording.copy():
                seed.creations.append(creation)
                # `at` is earlier for the run of an earlier set-up, or if PostgreSQL's clock is behind this process's.
                seed.began_at = min(seed.began_at, at)


def _take_copy(seed: Seed) -> None:
    """Read a seed's rows from the default database into `seed.rows`, and shift them to the virtual start time."""
    # The two modules below load SQLite, so check first that it is usable.
    check_sqlite()
    seed.database = seed.creations[-1].database
    created = CreationTimes()
    times_by_kind = {
        "run": created.at_by_run,
        "run with key": created.at_by_keyed_run,
        "schedule": created.at_by_schedule,
    }
    for creation in seed.creations:
        if creation.database == seed.database:
            times_by_kind[creation.kind].setdefault(creation.name, creation.at)
    # `can_adopt` selects the clients on the default database and in real time whose loops can be reached.
    for connection in filter(can_adopt, current.all_connected()):
        call_on_loop(connection, partial(_let_runs_rest, connection.engine))
    try:
        seed.rows = read_rows(seed.database, created, seed.began_at)
    except EngineError as error:  # the set-up may have removed its database, and its tests may not need the runs
        _log.warning(
            "tests with the fixture osp lack the runs that the fixture %s has created: %s", seed.fixture, error
        )
    else:
        shift_times_to(from_datetime(START), seed.rows)


async def _let_runs_rest(engine: Any) -> None:
    """Wait for the running steps, and park the waiting runs, so that no test has to execute a step again."""
    # A real engine has no scripted people.
    activity = _EngineActivity(engine, People())
    stopwatch = debugger.Stopwatch()
    quiet_polls = 0
    while quiet_polls < _QUIET_POLLS and stopwatch.read() < _STEP_S:
        # Read what other engines have committed.
        engine.catch_up()
        if activity.is_quiet:
            for attempt in list(engine.worker.attempts.values()):
                attempt.eviction.park()
        await asyncio.sleep(_POLL_S)
        quiet_polls = quiet_polls + 1 if activity.is_quiet else 0


async def insert_seeds(engine: Any, copies: list[Any]) -> None:
    """Write the rows of some seeds into an engine's new database, as if they had been there before it opened."""
    store = engine.store
    await engine.writer.drain()
    with store.lock:
        write_rows(store.path, copies)
        # Make the store read its newest ids afresh. Otherwise it would report the copied events as new, and their
        # callbacks would be called again.
        store._has_read_ids = False
        store._collect_changes(store._checked_connection())
    # `write_rows` assigned the claimed runs to a stopped worker. Release them, as after a crash.
    await reap_dead(store, engine.writer, engine.worker.key)
