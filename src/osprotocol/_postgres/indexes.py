"""Builds the indexes that an upgrade leaves out. The catalog says what is left to do, so any process can resume."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from contextlib import closing

from osprotocol._postgres import migrations
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.connections.connection import Connection, translated
from osprotocol._postgres.connections.settings import NO_TIMEOUTS, no_session_timeouts, set_config
from osprotocol._postgres.queries import Queries
from osprotocol.errors import EngineError, StoreError

ADVICE = "run 'osp migrate' as the owner of the tables, without a pooler"
_INDEXES = """
SELECT relname::text, indisvalid FROM pg_index JOIN pg_class c ON c.oid = indexrelid
WHERE relnamespace = to_regnamespace($1) AND (SELECT max(version) FROM migrations) = $2
"""
_IS_OUR_TURN = """
SELECT pg_try_advisory_xact_lock(hashtext('osprotocol indexes ' || $1)) AND NOT EXISTS (
  SELECT FROM pg_stat_progress_create_index JOIN pg_locks USING (pid) JOIN pg_class c ON c.oid = relation
  WHERE datname = current_database() AND relnamespace = to_regnamespace($1))
"""
"""To wait for the lock would deadlock with a build. And the server continues the build of a process that has ended."""
_POLL_S, _RETRY_S = 1.0, 300.0
_POOL_TIMEOUT_S = 5.0
_log = logging.getLogger("osprotocol")


def unfinished_indexes(connection: Connection, address: Address) -> dict[str, list[str]]:
    """The statements for each missing, invalid or replaced index. A schema of another version has none."""
    schema = f'"{address.schema}"'
    is_valid = dict(connection.rows(_INDEXES, (schema, migrations.SCHEMA_VERSION)))
    drop = f"DROP INDEX CONCURRENTLY IF EXISTS {schema}."
    return {
        name: [drop + name, f"CREATE INDEX CONCURRENTLY {name} {definition.replace('{schema}', schema)}"]
        for name, definition in migrations.CREATE_INDEX.findall("\n".join(migrations.MIGRATIONS.values()))
        if is_valid and not is_valid.get(name)
    } | {name: [drop + name] for name in is_valid if migrations.REPLACED in name}


class IndexBuilder:
    """Finishes the indexes of a schema, one process at a time; in the background if a store's `queries` lack them."""

    def __init__(self, address: Address, queries: Queries | None = None) -> None:
        self._address, self._queries = address, queries or Queries(address.schema)
        self._closed = threading.Event()
        self._connection: Connection | None = None
        if self._queries.lacks_indexes:
            threading.Thread(target=self._finish_or_warn, name="osprotocol-indexes", daemon=True).start()

    def _finish_or_warn(self) -> None:
        delay_s = _POLL_S  # a short command leaves the work to others
        while self._queries.lacks_indexes and not self._closed.wait(delay_s):
            try:
                self.finish(_log.info)
            except StoreError as error:
                delay_s = _RETRY_S
                if not self._closed.is_set():
                    _log.warning("%s", error)

    def finish(self, notify: Callable[[str], None]) -> None:
        """Return when this process or another has built them all. Raise `StoreError` if a build fails."""
        try:
            with translated(self._address.shown), closing(Connection(self._address, self._queries)) as self._connection:
                if names := unfinished_indexes(self._connection, self._address):
                    notify(f"building the indexes {', '.join(names)}; each waits for all older transactions")
                while names and not self._closed.is_set() and not self._try_to_build(self._connection):
                    self._closed.wait(_POLL_S)
        except EngineError as error:
            reason = str(error.__cause__ or error).partition("\n")[0]
            raise StoreError(self._address.shown, f"indexes are unfinished ({reason}); {ADVICE}") from error
        self._queries.lacks_indexes = False

    def _try_to_build(self, connection: Connection) -> bool:
        with closing(Connection(self._address, self._queries)) as guard:
            guard.begin_long()  # behind a pooler, only a transaction can hold a lock
            if is_our_turn := guard.execute(_IS_OUR_TURN, (f'"{self._address.schema}"',)).rows == [(True,)]:
                guard.run_script("SELECT")  # releases the last statement's snapshot, which a build would wait for
                if not connection.is_pooled:
                    timeouts = NO_TIMEOUTS | no_session_timeouts(connection.session.info.server_version)
                    connection.execute(set_config(timeouts, is_local=False))
                with connection.timeout(_POOL_TIMEOUT_S):  # the guard may hold a pooler's only connection
                    unfinished = unfinished_indexes(connection, self._address)
                for statement in (one for statements in unfinished.values() for one in statements):
                    connection.run_script(statement)
            guard.end("ROLLBACK")
        return is_our_turn

    def close(self) -> None:
        """Stop without waiting."""
        self._closed.set()
        if self._connection is not None:
            self._connection.cut()
