"""Everything that a file or a PostgreSQL schema holds, copied into the other: both have the same tables and columns."""

from __future__ import annotations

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
from osprotocol._store.restore import mark_as_backup
from osprotocol._values.json import encode
from osprotocol.errors import EngineError

Tables = Sequence[tuple[str, list[str]]]
"""With their columns."""
_LEFT_OUT = ("ended_runs", "labels", "inboxes", "parts", "replica")
"""Triggers fill the first three, no step of a copy runs, and the last marks a member's copy of a Restate ledger."""
_NUMBERED = (("logs", "id"), ("workers", "key"), ("users", "key"), ("messages", "key"))
"""Where PostgreSQL gives the next number itself."""
_ROWS_AT_ONCE = 1_000
_PARTS_AT_ONCE = 16
"""Of large values, a quarter of a megabyte each."""
_COLUMNS = """
SELECT relname::text, array_agg(attname::text) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
WHERE relnamespace = to_regnamespace($1) GROUP BY relname
"""
_LAST = "SELECT id, checksum FROM journal ORDER BY id DESC LIMIT 1"


def move(path: Path, address: Address) -> int:
    """Take everything of a file along into an empty schema; gives how many runs that are. The file is not used again.

    All of it arrives in one transaction, and only then the file says where it went. Whoever was interrupted does it
    again.

    Raises:
        StoreError: somebody uses the file.
        EngineError: the schema is not empty, or one of both databases failed.
    """
    with contextlib.ExitStack() as stack:
        stack.enter_context(file_errors(path))
        file = open_exclusive(path)
        stack.callback(close_quietly, file)
        stack.enter_context(server_errors(address.display_url))
        server = stack.enter_context(contextlib.closing(Connection(address, Queries(address.schema))))
        prepare_schema(server, address)
        # Whoever works on after an interrupted move, on either side, changes what would be compared here.
        mark = encode([str(path), *(file.execute(_LAST).fetchone() or (0, 0))])
        server.begin_long()
        if server.rows("find_setting", ("moved-from",)) != [(mark,)]:
            _check_empty(server, address)
            for table, columns in _copied(tables_of(file)):
                server.copy_rows(address.schema, table, columns, file.execute(_all_of(table, columns)))
            _count_on(server, address)
            server.execute_write("put_setting", ("moved-from", mark))
            server.end("COMMIT")
        file.execute("BEGIN IMMEDIATE")
        file.execute(QUERIES["put_setting"], ("moved-to", address.display_url))
        file.execute(f"PRAGMA user_version = {MOVED_VERSION}; COMMIT")
        return int(file.execute("SELECT count(*) FROM runs").get)


def _check_empty(server: Connection, address: Address) -> None:
    for table in ("runs", "users", "schedules"):
        [(count,)] = server.rows(f"SELECT count(*) FROM {table}")  # noqa: S608 - fixed names
        if count:
            problem = f"schema {address.schema} already has {count} {table}; use an empty schema with ?schema=NAME"
            raise EngineError(address.display_url, problem)


def _copied(tables: Tables) -> Tables:
    return [(table, columns) for table, columns in tables if table not in _LEFT_OUT and not table.startswith("sqlite_")]


def _all_of(table: str, columns: Sequence[str]) -> str:
    return f"SELECT {', '.join(columns)} FROM {table} ORDER BY {columns[0]}"  # noqa: S608 - names of our schema


def _count_on(server: Connection, address: Address) -> None:
    """What comes next gets higher numbers than what was copied."""
    server.execute(f'SELECT setval(\'"{address.schema}".journal_ids\', max(id)) FROM "{address.schema}".journal')  # noqa: S608
    for table, column in _NUMBERED:
        place = f'"{address.schema}".{table}'
        server.execute(f"SELECT setval(pg_get_serial_sequence('{place}', '{column}'), max({column})) FROM {place}")  # noqa: S608


def save(address: Address, target: Path, now: int) -> None:
    """Copy everything of a schema into a new file, as of one commit, while others work on it: a backup.

    Raises:
        ReadOnlyError: the file exists already or cannot be written.
    """
    partial = create_partial_file(target)
    with file_errors(target), contextlib.closing(open_connection(partial, "off")) as file:
        prepare_file(file, partial)
        with file:
            for table, columns, rows in _everything(address, tables_of(file)):
                places = ", ".join("?" * len(columns))
                file.executemany(f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({places})", rows)  # noqa: S608
            mark_as_backup(
                lambda name, *values: file.execute(QUERIES[name], values).fetchall(), address.display_url, now
            )
        file.execute("PRAGMA journal_mode = DELETE")
    with partial.open("rb") as written:
        os.fsync(written.fileno())
    partial.rename(target)
    system.sync_folder(target.parent)


def _everything(address: Address, tables: Tables) -> Iterator[tuple[str, list[str], Iterator[tuple[Any, ...]]]]:
    with server_errors(address.display_url), contextlib.closing(Connection(address, Queries(address.schema))) as server:
        server.begin_long(is_snapshot=True)
        if read_schema_version(server, address) < SCHEMA_VERSION:  # `osp check` reads a schema without upgrading it
            known = dict(server.execute(_COLUMNS, (f'"{address.schema}"',)).rows)
            tables = [
                (name, [one for one in columns if one in known[name]]) for name, columns in tables if name in known
            ]
        for table, columns in _copied(tables):
            at_once = _PARTS_AT_ONCE if table == "large_values" else _ROWS_AT_ONCE
            selected = [DEATHS if column == "deaths" else column for column in columns]
            with server.stream(_all_of(table, selected), at_once) as rows:
                yield table, columns, rows
