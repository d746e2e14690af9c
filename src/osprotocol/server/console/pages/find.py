"""Find anything: runs, workflows, schedules, people, pages and what can be done, by one field."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Annotated, NamedTuple
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse

from osprotocol._foundation import limits
from osprotocol._foundation.ids import id_ending, typed_id
from osprotocol.engine import Filter
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import render
from osprotocol.server.console.routing import page_router
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_RUNS = 8
_OF_A_KIND = 6
_LEAST_CHARACTERS = 2
"""A single one is in nearly every run."""
_SEARCH_S = 3.0
"""Words that are in no run are looked for in all of them; the list of runs has the time for that."""


class Way(NamedTuple):
    """Where a result leads.

    Attributes:
        more: what it is, in a word or two; it is searched too.
    """

    href: str
    name: str
    more: str = ""


_WAYS = (
    (Permission.READ, Way("/today", "Today", "overview")),
    (Permission.READ, Way("/inbox", "Inbox", "requests")),
    (Permission.READ, Way("/runs", "Runs", "list")),
    (Permission.READ, Way("/runs?status=failed", "Failed runs", "errors")),
    (Permission.READ, Way("/workflows", "Workflows", "start a run")),
    (Permission.READ, Way("/schedules", "Schedules", "runs at set times")),
    (Permission.READ, Way("/workers", "Workers", "what executes runs")),
    (Permission.AUDIT, Way("/audit", "Audit", "who changed what")),
    (Permission.AUDIT, Way("/audit?verify=1", "Verify the audit log")),
    (Permission.PEOPLE, Way("/settings#people", "People", "users, roles and groups")),
    (Permission.WEBHOOKS, Way("/settings/webhooks", "Webhooks", "tell other systems")),
    (Permission.OWN, Way("/settings", "Settings", "your account")),
    (Permission.OWN, Way("/settings#theme", "Change the theme", "light or dark")),
    (Permission.OWN, Way("/settings#password", "Change your password")),
    (Permission.OWN, Way("/settings#tokens", "Create a token", "for programs")),
    (Permission.ANSWER, Way("/settings#away", "Choose a deputy", "while you are away")),
    (Permission.ANSWER, Way("/settings#devices", "Install the app", "on your phone, with notifications")),
)


@router.get("/find")
async def find_page(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)], q: str = ""
) -> HTMLResponse:
    """What fits the words in the address; without any, the pages and what can be done there."""
    text = q.strip()[: limits.SEARCH_CHARACTERS]
    groups = await _ways(state, text)
    is_searched = len(text) >= _LEAST_CHARACTERS
    given = await _search(state, Filter(arguments=text)) if is_searched else []
    runs = await _runs(state, text) if is_searched else []
    given = given and [run for run in given if all(one.id != run.id for one in runs or ())]
    return await render(request, "find.html", text=text, runs=runs, given=given, is_searched=is_searched, groups=groups)


async def _runs(state: ScopedState, text: str) -> list[RunSnapshot] | None:
    """The newest runs that fit, found as in the list of runs; None if that takes too long."""
    ending = id_ending(typed_id(text))
    with suppress(OSProtocolError):
        run = (await state.engine.get(text)).read()
        if run.id == text or (ending and run.id.endswith(ending)):
            return [run]
    return await _search(state, Filter(text=ending or text))


async def _search(state: ScopedState, chosen: Filter) -> list[RunSnapshot] | None:
    try:
        async with asyncio.timeout(_SEARCH_S):
            return list((await state.engine.list_runs(chosen, _RUNS, None)).items)
    except TimeoutError:
        return None


async def _ways(state: ScopedState, text: str) -> dict[str, list[Way]]:
    """What fits besides runs, by its kind."""
    principal = state.principal
    ways = [way for needed, way in _WAYS if principal.may(needed)]
    if not text:
        return {"Pages and actions": ways}
    workflows = [(quote(name, safe=""), name) for name in sorted(state.engine._catalog().names)]
    if principal.may(Permission.START):
        ways += [Way(f"/workflows/{path}/start", f"Start {name}") for path, name in workflows]
    users = await state.services.users.all() if principal.may(Permission.PEOPLE) else []
    schedules = await state.engine.schedules()
    found = {
        "Workflows": [Way(f"/workflows/{path}", name) for path, name in workflows],
        "Schedules": [Way(f"/schedules/{quote(one.name, safe='')}", one.name) for one in schedules],
        "People": [Way(f"/settings#person-{quote(one.name)}", one.name, ", ".join(one.roles)) for one in users],
        "Pages and actions": ways,
    }
    return {kind: [way for way in ways if _fits(text, way)][:_OF_A_KIND] for kind, ways in found.items()}


def _fits(text: str, way: Way) -> bool:
    """Whether every word that was typed is in the name or the words beside it."""
    said = f"{way.name} {way.more}".casefold()
    return all(word in said for word in text.casefold().split())
