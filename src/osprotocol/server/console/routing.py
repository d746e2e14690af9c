"""What the routes of all pages share: their router, the reading of query parameters, links and redirects.

The console keeps the state of a page in its URL, so that everything works without JavaScript. That includes the filters
of a list, the cursor of its current page, and which *sheet* (a modal dialog) is open.
"""

from collections.abc import Callable, Collection
from urllib.parse import urlencode

from fastapi import APIRouter, Depends, Request
from fastapi.responses import HTMLResponse, RedirectResponse

from osprotocol.errors import InvalidOptionError
from osprotocol.server.console.language import remember_decimal_mark
from osprotocol.server.http.prefix import url

_COMMON_PARAMETERS = ("fragment", "done", "sheet")
"""The query parameters that any page may have, and that are not filters.

``fragment`` requests the page without its layout, ``done`` selects a confirmation to show, and ``sheet`` opens a
dialog.
"""


def page_router() -> APIRouter:
    """Return a router for HTML pages, which are left out of the OpenAPI document.

    Before each route, FastAPI calls `remember_decimal_mark`, which records the reader's decimal mark for formatting
    numbers.
    """
    return APIRouter(
        include_in_schema=False, default_response_class=HTMLResponse, dependencies=[Depends(remember_decimal_mark)]
    )


def check_filters(request: Request, filter_names: Collection[str]) -> None:
    """Reject a query parameter that is not one of the page's filters, because it would silently filter nothing.

    Raises:
        InvalidOptionError: a parameter is unknown. The message lists the valid filters.
    """
    for name in request.query_params:
        if name not in filter_names and name not in _COMMON_PARAMETERS:
            raise InvalidOptionError(name[:40], f"is not a known filter; use {', '.join(filter_names)}")


def integer_parameter(request: Request, name: str) -> int | None:
    """Return a query parameter as a non-negative integer; None if it is missing, malformed or over 15 digits long."""
    text = request.query_params.get(name, "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 16 else None


def linker(request: Request) -> Callable[..., str]:
    """Return the function ``link`` of the templates, which builds the current query string with some changes.

    ``link(status="failed")`` sets a parameter, and ``link(status=None)`` removes it. Either drops ``cursor``, so a list
    starts again at its first page. ``link(sheet="cancel")`` keeps the cursor: it is the same page with that dialog
    open. The parameters in `_COMMON_PARAMETERS` are never carried over.
    """

    def link(**changes: object) -> str:
        current = request.query_params.multi_items()
        dropped_names = {*_COMMON_PARAMETERS, *changes}
        if "sheet" not in changes:
            dropped_names.add("cursor")
        retained = [(name, value) for name, value in current if value and name not in dropped_names]
        return f"?{urlencode([*retained, *((name, value) for name, value in changes.items() if value)])}"

    return link


def redirect(path: str) -> RedirectResponse:
    """Return a 303 redirect, the response to a submitted form. Reloading the target does not submit the form again.

    Pass a path without the prefix under which the console is served; it is added here.
    """
    return RedirectResponse(url(path), 303)
