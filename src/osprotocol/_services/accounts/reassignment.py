"""`Reassigner`: lets another person answer the open requests that wait for someone, for ``osp reassign``.

An admin uses it when an approver has left or cannot answer. This module selects the requests and checks the two people.
The change itself is the `Reassign` command, which `decide` accepts or rejects for each request. A `Roster`
(`_store/quorum.py`) knows the current users, and who of them can answer a request.
"""

from osprotocol._client.responder import check_text
from osprotocol._engine.views.lookup import find_request
from osprotocol._lifecycle.commands import Reassign
from osprotocol._lifecycle.eligibility import VoterSlot
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.votes import check_not_group, check_person
from osprotocol._services.accounts.open_requests import OpenRequests
from osprotocol._store.database import Database
from osprotocol._store.directory import check_can_answer
from osprotocol._store.quorum import Roster
from osprotocol._store.transaction import Transaction
from osprotocol._values.problems import find_problem
from osprotocol.engine import acting
from osprotocol.errors import InvalidOptionError, InvalidValueError, RequestError, UserNotFoundError
from osprotocol.errors._wording import without_request_prefix
from osprotocol.protocol.http import Reassignment

_SHOWN_CHARACTERS = 40  # of an unknown name, in an error


class Reassigner:
    """Applies the `Reassign` command to one open request, or to all that wait for a person."""

    def __init__(self, database: Database, open_requests: OpenRequests) -> None:
        self._database, self._open_requests = database, open_requests

    async def reassign(
        self, old: str, to: str, request_id: str | None = None, reason: str | None = None, *, by: str
    ) -> list[Reassignment]:
        """Let another person give the answers that open requests expect from one person, and return each outcome.

        Args:
            old: the person whose answers are expected.
            to: the person who gives them from now on.
            request_id: only this request. Without it, all of `OpenRequests.waiting_for` are reassigned, and a rejection
                is reported in the result instead of raised.
            reason: recorded with each request.
            by: the person who reassigns them.

        Raises:
            UserNotFoundError: one of the two people is unknown.
            InvalidOptionError: `to` cannot answer.
            RequestError: the request named by `request_id` cannot be reassigned.

        Survives a crash: all reassignments with their audit records, or none.
        """
        for option, text in (("from", old), ("to", to), ("reason", check_text(reason, "reason"))):
            # Reject text that cannot be stored.
            if (problem := find_problem(text)) is not None:
                raise InvalidValueError(option, (problem,))
        for name in (old, to):
            check_person(name)
        check_not_group(to)
        if request_id is None:
            request_ids = [waiting.request_id for waiting in await self._open_requests.waiting_for(old)]
        else:
            request_ids = [(await self._database.read_small(lambda reader: find_request(reader, request_id))).id]

        def reassign_all(transaction: Transaction) -> list[Reassignment]:
            roster = Roster(transaction.rows, transaction.now)
            results: list[Reassignment] = []
            _check_people(roster, old, to, has_requests=bool(request_ids))
            for selected_id in request_ids:
                for request in map(RequestState._make, transaction.rows("request_by_id", selected_id)):
                    command = Reassign(by, old, to, request.id, reason)
                    results.append(
                        _reassign_request(transaction, roster, request, command, should_raise=request_id is not None)
                    )
            return results

        return await self._database.write(reassign_all)


def _check_people(roster: Roster, old: str, to: str, *, has_requests: bool) -> None:
    """Reject a person whom no request could accept, and a name that is probably misspelled."""
    old_user, new_user = roster.user(old), roster.user(to)
    # An approver need not be a user, so a name counts as unknown only if no request waits for it either.
    if old_user is None and not has_requests:
        raise UserNotFoundError(old[:_SHOWN_CHARACTERS])
    # The new person need not be a user only if the old one is none either, and the caller has opened the database
    # directly. A server sets `acting`.
    if new_user is None and (old_user is not None or acting.get() is not None):
        raise UserNotFoundError(to[:_SHOWN_CHARACTERS])
    if new_user is not None:
        check_can_answer(new_user, "to")
        if new_user == old_user:
            raise InvalidOptionError("to", "must be another person")


def _reassign_request(
    transaction: Transaction, roster: Roster, request: RequestState, command: Reassign, *, should_raise: bool
) -> Reassignment:
    """Apply the command to one request, and return the outcome.

    If the command is rejected, the error is raised with `should_raise`. Otherwise the outcome is ``not-needed`` if the
    new person can already answer and enough people can, and ``refused`` if not.
    """
    workflow = transaction.state(request.run).workflow
    result = Reassignment(request_id=request.id, workflow=workflow, outcome="reassigned")
    try:
        problem = transaction.apply(request.run, command, actor=acting.get()).error
    except (RequestError, InvalidOptionError) as error:
        problem = error
    if problem is None:
        return result
    if should_raise:
        raise problem
    can_already_answer = isinstance(roster.slot(request, workflow, command.to), VoterSlot)
    is_needless = can_already_answer and not roster.shortage(request, workflow)
    text = problem.problem if isinstance(problem, InvalidOptionError) else str(problem)
    text = without_request_prefix(text, request.id)
    return result.model_copy(update={"outcome": "not-needed" if is_needless else "refused", "problem": text})
