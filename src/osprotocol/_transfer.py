"""Copies a whole database between a SQLite file and a PostgreSQL schema.

`move` copies a file into a schema, for ``osp move``. `save` copies a schema into a file, for backups and ``osp check``.
Both stores have the same tables and columns, so rows are copied as they are, and the SQLite file provides the list of
tables. In this module, `sqlite` and `postgres` are the two connections.
"""

import contextlib
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from osprotocol._foundation.platform import system
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.connection import translating_errors as server_errors
from osprotocol._postgres.migrations import SCHEMA_VERSION, read_schema_version
from osprotocol._postgres.migrations import migrate as prepare_schema
from osprotocol._postgres.queries import Queries
from osprotocol._sqlite.backup import create_partial_file
from osprotocol._sqlite.database import MOVED_VERSION, close_quietly, open_connection, open_exclusive, tables_of
from osprotocol._sqlite.database import migrate as prepare_file
from osprotocol._sqlite.database import translate_errors as file_errors
from osprotocol._sqlite.queries import QUERIES
from osprotocol._store.queries import DEATHS
from osprotocol._store.restore import BACKUP_SETTING, mark_as_backup
from osprotocol._values.json import encode
from osprotocol.errors import EngineError

Tables = Sequence[tuple[str, list[str]]]
"""The name and the column names of each table."""
_SKIPPED_TABLES = ("ended_runs", "labels", "inboxes", "parts", "replica")
"""The tables that are not copied.

Triggers fill ``ended_runs``, ``labels`` and ``inboxes``. ``parts`` has the output of running steps, and no step runs in
a copy. ``replica`` marks a file as a member's copy of a Restate ledger.
"""
_SERIAL_COLUMNS = (("logs", "id"), ("workers", "key"), ("users", "key"), ("messages", "key"))
"""The table and column of each key that PostgreSQL takes from a sequence of that column."""
_BATCH_ROWS = 1_000
_BATCH_CHUNKS = 16
"""The batch size for the table ``large_values``, whose rows are chunks of a quarter of a megabyte."""
_COLUMNS_SQL = """
SELECT relname::text, array_agg(attname::text) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
WHERE relnamespace = to_regnamespace($1) GROUP BY relname
"""
_LAST_EVENT_SQL = "SELECT id, checksum FROM journal ORDER BY id DESC LIMIT 1"


def move(path: Path, address: Address) -> int:
    """Copy a SQLite file into an empty schema, mark the file as moved, and return the number of runs.

    All rows arrive in one transaction. Only then is the file marked, after which it can no longer be used. An
    interrupted move can be repeated: if the rows have already arrived, only the file is marked.

    A backup on which no worker has run is only copied, so that it can be restored again.

    Raises:
        StoreError: the file is in use.
        EngineError: the schema is not empty, or one of the databases failed.
    """
    with contextlib.ExitStack() as stack:
        stack.enter_context(file_errors(path))
        sqlite = open_exclusive(path)
        stack.callback(close_quietly, sqlite)
        stack.enter_context(server_errors(address.display_url))
        postgres = stack.enter_context(contextlib.closing(Connection(address, Queries(address.schema))))
        prepare_schema(postgres, address)
        # The marker identifies this file and its last event, and is committed with the rows. If the file is used after
        # an interrupted move, the marker no longer matches, and `_check_empty` rejects the stale copy.
        source_marker = encode([str(path), *(sqlite.execute(_LAST_EVENT_SQL).fetchone() or (0, 0))])
        is_backup = bool(sqlite.execute(QUERIES["find_setting"], (BACKUP_SETTING,)).fetchall())
        postgres.begin_long()
        # The restore of a backup ends with the commit, so there is never a rest to finish.
        is_interrupted = not is_backup and postgres.rows("find_setting", ("moved-from",)) == [(source_marker,)]
        if not is_interrupted:
            _check_empty(postgres, address)
            for table, columns in _tables_to_copy(tables_of(sqlite)):
                postgres.copy_rows(address.schema, table, columns, sqlite.execute(_select_all(table, columns)))
            _advance_sequences(postgres, address)
            postgres.execute_write("put_setting", ("moved-from", source_marker))
            postgres.end("COMMIT")
        if not is_backup:
            sqlite.execute("BEGIN IMMEDIATE")
            sqlite.execute(QUERIES["put_setting"], ("moved-to", address.display_url))
            sqlite.execute(f"PRAGMA user_version = {MOVED_VERSION}; COMMIT")
        return int(sqlite.execute("SELECT count(*) FROM runs").get)


def _check_empty(postgres: Connection, address: Address) -> None:
    for table in ("runs", "users", "schedules"):
        [(count,)] = postgres.rows(f"SELECT count(*) FROM {table}")  # noqa: S608 - fixed names
        if count:
            problem = f"schema {address.schema} already has {count} {table}; use an empty schema with ?schema=NAME"
            raise EngineError(address.display_url, problem)


def _tables_to_copy(tables: Tables) -> Tables:
    """Return the tables to copy: all except `_SKIPPED_TABLES` and SQLite's internal tables."""
    return [
        (table, columns)
        for table, columns in tables
        if table not in _SKIPPED_TABLES and not table.startswith("sqlite_")
    ]


def _select_all(table: str, columns: Sequence[str]) -> str:
    return f"SELECT {', '.join(columns)} FROM {table} ORDER BY {columns[0]}"  # noqa: S608 - names of our schema


def _advance_sequences(postgres: Connection, address: Address) -> None:
    """Advance PostgreSQL's sequences past the copied keys, so that new rows get higher ones."""
    postgres.execute(f'SELECT setval(\'"{address.schema}".journal_ids\', max(id)) FROM "{address.schema}".journal')  # noqa: S608
    for table, column in _SERIAL_COLUMNS:
        target = f'"{address.schema}".{table}'
        postgres.execute(f"SELECT setval(pg_get_serial_sequence('{target}', '{column}'), max({column})) FROM {target}")  # noqa: S608


def save(address: Address, target: Path, now: int) -> None:
    """Copy a consistent snapshot of a schema into a new SQLite file, while the schema stays in use.

    The file is marked as a backup made at `now`, and gets its name only when it is complete.

    Raises:
        ReadOnlyError: the file already exists or cannot be written.
    """
    partial_path = create_partial_file(target)
    # "off" means that commits are not synced to disk. The file is synced once, below.
    with file_errors(target), contextlib.closing(open_connection(partial_path, "off")) as sqlite:
        prepare_file(sqlite, partial_path)
        with sqlite:
            for table, columns, rows in _read_tables(address, tables_of(sqlite)):
                placeholders = ", ".join("?" * len(columns))
                sqlite.executemany(f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({placeholders})", rows)  # noqa: S608
            mark_as_backup(
                lambda name, *values: sqlite.execute(QUERIES[name], values).fetchall(), address.display_url, now
            )
        # Leave WAL mode, so that the backup is a single file.
        sqlite.execute("PRAGMA journal_mode = DELETE")
    with partial_path.open("rb") as written:
        os.fsync(written.fileno())
    partial_path.rename(target)
    system.sync_folder(target.parent)


def _read_tables(address: Address, tables: Tables) -> Iterator[tuple[str, list[str], Iterator[tuple[Any, ...]]]]:
    """Yield the name, columns and rows of each table from one snapshot. Consume the rows before the next table."""
    with (
        server_errors(address.display_url),
        contextlib.closing(Connection(address, Queries(address.schema))) as postgres,
    ):
        postgres.begin_long(is_snapshot=True)
        # `osp check` reads an old schema without upgrading it. Copy only the tables and columns that it has.
        if read_schema_version(postgres, address) < SCHEMA_VERSION:
            columns_by_table = dict(postgres.execute(_COLUMNS_SQL, (f'"{address.schema}"',)).rows)
            tables = [
                (name, [column for column in columns if column in columns_by_table[name]])
                for name, columns in tables
                if name in columns_by_table
            ]
        for table, columns in _tables_to_copy(tables):
            batch_size = _BATCH_CHUNKS if table == "large_values" else _BATCH_ROWS
            # Only the low bits of "deaths" are the count. PostgreSQL uses the others for the run's format.
            selected = [DEATHS if column == "deaths" else column for column in columns]
            with postgres.stream(_select_all(table, selected), batch_size) as rows:
                yield table, columns, rows
