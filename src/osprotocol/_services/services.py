"""The books of a server: people, tokens, sessions, links, replies, settings and the audit log."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from contextlib import suppress
from datetime import datetime
from typing import Any, NamedTuple

from osprotocol import _limits
from osprotocol._clock import US_PER_S, from_datetime, to_datetime
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs.deadlocks import Holder, all_cycles
from osprotocol._engine.views.lists import one_of
from osprotocol._engine.views.lookup import find_run
from osprotocol._engine.views.statistics import Decisions, count_decisions
from osprotocol._lifecycle.eligibility import Bar, Seat
from osprotocol._services.accounts.reassignment import Staffing
from osprotocol._services.accounts.users import hash_of
from osprotocol._store.audit import entry_of_row, first_break
from osprotocol._store.directory import find, seat_in, user_of_row
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import REPLY_KEPT_US, Transaction
from osprotocol.engine import Acting, acting
from osprotocol.errors import InvalidOptionError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol.http import AuditEntry, UserInfo

_NO_NUMBER = (1 << 63) - 1
_ANSWERING_US = 7 * 86_400 * US_PER_S
"""How long a link in a message can be used."""
_LINK_ID_CHARACTERS = 12


class SignedIn(NamedTuple):
    """A browser session.

    Attributes:
        hash: of its secret; the session's name for everything but finding it.
        seen_at: within a minute.
    """

    hash: str
    user: UserInfo
    created_at: datetime
    seen_at: datetime
    expires_at: datetime


class AnswerLink(NamedTuple):
    """A link with which a person answers one request.

    Attributes:
        id: what the audit log calls it. It opens nothing.
    """

    id: str
    user: UserInfo


class Reply(NamedTuple):
    """What is known of a request that came with an Idempotency-Key.

    Attributes:
        digest: of that request.
        run: what it changed.
        status: HTTP status of the answer; None when the change is committed and its answer got lost.
        body: the answer; None when it was too large to be kept.
    """

    digest: str
    run: str | None
    status: int | None
    body: str | None


class Books(Staffing):
    """What a server keeps besides runs. Instants are aware datetimes.

    Example:
        >>> books = Books(engine)  # doctest: +SKIP
        >>> await books.add_user("ann", ["approver"], by="root")  # doctest: +SKIP
    """

    def __init__(self, engine: EmbeddedEngine) -> None:
        super().__init__(engine)
        self._verifying = asyncio.Lock()

    # ----------------------------------------------------------------- sessions

    async def open_session(self, user: str, expires_at: datetime) -> str:
        """Sign a person in; gives the secret that the browser gets as a cookie.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidOptionError: the person is disabled.

        Survives a crash: the session.
        """
        secret, until = self._ids.secret(), from_datetime(expires_at)

        def add(transaction: Transaction) -> None:
            key = _enabled(transaction, user)
            now = transaction.now
            transaction.change("forget_sessions", now)
            transaction.change("add_session", hash_of(secret), key, now, now, until)

        await self._write(add)
        return secret

    async def find_session(self, secret: str) -> SignedIn | None:
        """The session, if it is open and its person is not disabled; roles are those of now."""
        hashed = hash_of(secret)
        rows = await self._rows("find_session", hashed, self._engine.clock.now())
        people = await self._rows("user_by_key", rows[0][0]) if rows else []
        user = user_of_row(people[0]) if people else None
        if user is None or user.disabled:
            return None
        created_at, seen_at, expires_at = map(to_datetime, rows[0][1:])
        return SignedIn(hashed, user, created_at, seen_at, expires_at)

    async def touch_session(self, session: str) -> None:
        """Write that a session, named by its hash, is in use; does nothing within a minute of the time before."""
        now = self._engine.clock.now()
        rows = await self._rows("find_session", session, now)
        if rows and self._is_news(session, rows[0][2], now):
            await self._write(lambda transaction: transaction.change("touch_session", session, now))

    async def close_session(self, session: str) -> None:
        """Sign out the session that has this hash."""
        self._used.pop(session, None)
        await self._write(lambda transaction: transaction.change("close_session", session))

    # -------------------------------------------------------------------- links

    async def open_link(self, user: str, expires_at: datetime, *, by: str = "") -> str:
        """Make a sign-in link that works once; gives its secret.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidOptionError: the person is disabled.

        Survives a crash: it is done, with its audit record, or not.
        """
        return await self._add_link(user, from_datetime(expires_at), by=by)

    async def open_answer_link(self, name: str, request_id: str) -> str:
        """Make a link with which a person answers one request without signing in; gives its code, as it is in a URL.

        It works for 7 days, but not after the person was disabled or got another password, account or other roles.
        Whether they may answer is judged when they do.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidOptionError: the person is disabled.
            RequestNotFoundError: there is no such request.

        Survives a crash: it is done, with its audit record, or not.
        """
        return await self._add_link(name, self._engine.clock.now() + _ANSWERING_US, request_id)

    async def _add_link(self, user: str, until: int, request_id: str | None = None, *, by: str = "") -> str:
        secret = self._ids.secret()
        hashed = hash_of(secret)

        def add(transaction: Transaction) -> None:
            key, run_id, detail = _enabled(transaction, user), None, {"user": user}
            if request_id is not None:
                run_id = request_id.rpartition("-")[0]
                detail |= {"request": request_id, "link": hashed[:_LINK_ID_CHARACTERS]}
                if not transaction.rows("request_by_id", request_id):
                    raise RequestNotFoundError(run_id, request_id)
            transaction.change("forget_links", transaction.now)
            transaction.change("add_link", hashed, key, until, request_id or "")
            transaction.note("link.add", acting.get(), run_id, detail, by=by or self._engine.person)

        await self._write(add)
        return secret

    async def find_answer_link(self, code: str, request_id: str) -> AnswerLink | None:
        """The link with that code; None if it is unknown, ended, for another request or to sign in."""
        hashed = hash_of(code)
        rows = await self._rows("find_link", hashed, request_id, self._engine.clock.now()) if request_id else []
        people = await self._rows("user_by_key", rows[0][0]) if rows else []
        user = user_of_row(people[0]) if people else None
        return None if user is None or user.disabled else AnswerLink(hashed[:_LINK_ID_CHARACTERS], user)

    async def use_link(self, secret: str) -> UserInfo | None:
        """The person whom a sign-in link signs in; None when it is unknown, used, expired or the person disabled."""
        hashed = hash_of(secret)
        if not await self._rows("find_link", hashed, "", self._engine.clock.now()):
            return None  # guessing costs no commit

        def use(transaction: Transaction) -> UserInfo | None:
            rows = transaction.rows("find_link", hashed, "", transaction.now)
            user = user_of_row(transaction.rows("user_by_key", rows[0][0])[0]) if rows else None
            if user is None or user.disabled:
                return None
            transaction.change("use_link", hashed, transaction.now)
            return user

        return await self._write(use)

    # -------------------------------------------------------------------- seats

    async def seat(self, request_id: str, person: str, *, strict: bool) -> Seat | Bar | None:
        """From which seat somebody may answer a request now, or why they may not; None if the request is gone.

        With `strict`, nobody approves a run that they started, as long as somebody else could and they are not named.
        """

        def look(reading: Reading) -> Seat | Bar | None:
            now = self._engine.clock.now()
            return seat_in(reading.ask, request_id, person, now, strict=strict)

        return await self._engine.readers.look(look)

    async def decisions(self) -> Decisions:
        """How people keep up with what they are asked."""
        return await self._engine.readers.ask(lambda reading: count_decisions(reading, self._engine.clock.now()))

    async def deadlocks(self) -> list[tuple[Holder, ...]]:
        """The cycles of runs that wait for each other's places."""
        return await self._engine.readers.ask(all_cycles)

    # ------------------------------------------------------------------ replies

    async def find_reply(self, key: str) -> Reply | None:
        """What was answered under an Idempotency-Key in the last 24 hours."""
        rows = await self._rows("find_reply", key, self._engine.clock.now() - REPLY_KEPT_US)
        return Reply(*rows[0]) if rows else None

    async def keep_reply(self, key: str, digest: str, status: int, body: str | None) -> None:
        """Keep the answer to a request; the key itself was kept with the change, if there was one."""

        def keep(transaction: Transaction) -> None:
            transaction.change("forget_replies", transaction.now - REPLY_KEPT_US)
            transaction.change("answer_reply", key, digest, transaction.now, status, body)

        await self._write(keep)

    # -------------------------------------------------------------------- audit

    async def note(self, action: str, by: str, via: str, detail: object = None) -> None:
        """Write down what is no command: somebody signed in, or failed to.

        Survives a crash: the record.
        """
        who = Acting(_plain(by), _plain(via))
        await self._write(lambda transaction: transaction.note(action, who, None, detail))

    async def audit(
        self,
        *,
        by: str | None = None,
        run: str | None = None,
        request: str | None = None,
        workflows: Collection[str] | None = None,
        before: int | None = None,
        limit: int = _limits.PAGE_SIZE_DEFAULT,
    ) -> list[AuditEntry]:
        """Records with a number below `before`, newest first: of a person, a run, a request.

        Names are found however they are spelled, and ids of what is still there may be shortened. With
        `workflows`, only records about the existing runs of these are found.
        """
        start = _NO_NUMBER if before is None else before
        person = None if by is None else await self.find_user(by)
        by = by if person is None else person.name

        def read(reading: Reading) -> list[tuple[Any, ...]]:
            about = None if run is None else _whole_id(reading, run)
            asked = request
            if request is not None:
                asking, _, number = request.rpartition("-")
                asking = _whole_id(reading, asking)
                asked, about = f"{asking}-{number}", about or asking
            if about is None and workflows is None:
                return reading.shown("audit_page", (start, by, limit))
            if about is None:
                return _audit_of_workflows(reading, workflows or (), start, by, limit)
            if workflows is not None and ((found := reading.find(about)) is None or found.workflow not in workflows):
                return []
            return reading.shown("audit_of_run", (start, about, by, asked, limit))

        readers = self._engine.readers
        return [entry_of_row(row) for row in await (readers.look(read) if workflows is None else readers.ask(read))]

    async def audit_head(self) -> tuple[int, str]:
        """Number and hash of the newest record; noted elsewhere, they show later whether the end was cut off."""
        rows = await self._rows("newest_audit", 1)
        return rows[0] if rows else (0, "")

    async def verify_audit(self, head: tuple[int, str] | None = None) -> int | None:
        """The number of the first record that is not as it was written; None when all are.

        Args:
            head: number and hash as `audit_head` gave them some time ago; without them a log that was cut off at its
                end, or made anew from the start, looks right.
        """
        async with self._verifying:  # it takes long: however many ask, it keeps one thread busy
            return await self._engine.readers.ask(lambda reading: first_wrong(reading, head))

    # ----------------------------------------------------------------- settings

    async def setting(self, name: str) -> str | None:
        """What a server keeps about itself under a name."""
        rows = await self._rows("find_setting", name)
        return rows[0][0] if rows else None

    async def set_setting(self, name: str, value: str, *, only_new: bool = False) -> str:
        """Keep something under a name; gives what is kept now, which with `only_new` is what was there before."""

        def put(transaction: Transaction) -> str:
            transaction.change("add_setting" if only_new else "put_setting", name, value)
            kept: str = transaction.rows("find_setting", name)[0][0]
            return kept

        return await self._write(put)


def first_wrong(reading: Reading, head: tuple[int, str] | None) -> int | None:
    """The first record of the audit log that is not as it was written, or not as noted in `head`."""
    broken = first_break(reading.each("whole_audit"))
    if broken is None and head is not None and head != (0, ""):
        broken = None if reading.rows("audit_hash", head[:1]) == [head[1:]] else head[0]
    return broken


def _audit_of_workflows(
    reading: Reading, workflows: Collection[str], before: int, by: str | None, limit: int
) -> list[tuple[Any, ...]]:
    is_theirs = one_of("(SELECT workflow FROM runs WHERE id = a.run)", workflows)
    sql = (
        "SELECT id, at, by, via, action, run, request, detail, hash FROM audit a "  # noqa: S608 - fixed
        f"WHERE id < ? AND by = coalesce(?, by) AND {is_theirs} ORDER BY id DESC LIMIT ?"
    )
    return reading.shown(sql, (before, by, *workflows, limit))


def _whole_id(reading: Reading, run: str) -> str:
    with suppress(RunNotFoundError):  # the log also tells of runs that are gone
        return find_run(reading, run).id
    return run


def _enabled(transaction: Transaction, name: str) -> int:
    key, user = find(transaction.rows, name)
    if user.disabled:
        raise InvalidOptionError("user", f"{user.name} is disabled")
    return key


def _plain(text: str) -> str:
    """What somebody sent as a name, so that it can be stored."""
    return text[: _limits.NAME_CHARACTERS].encode("utf-8", "replace").decode() or "unknown"
