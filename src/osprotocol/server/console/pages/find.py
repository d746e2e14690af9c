"""The console's global search: one field that finds runs, workflows, schedules, users, pages and actions.

Runs are searched in the database, with a timeout. Everything else is a `SearchLink`, a named link, and is matched in
memory. Each user finds only what their permissions allow.
"""

import asyncio
from contextlib import suppress
from typing import Annotated, NamedTuple
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse

from osprotocol._foundation import limits
from osprotocol._foundation.ids import normalize_id, parse_id_suffix
from osprotocol.engine import Filter
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import render
from osprotocol.server.console.routing import page_router
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_MAX_RUNS = 8
"""The most runs that one search returns."""
_MAX_LINKS_PER_HEADING = 6
"""The most links under one heading."""
_MIN_SEARCH_CHARACTERS = 2
"""Shorter texts are not searched for in runs, because nearly every run contains a single character."""
_SEARCH_TIMEOUT_S = 3.0
"""The timeout of a search in runs.

A text that no run contains makes the database scan all runs. After the timeout, the page links to the list of runs,
which waits for the result.
"""


class SearchLink(NamedTuple):
    """A search result other than a run.

    Attributes:
        href: the path that the result links to.
        name: the text of the link.
        more: a description in a few words, which is searched too.
    """

    href: str
    name: str
    more: str = ""


_PAGE_LINKS = (
    (Permission.READ, SearchLink("/today", "Today", "overview")),
    (Permission.READ, SearchLink("/inbox", "Inbox", "requests")),
    (Permission.READ, SearchLink("/runs", "Runs", "list")),
    (Permission.READ, SearchLink("/runs?status=failed", "Failed runs", "errors")),
    (Permission.READ, SearchLink("/workflows", "Workflows", "start a run")),
    (Permission.READ, SearchLink("/schedules", "Schedules", "runs at set times")),
    (Permission.READ, SearchLink("/workers", "Workers", "what executes runs")),
    (Permission.AUDIT, SearchLink("/audit", "Audit", "who changed what")),
    (Permission.AUDIT, SearchLink("/audit?verify=1", "Verify the audit log")),
    (Permission.PEOPLE, SearchLink("/settings#people", "People", "users, roles and groups")),
    (Permission.WEBHOOKS, SearchLink("/settings/webhooks", "Webhooks", "tell other systems")),
    (Permission.OWN, SearchLink("/settings", "Settings", "your account")),
    (Permission.OWN, SearchLink("/settings#theme", "Change the theme", "light or dark")),
    (Permission.OWN, SearchLink("/settings#password", "Change your password")),
    (Permission.OWN, SearchLink("/settings#tokens", "Create a token", "for programs")),
    (Permission.ANSWER, SearchLink("/settings#away", "Choose a deputy", "while you are away")),
    (Permission.ANSWER, SearchLink("/settings#devices", "Install the app", "on your phone, with notifications")),
)
"""The fixed pages and actions that can be found, each with the permission that it needs."""


@router.get("/find")
async def find_page(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)], q: str = ""
) -> HTMLResponse:
    """Show what matches the search text `q`. Without a text, list all pages and actions."""
    text = q.strip()[: limits.SEARCH_CHARACTERS]
    groups = await _find_links(state, text)
    is_searched = len(text) >= _MIN_SEARCH_CHARACTERS
    runs_by_arguments = await _list_runs_with_timeout(state, Filter(arguments=text)) if is_searched else []
    runs = await _find_runs(state, text) if is_searched else []
    # Do not list a run twice. Either list is None if its search timed out, and the template needs to see that None.
    if runs_by_arguments and runs:
        listed_ids = {run.id for run in runs}
        runs_by_arguments = [run for run in runs_by_arguments if run.id not in listed_ids]
    return await render(
        request,
        "find.html",
        text=text,
        runs=runs,
        runs_by_arguments=runs_by_arguments,
        is_searched=is_searched,
        groups=groups,
    )


async def _find_runs(state: ScopedState, text: str) -> list[RunSnapshot] | None:
    """Return the run whose full or short id is `text`, or else the newest runs that contain it; None on a timeout."""
    # Pages abbreviate an id to its last characters, so people may paste that short form.
    id_suffix = parse_id_suffix(normalize_id(text))
    with suppress(OSProtocolError):
        run = (await state.engine.get(text)).read()
        if run.id == text or (id_suffix and run.id.endswith(id_suffix)):
            return [run]
    return await _list_runs_with_timeout(state, Filter(text=id_suffix or text))


async def _list_runs_with_timeout(state: ScopedState, run_filter: Filter) -> list[RunSnapshot] | None:
    """Return the newest runs that match a filter; None on a timeout."""
    try:
        async with asyncio.timeout(_SEARCH_TIMEOUT_S):
            return list((await state.engine.list_runs(run_filter, _MAX_RUNS, None)).items)
    except TimeoutError:
        return None


async def _find_links(state: ScopedState, text: str) -> dict[str, list[SearchLink]]:
    """Return the matching results other than runs, by the heading under which the page lists them."""
    principal = state.principal
    links = [link for permission, link in _PAGE_LINKS if principal.may(permission)]
    if not text:
        return {"Pages and actions": links}
    workflows = [(quote(name, safe=""), name) for name in sorted(state.engine._catalog().names)]
    if principal.may(Permission.START):
        links += [SearchLink(f"/workflows/{path}/start", f"Start {name}") for path, name in workflows]
    users = await state.services.users.all() if principal.may(Permission.PEOPLE) else []
    schedules = await state.engine.schedules()
    links_by_heading = {
        "Workflows": [SearchLink(f"/workflows/{path}", name) for path, name in workflows],
        "Schedules": [
            SearchLink(f"/schedules/{quote(schedule.name, safe='')}", schedule.name) for schedule in schedules
        ],
        "People": [
            SearchLink(f"/settings#person-{quote(user.name)}", user.name, ", ".join(user.roles)) for user in users
        ],
        "Pages and actions": links,
    }
    return {
        heading: [link for link in links if _matches(text, link)][:_MAX_LINKS_PER_HEADING]
        for heading, links in links_by_heading.items()
    }


def _matches(text: str, link: SearchLink) -> bool:
    """Return whether every word of the search text occurs in a link's name or description, ignoring case."""
    searchable = f"{link.name} {link.more}".casefold()
    return all(word in searchable for word in text.casefold().split())
