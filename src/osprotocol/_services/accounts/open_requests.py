"""`OpenRequests`: who can answer an open request, and which requests the current users cannot decide.

A request names its approvers when it opens. If they are later disabled or lose a role, it may wait forever, so the
console and the commands warn of that. This module only reads; the rules are in `Roster` (`_store/quorum.py`).

A *voter slot* is one approver's right to give one answer. A request has a *shortage* if too few people can still answer
it. A *guard* is a rule that bars someone from answering, such as ``four_eyes``.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from osprotocol._lifecycle.eligibility import DenialReason, VoterSlot
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.database import Database
from osprotocol._store.directory import eligibility_queries, voter_slot_in, why_cannot_answer
from osprotocol._store.interface import Reader
from osprotocol._store.quorum import ApproverProblem, Roster
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.http import UserInfo, WaitingRequest
from osprotocol.protocol.request import Request


class Obstacles(NamedTuple):
    """What is wrong with the approvers of an open request.

    Attributes:
        problems: the request's shortage, if any, and its guards that have no effect.
        unable: the named approvers who cannot answer, as (name, reason).
    """

    problems: tuple[ApproverProblem, ...] = ()
    unable: tuple[tuple[str, str], ...] = ()


class OpenRequests:
    """Checks open requests against the current users."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def voter_slot(self, request_id: str, person: str, *, strict: bool) -> VoterSlot | DenialReason | None:
        """Return the voter slot from which a person may answer now, or the denial reason; None if the request is gone.

        With `strict`, people cannot approve a run that they started, unless they are named or nobody else could.
        """

        def read(reader: Reader) -> VoterSlot | DenialReason | None:
            now = self._database.clock.now()
            # This only prefetches, so that the queries of the next line share one round trip.
            reader.fetch([("request_by_id", (request_id,)), *eligibility_queries(person, now)])
            return voter_slot_in(reader.query, request_id, person, now, strict=strict)

        return await self._database.read_small(read)

    async def obstacles(self, request: Request, *, strict: bool) -> Obstacles:
        """Return the obstacles of a request. Only an open approval or input can have any."""
        if request.status != "open" or request.damaged or request.kind not in ("approval", "input"):
            return Obstacles()

        def read(reader: Reader) -> Obstacles:
            now = self._database.clock.now()
            roster = Roster(reader.query, now, strict=strict)
            # Prefetch the queries that the roster will make, in one round trip.
            approver_queries = (query for name in request.approvers for query in eligibility_queries(name, now))
            reader.fetch([("request_by_id", (request.id,)), ("any_user", ('%"approver"%',)), *approver_queries])
            for state in map(RequestState._make, reader.query("request_by_id", request.id)):
                reason_by_name = roster.unable_approvers(state, request.workflow)
                return Obstacles(tuple(roster.problems(state, request.workflow)), tuple(reason_by_name.items()))
            return Obstacles()

        return await self._database.read(read)

    async def problems(self) -> list[tuple[str, ApproverProblem]]:
        """Return the problems of all open requests, each with its request id, oldest first."""

        def problems(roster: Roster, request: RequestState, workflow: str) -> list[tuple[str, ApproverProblem]]:
            return [(request.id, problem) for problem in roster.problems(request, workflow)]

        return await self._collect(problems)

    async def waiting_for(self, person: str) -> list[WaitingRequest]:
        """Return the open requests that name a person or cannot be decided without them."""

        def waiting(roster: Roster, request: RequestState, workflow: str) -> list[WaitingRequest]:
            if not _waits_for(roster, request, workflow, person):
                return []
            shortage = roster.shortage(request, workflow)
            return [WaitingRequest(request_id=request.id, workflow=workflow, problem=shortage and shortage.text)]

        return await self._collect(waiting)

    async def with_stranded(self, user: UserInfo) -> UserInfo:
        """Return a copy of a user with `stranded` set, to show the consequences of a change to that user.

        A request is stranded if it waits for the user, the user cannot answer it, and too few others can.
        """

        def stranded(roster: Roster, request: RequestState, workflow: str) -> list[WaitingRequest]:
            if why_cannot_answer(user, workflow) is None or not _waits_for(roster, request, workflow, user.name):
                return []
            shortage = roster.shortage(request, workflow)
            return [WaitingRequest(request_id=request.id, workflow=workflow, problem=shortage.text)] if shortage else []

        return user.model_copy(update={"stranded": tuple(await self._collect(stranded))})

    async def _collect[T](self, results_of: Callable[[Roster, RequestState, str], list[T]]) -> list[T]:
        """Call `results_of(roster, request, workflow)` for each open approval and input, and join the results."""

        def read(reader: Reader) -> list[T]:
            roster = Roster(reader.query, self._database.clock.now())
            results: list[T] = []
            for *columns, workflow in reader.query("open_for_people"):
                with suppress(CorruptDatabaseError):  # A damaged request must not hide the others.
                    results += results_of(roster, RequestState._make(columns), workflow)
            return results

        return await self._database.read(read)


def _waits_for(roster: Roster, request: RequestState, workflow: str, person: str) -> bool:
    """Return whether a person has yet to answer a request that either names them or has a shortage."""
    slot = roster.voter_slot_waiting_for(request, person)
    if slot is None:
        return False
    names_approvers = request.approvers != "[]"  # otherwise anyone may answer
    # A group's slot counts as named only if it was another member's, and was passed on to this person.
    is_named = names_approvers and (slot.group is None or roster.user(slot.name) != roster.user(person))
    return is_named or roster.shortage(request, workflow) is not None
