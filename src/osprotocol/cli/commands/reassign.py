"""`osp reassign`, which transfers the open requests of one person to another.

An administrator uses it when a person has left and can no longer answer. It works on a database or through a server,
and prints a result for each request.
"""

from typing import Annotated

import typer

from osprotocol._client.engine_access import engine_of
from osprotocol.cli.commands.requests import Reason, only_open_request
from osprotocol.cli.commands.runs import find_run_or_request
from osprotocol.cli.exits import CommandError, ExitCode, naming_option
from osprotocol.cli.output import say
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session, services_of
from osprotocol.client import Client
from osprotocol.protocol.http import ReassignBody, Reassignment
lazy from osprotocol._http.bodies import body_of
lazy from osprotocol._http.engine import HttpEngine
lazy from osprotocol._http.updates import load, translate_response_errors


@command("reassign")
async def reassign(
    session: Session,
    old: Annotated[str, typer.Argument(metavar="OLD", help="Who was asked.")],
    new: Annotated[str, typer.Argument(metavar="NEW", help="Who answers instead.")],
    request: Annotated[
        str | None,
        typer.Argument(metavar="[REQUEST|RUN]", help="Only this request, or the one open request of this run."),
    ] = None,
    reason: Reason = None,
) -> None:
    """Give the open requests of one person to another.

    For people who have left. On a server, this needs the role admin. Exclusions still apply, and each person still has
    one vote.

    The exit code is 5 if a request cannot go to the new person. To undo it, reassign the requests back.
    """
    async with session.connect() as client:
        if request is not None:
            execution, named_request = await find_run_or_request(client, request)
            # The argument may be a shortened id, or the id of a run. Replace it with the full id of the request.
            request = (named_request or await only_open_request(execution, ("approval", "input"))).id
        with naming_option("to", "NEW"):
            results = await _reassign(client, old, new, request, reason)
    for result in results:
        text = f"{new} answers for {old}" if result.problem is None else f"not reassigned: {result.problem}"
        session.write(result, f"{result.request_id}: {text}")
    if not results:
        say(f"no open request is waiting for {old}")
    if rejected_count := sum(result.outcome == "refused" for result in results):
        problem = f"{rejected_count} of {len(results)} requests could not be reassigned; choose another person for them"
        raise CommandError(problem, "not-reassigned", ExitCode.CONFLICT)


async def _reassign(
    client: Client, old: str, new: str, request_id: str | None, reason: str | None
) -> list[Reassignment]:
    """Reassign requests from the person `old` to the person `new`, and return a result for each request.

    A `request_id` of None means all open requests that wait for `old`. `Engine` has no method for this, so the function
    calls either the database's service or the server's route.
    """
    engine = engine_of(client)
    if not isinstance(engine, HttpEngine):
        return await services_of(client).reassignment.reassign(old, new, request_id, reason, by=client.person)
    body = ReassignBody.model_validate({"from": old, "to": new, "requestId": request_id, "reason": reason})
    response = await engine.transport.post("/requests/reassign", body_of(body))
    # This turns a malformed response into an `EngineError`.
    with translate_response_errors():
        return [load(Reassignment, item) for item in response["items"]]
