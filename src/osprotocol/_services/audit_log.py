"""`AuditLog`: appends to, lists, verifies and exports the log of who did what.

Records are numbered, and each has a hash that covers the previous record's hash (`_store/audit.py`), so a changed or
removed record breaks the chain. The *head* is the number and hash of the newest record. The head of an empty log is
``(0, "")``.
"""

import asyncio
from collections.abc import AsyncIterator, Collection, Container
from contextlib import suppress
from datetime import datetime
from typing import Any

from osprotocol._engine.views.filters import one_of
from osprotocol._engine.views.lookup import find_run
from osprotocol._foundation import limits
from osprotocol._services.accounts.users import Users
from osprotocol._services.audit_export import read_decisions
from osprotocol._store.audit import entry_of_row, first_tampered_record
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.queries import AUDIT_COLUMNS
from osprotocol.engine import Acting
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.audit import Decision
from osprotocol.protocol.http import AuditEntry

_MAX_NUMBER = (1 << 63) - 1
"""A bound above every record's number: the largest integer that the databases store."""


class AuditLog:
    """The ``audit`` table. Commands and the other services write their own records, in the change's transaction."""

    def __init__(self, database: Database, users: Users) -> None:
        self._database, self._users = database, users
        self._verify_lock = asyncio.Lock()

    async def record(self, action: str, by: str, via: str, detail: object = None) -> None:
        """Append a record of something that changed no other data, such as a sign-in or a failed sign-in.

        Args:
            action: the name of what happened.
            by: the person who acted. The name may be untrusted input.
            via: how the person reached the server.
            detail: further facts, which are stored as JSON.

        Survives a crash: the record.
        """
        actor = Acting(_sanitize_name(by), _sanitize_name(via))
        await self._database.write(lambda transaction: transaction.audit(action, actor, None, detail))

    async def entries(
        self,
        *,
        by: str | None = None,
        run: str | None = None,
        request: str | None = None,
        workflows: Collection[str] | None = None,
        before: int | None = None,
        limit: int = limits.PAGE_SIZE_DEFAULT,
    ) -> list[AuditEntry]:
        """Return a page of records, newest first. A filter that is None does not apply.

        Args:
            by: only this person's records. A user's name matches in any case and Unicode form.
            run: only records about the run with this id, which may be shortened if the run still exists.
            request: only records about the request with this id, which may be shortened like a run's.
            workflows: only records about the existing runs of these workflows.
            before: only records with a lower number, for paging.
            limit: the most records to return.
        """
        before_number = _MAX_NUMBER if before is None else before
        user = None if by is None else await self._users.find(by)
        by = by if user is None else user.name

        def read(reader: Reader) -> list[tuple[Any, ...]]:
            run_id = None if run is None else _full_run_id(reader, run)
            request_id = request
            if request is not None:
                # A request's id is "<run id>-<number>".
                request_run, _, number = request.rpartition("-")
                request_run = _full_run_id(reader, request_run)
                request_id = f"{request_run}-{number}"
                run_id = run_id or request_run
            if run_id is None and workflows is None:
                return reader.rows_for_display("audit_page", (before_number, by, limit))
            if run_id is None:
                return _rows_of_workflows(reader, workflows or (), before_number, by, limit)
            if workflows is not None:
                state = reader.find(run_id)
                if state is None or state.workflow not in workflows:
                    return []
            return reader.rows_for_display("audit_of_run", (before_number, run_id, by, request_id, limit))

        # The filter by workflow may have to skip many records, so it is not a small read.
        rows = await (self._database.read_small(read) if workflows is None else self._database.read(read))
        return [entry_of_row(row) for row in rows]

    async def head(self) -> tuple[int, str]:
        """Return the newest record's number and hash. Kept elsewhere, they let `verify` detect truncation."""
        rows = await self._database.rows("newest_audit", 1)
        return rows[0] if rows else (0, "")

    async def verify(self, head: tuple[int, str] | None = None) -> int | None:
        """Return the number of the first altered record; None if the log is intact.

        Args:
            head: an earlier result of `head`. Without it, a log that was truncated or rebuilt from the start passes.
        """
        async with self._verify_lock:  # Verifying is slow, so concurrent calls must occupy only one reader thread.
            return await self._database.read(lambda reader: verify_chain(reader, head))

    def export_decisions(
        self, since: datetime | None, until: datetime | None, workflows: Container[str] | None = None
    ) -> AsyncIterator[Decision]:
        """Iterate over the requests that were closed in a period, with their votes; see `read_decisions`."""
        return read_decisions(self._database, since, until, workflows)


def verify_chain(reader: Reader, head: tuple[int, str] | None) -> int | None:
    """Return the number of the first record that breaks the hash chain or differs from `head`; None if none does."""
    tampered_number = first_tampered_record(reader.iter_rows)
    if tampered_number is None and head is not None and head != (0, ""):
        number, expected_hash = head
        tampered_number = None if reader.rows("audit_hash", (number,)) == [(expected_hash,)] else number
    return tampered_number


def _rows_of_workflows(
    reader: Reader, workflows: Collection[str], before: int, by: str | None, limit: int
) -> list[tuple[Any, ...]]:
    """Return a page of the records about existing runs of `workflows`, newest first."""
    in_workflows = one_of("(SELECT workflow FROM runs WHERE id = a.run)", workflows)
    sql = (
        f"SELECT {AUDIT_COLUMNS} FROM audit a "  # noqa: S608 - fixed
        f"WHERE id < ? AND by = coalesce(?, by) AND {in_workflows} ORDER BY id DESC LIMIT ?"
    )
    return reader.rows_for_display(sql, (before, by, *workflows, limit))


def _full_run_id(reader: Reader, run: str) -> str:
    """Return the full id of the run with a possibly shortened id; the argument itself if there is no such run."""
    with suppress(RunNotFoundError):  # the log also has records of deleted runs
        return find_run(reader, run).id
    return run


def _sanitize_name(name: str) -> str:
    """Return an untrusted name, shortened and as valid UTF-8."""
    return name[: limits.NAME_CHARACTERS].encode("utf-8", "replace").decode() or "unknown"
