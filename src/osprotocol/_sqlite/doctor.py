"""The checks of `osp doctor` for a SQLite database.

They use a connection of their own instead of a store, so they also work on a file that is damaged or has another schema
version, and they never migrate it. Problems are reported as findings, not raised.
"""

from collections.abc import Callable, Iterator
from pathlib import Path

import apsw

from osprotocol._foundation.platform import system
from osprotocol._sqlite.database import (
    SCHEMA_VERSION,
    check_filesystem,
    check_platform,
    close_quietly,
    set_busy_timeout,
)
from osprotocol._sqlite.queries import QUERIES
from osprotocol._store.audit import first_tampered_record
from osprotocol._store.doctor import Finding, check_large_values, not_checked
from osprotocol.errors import EngineError


def examine(path: Path) -> Iterator[Finding]:
    """Yield findings on a database's platform, location, permissions, file system, schema and integrity.

    This changes nothing.
    """
    yield _run_check("sqlite", f"SQLite {apsw.sqlite_lib_version()}, apsw {apsw.apsw_version()}", check_platform)
    if not path.exists():
        yield Finding("location", "note", f"{path}: no database yet; 'osp run' creates one")
        return
    size = path.stat().st_size
    yield Finding("location", "good", f"{path}, {size} bytes")
    access = system.access_to(path)
    if access.is_private:
        yield Finding("access", "good", f"{access.permissions}: only the owner can open the file")
    else:
        yield Finding("access", "note", f"{access.permissions}: other users of this machine can open the file")
    kind = system.filesystem_of(path) or "of unknown type"
    yield _run_check("filesystem", f"file system {kind}", lambda: check_filesystem(path))
    yield from _examine_contents(path)


def _run_check(check: str, good_message: str, function: Callable[[], str | None]) -> Finding:
    """Call a check function, and return its outcome as a finding under the name `check`.

    The finding is bad if the function raises `EngineError`, a note if it returns a warning, and otherwise good.
    """
    try:
        warning = function()
    except EngineError as error:
        return Finding(check, "bad", str(error))
    return Finding(check, "note", warning) if warning else Finding(check, "good", good_message)


def _examine_contents(path: Path) -> Iterator[Finding]:
    """Open the file, and yield findings on its schema and integrity.

    The audit log and the stored values are checked only if the file is intact and has the current schema.
    """
    try:
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE)
    except apsw.Error as error:
        yield Finding("schema", "bad", f"cannot open it: {error}")
        return
    try:
        set_busy_timeout(connection, 2_000)
        connection.execute("PRAGMA query_only = 1")
        version = int(connection.execute("PRAGMA user_version").get)
        tables = int(connection.execute("SELECT count(*) FROM sqlite_schema WHERE name IN ('runs', 'journal')").get)
        if tables < 2:
            yield Finding("schema", "bad", "this is not an osprotocol database")
        elif version > SCHEMA_VERSION:
            yield Finding(
                "schema",
                "bad",
                f"schema version {version}, but this osprotocol supports up to {SCHEMA_VERSION}: upgrade",
            )
        elif version < SCHEMA_VERSION:
            yield Finding("schema", "note", f"schema version {version}; the next start upgrades it to {SCHEMA_VERSION}")
        else:
            yield Finding("schema", "good", f"schema version {version}")
        # The check returns at most five problems, or the single row "ok".
        problems = [str(problem) for (problem,) in connection.execute("PRAGMA quick_check(5)")]
        if problems == ["ok"]:
            yield Finding("integrity", "good", "quick_check found no problems")
            if version == SCHEMA_VERSION:
                yield _examine_audit_log(connection)
                # This checks the values that are stored apart from their records. The lambda runs a query by its name.
                yield check_large_values(
                    lambda query, *arguments: connection.execute(QUERIES[query], arguments).fetchall()
                )
        else:
            yield Finding("integrity", "bad", f"{'; '.join(problems)}; restore a backup made with 'osp backup'")
    except apsw.BusyError:
        yield not_checked(
            "integrity", f"another program has locked the file; {system.OPEN_FILES_TOOL} lists who has it open"
        )
    except apsw.Error as error:
        yield Finding("integrity", "bad", f"cannot read it: {error}; restore a backup made with 'osp backup'")
    finally:
        close_quietly(connection)  # nothing was written


def _examine_audit_log(connection: apsw.Connection) -> Finding:
    """Verify the hash chain of the audit log, in one snapshot."""
    connection.execute("BEGIN")
    # The query returns the number and hash of the newest records, here of one. That number is also their count.
    newest = connection.execute(QUERIES["newest_audit"], (1,)).fetchone()
    altered_number = first_tampered_record(lambda query: connection.execute(QUERIES[query]))
    connection.execute("COMMIT")
    if altered_number is not None:
        return Finding("audit", "bad", f"record {altered_number} of the audit log was changed or removed")
    record_count, _hash = newest or (0, "")
    return Finding("audit", "good", f"{record_count} records, none changed")
