"""Addresses of pages: routers, filters, numbers and links."""

from __future__ import annotations

from collections.abc import Callable, Collection
from urllib.parse import urlencode

from fastapi import APIRouter, Depends, Request
from fastapi.responses import HTMLResponse, RedirectResponse

from osprotocol.errors import InvalidOptionError
from osprotocol.server.console.language import note_language
from osprotocol.server.http.prefix import url

_OURS = ("fragment", "done", "sheet")
"""What every page's address may have."""


def page_router() -> APIRouter:
    """A router for pages; they are no part of the API's description."""
    return APIRouter(
        include_in_schema=False, default_response_class=HTMLResponse, dependencies=[Depends(note_language)]
    )


def check_filters(request: Request, known: Collection[str]) -> None:
    """Refuse an address that asks for a filter that its page does not have; it would filter nothing.

    Raises:
        InvalidOptionError: with its name, and those that there are.
    """
    for name in request.query_params:
        if name not in known and name not in _OURS:
            raise InvalidOptionError(name[:40], f"is not a known filter; use {', '.join(known)}")


def number_in(request: Request, name: str) -> int | None:
    """A number of the address; None without one, and for what is none."""
    text = request.query_params.get(name, "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 16 else None


def linker(request: Request) -> Callable[..., str]:
    """Makes addresses of the page with some parameters changed or, as None, left out.

    A list begins anew then, except below a sheet: ``link(sheet="cancel")`` is the same page with that sheet open.
    """

    def link(**changes: object) -> str:
        asked = request.query_params.multi_items()
        left_out = {*_OURS, *changes} | (set() if "sheet" in changes else {"cursor"})
        kept = [(name, value) for name, value in asked if value and name not in left_out]
        return f"?{urlencode([*kept, *((name, value) for name, value in changes.items() if value)])}"

    return link


def see(path: str) -> RedirectResponse:
    """Answer a form: the browser gets the page there, and loading it again sends nothing again."""
    return RedirectResponse(url(path), 303)
