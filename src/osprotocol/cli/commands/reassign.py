"""`osp reassign`: transfers the open requests of one person to another."""

from __future__ import annotations

from typing import Annotated

import typer

from osprotocol._client.engine_access import engine_of
from osprotocol._http.bodies import body_of
from osprotocol._http.engine import HttpEngine
from osprotocol._http.updates import as_promised, load
from osprotocol.cli.commands.requests import Reason, only_open
from osprotocol.cli.commands.runs import find
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import say
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session, services_of
from osprotocol.client import Client
from osprotocol.protocol.http import ReassignBody, Reassignment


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
    """
    async with session.connect() as client:
        if request is not None:
            execution, found = await find(client, request)
            request = (found or await only_open(execution, ("approval", "input"))).id
        results = await _reassign(client, old, new, request, reason)
    for one in results:
        text = f"{new} answers for {old}" if one.problem is None else f"not reassigned: {one.problem}"
        session.write(one, f"{one.request_id}: {text}")
    if not results:
        say(f"no open request is waiting for {old}")
    if rejected := sum(one.outcome == "refused" for one in results):
        problem = f"{rejected} of {len(results)} requests could not be reassigned; choose another person for them"
        raise CommandError(problem, "not-reassigned", ExitCode.CONFLICT)


async def _reassign(client: Client, old: str, new: str, request: str | None, reason: str | None) -> list[Reassignment]:
    engine = engine_of(client)
    if not isinstance(engine, HttpEngine):
        return await services_of(client).reassignment.reassign(old, new, request, reason, by=client.person)
    body = ReassignBody.model_validate({"from": old, "to": new, "requestId": request, "reason": reason})
    response = await engine.calls.post("/requests/reassign", body_of(body))
    with as_promised():
        return [load(Reassignment, one) for one in response["items"]]
