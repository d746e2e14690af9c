"""Open requests and the users: which ones cannot be decided, which wait for somebody, and giving those to another."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import NamedTuple, TypeVar

from osprotocol._client.responder import check_text
from osprotocol._lifecycle.commands import Reassign
from osprotocol._lifecycle.eligibility import Seat
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.votes import check_not_group, check_person
from osprotocol._services.notifications.devices import Devices
from osprotocol._store.directory import Ask, check_answers, why_unable
from osprotocol._store.interface import Reading
from osprotocol._store.quorum import Problem, Roster
from osprotocol._store.transaction import Transaction
from osprotocol._values.problems import find_problem
from osprotocol.engine import acting
from osprotocol.errors import (
    CorruptDatabaseError,
    InvalidOptionError,
    InvalidValueError,
    RequestError,
    UserNotFoundError,
)
from osprotocol.protocol.http import Reassignment, UserInfo, WaitingRequest
from osprotocol.protocol.request import Request

T = TypeVar("T")
_SHOWN = 40  # characters of a name that nobody has


class Obstacles(NamedTuple):
    """What stands in the way of an open request.

    Attributes:
        problems: with its quorum and its guards.
        unable: the users for whom it waits by name although they cannot answer, each with the reason.
    """

    problems: tuple[Problem, ...] = ()
    unable: tuple[tuple[str, str], ...] = ()


class Staffing(Devices):
    """Whether the users in the database of an engine can decide its open requests."""

    async def obstacles(self, request: Request, *, strict: bool) -> Obstacles:
        """What stands in the way of a request; nothing unless it is an open approval or input."""
        if request.status != "open" or request.damaged or request.kind not in ("approval", "input"):
            return Obstacles()

        def look(reading: Reading) -> Obstacles:
            roster = Roster(reading.ask, self._engine.clock.now(), strict=strict)
            for state in map(RequestState._make, reading.ask("request_by_id", request.id)):
                unable = roster.unable(state, request.workflow)
                return Obstacles(tuple(roster.problems(state, request.workflow)), tuple(unable.items()))
            return Obstacles()

        return await self._engine.readers.ask(look)

    async def request_problems(self) -> list[tuple[str, Problem]]:
        """The problems of all open requests, each with the id of its request, oldest first."""

        def problems(roster: Roster, request: RequestState, workflow: str) -> list[tuple[str, Problem]]:
            return [(request.id, one) for one in roster.problems(request, workflow)]

        return await self._of_open_requests(problems)

    async def waiting_for(self, person: str) -> list[WaitingRequest]:
        """The open requests that name a person, and those that cannot be decided without them."""

        def waiting(roster: Roster, request: RequestState, workflow: str) -> list[WaitingRequest]:
            if not _waits_for(roster, request, workflow, person):
                return []
            shortage = roster.shortage(request, workflow)
            return [WaitingRequest(request_id=request.id, workflow=workflow, problem=shortage and shortage.text)]

        return await self._of_open_requests(waiting)

    async def with_stranded(self, user: UserInfo) -> UserInfo:
        """A user with the open requests that wait for them in vain, and that the others cannot decide."""

        def stranded(roster: Roster, request: RequestState, workflow: str) -> list[WaitingRequest]:
            if why_unable(user, workflow) is None or not _waits_for(roster, request, workflow, user.name):
                return []
            shortage = roster.shortage(request, workflow)
            return [WaitingRequest(request_id=request.id, workflow=workflow, problem=shortage.text)] if shortage else []

        return user.model_copy(update={"stranded": tuple(await self._of_open_requests(stranded))})

    async def _of_open_requests(self, look_at: Callable[[Roster, RequestState, str], list[T]]) -> list[T]:
        def look(reading: Reading) -> list[T]:
            roster, found = Roster(reading.ask, self._engine.clock.now()), list[T]()
            for request, workflow in _open_requests(reading.ask):
                with suppress(CorruptDatabaseError):  # lists show it as damaged, and it must hide no other
                    found += look_at(roster, request, workflow)
            return found

        return await self._engine.readers.ask(look)

    async def reassign(
        self, old: str, to: str, request_id: str | None = None, reason: str | None = None, *, by: str
    ) -> list[Reassignment]:
        """Give the answers that open requests expect of one person to another.

        Args:
            old: whose answers they are.
            to: who gives them from now on.
            request_id: only this request. Without it, those of `waiting_for`, and each has its own outcome.
            reason: recorded with each request.
            by: who does it.

        Raises:
            UserNotFoundError: one of the two is unknown.
            InvalidOptionError: `to` cannot answer. RequestError: the one request cannot be reassigned.

        Survives a crash: all reassignments with their audit records, or none.
        """
        for option, text in (("from", old), ("to", to), ("reason", check_text(reason, "reason"))):
            if (problem := find_problem(text)) is not None:
                raise InvalidValueError(option, (problem,))
        for name in (old, to):
            check_person(name)
        check_not_group(to)
        one = None if request_id is None else await self._engine.find_request(request_id)
        chosen = [one.id] if one else [waiting.request_id for waiting in await self.waiting_for(old)]

        def act(transaction: Transaction) -> list[Reassignment]:
            roster, done = Roster(transaction.rows, transaction.now), list[Reassignment]()
            _check_people(roster, old, to, is_asked=bool(chosen))
            for each in chosen:
                for request in map(RequestState._make, transaction.rows("request_by_id", each)):
                    command = Reassign(by, old, to, request.id, reason)
                    done.append(_reassign(transaction, roster, request, command, is_only=one is not None))
            return done

        return await self._write(act)


def _open_requests(ask: Ask) -> Iterator[tuple[RequestState, str]]:
    for *columns, workflow in ask("open_for_people"):
        yield RequestState._make(columns), workflow


def _waits_for(roster: Roster, request: RequestState, workflow: str, person: str) -> bool:
    seat = roster.seat_waiting_for(request, person)
    if seat is None:
        return False
    is_theirs = request.approvers != "[]" and (seat.group is None or roster.user(seat.name) != roster.user(person))
    return is_theirs or roster.shortage(request, workflow) is not None


def _check_people(roster: Roster, old: str, to: str, *, is_asked: bool) -> None:
    """Reject what no request could take, and a name that is most likely misspelled."""
    before, after = roster.user(old), roster.user(to)
    if before is None and not is_asked:
        raise UserNotFoundError(old[:_SHOWN])
    if after is None and (before is not None or acting.get() is not None):
        raise UserNotFoundError(to[:_SHOWN])
    if after is not None:
        check_answers(after, "to")
        if after == before:
            raise InvalidOptionError("to", "must be another person")


def _reassign(
    transaction: Transaction, roster: Roster, request: RequestState, command: Reassign, *, is_only: bool
) -> Reassignment:
    workflow = transaction.state(request.run).workflow
    done = Reassignment(request_id=request.id, workflow=workflow, outcome="reassigned")
    try:
        problem = transaction.apply(request.run, command, who=acting.get()).error
    except (RequestError, InvalidOptionError) as error:
        problem = error
    if problem is None:
        return done
    if is_only:
        raise problem
    is_needless = isinstance(roster.seat(request, workflow, command.to), Seat) and not roster.shortage(
        request, workflow
    )
    text = problem.problem if isinstance(problem, InvalidOptionError) else str(problem)
    text = text.removeprefix(f"request {request.id}: ")
    return done.model_copy(update={"outcome": "not-needed" if is_needless else "refused", "problem": text})
