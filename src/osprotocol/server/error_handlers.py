"""Turns the exceptions of routes into responses: an error page for browsers, and a problem document for programs.

A *problem document* is the JSON that `http/problems.py` builds. The request's path decides which form is sent; see
`is_page`. Starlette calls the handler that `install` has registered for the exception's nearest base class. Each
handler is typed as Starlette requires, and narrows the exception with an assertion.
"""

import logging
from contextlib import suppress
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

from fastapi import FastAPI, Request
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException
from starlette.responses import Response

from osprotocol._tracing.error_log import is_outage
from osprotocol._values.problems import path_of, shorten_problems
from osprotocol.errors import EngineError, InvalidValueError, NotSignedInError, OSProtocolError, UsageError
from osprotocol.protocol.http import Problem
from osprotocol.server.console import error_page
from osprotocol.server.console.rendering import plain_error_page
from osprotocol.server.console.routing import redirect
from osprotocol.server.http.problems import error_response, http_problem, problem_response
from osprotocol.server.outage import is_page, outage_response

_SIGN_IN = "/sign-in"
_UNEXPECTED = "unexpected"

_log = logging.getLogger("osprotocol.server")


async def _on_error(request: Request, error: Exception) -> Response:
    """Respond to one of the library's own errors. A browser that is not signed in is redirected to sign in."""
    assert isinstance(error, OSProtocolError)
    if isinstance(error, NotSignedInError) and is_page(request):
        # After signing in, the user returns to this page. Drop "code", the secret of an answer link
        # (`auth/answer_links.py`), which has proved invalid.
        query = request.url.remove_query_params("code").query
        path = request.url.path + (f"?{query}" if query else "")
        location = f"{_SIGN_IN}?next={quote(path, safe='/')}" if request.method == "GET" else _SIGN_IN
        return redirect(location)
    if is_page(request):
        try:
            return await error_page(request, error)
        except EngineError as failure:  # The error page reads the database for its navigation bar.
            _log.error("%s %s: %s", request.method, request.url.path, failure)
            return outage_response(request)
    if error.http_status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        _log.error("%s %s: %s", request.method, request.url.path, error)
    # During a database outage, Prometheus gets the metric that reports it instead of an error. `outage_response`
    # returns that metric for this path, and a plain error page for a page.
    is_scrape = request.url.path == "/metrics"
    return outage_response(request) if is_scrape and is_outage(error) else error_response(error)


async def _on_validation_error(request: Request, error: Exception) -> Response:
    """Respond to a path or query parameter that FastAPI has rejected, as an `InvalidValueError`."""
    assert isinstance(error, RequestValidationError)
    # "loc" is the parameter's source, such as "query" or "path", followed by its name.
    problems = shorten_problems([(path_of(failure["loc"][1:]), str(failure["msg"])) for failure in error.errors()])
    sources = sorted({str(failure["loc"][0]) for failure in error.errors()})
    subject = f"{' and '.join(sources)} of the request" if sources else "request"
    return await _on_error(request, InvalidValueError(subject, problems))


class _HttpError(UsageError):
    """An HTTP-level error to show as a page, such as an unknown path or an unsupported method."""

    def __init__(self, status: int, detail: str) -> None:
        super().__init__(status, detail)
        self.http_status = status  # type: ignore[misc]
        self.detail = detail

    def __str__(self) -> str:
        return self.detail


async def _on_http_exception(request: Request, error: Exception) -> Response:
    """Respond to an `HTTPException` from a route or from Starlette's router, such as for an unknown path."""
    assert isinstance(error, HTTPException)
    detail_by_status = {
        404: "no such path; docs/http-api.md lists them",
        405: f"{request.method} is not allowed for this path",
    }
    if is_page(request):
        status = error.status_code
        if status == HTTPStatus.METHOD_NOT_ALLOWED and request.method == "GET":
            status = HTTPStatus.NOT_FOUND  # the path only accepts form posts
        detail_by_status[404] = "this page does not exist"
        return await _on_error(request, _HttpError(status, detail_by_status.get(status, error.detail)))
    return http_problem(error.status_code, detail_by_status.get(error.status_code, error.detail), error.headers)


async def _on_unexpected(request: Request, error: Exception) -> Response:
    """Respond with status 500, naming only the exception's type.

    Starlette raises the exception again afterwards, so that uvicorn logs its traceback.
    """
    detail = f"an unexpected {type(error).__name__}; see the server's log"
    if is_page(request):
        with suppress(Exception):  # The full error page may fail for the same reason.
            return await error_page(request, _HttpError(HTTPStatus.INTERNAL_SERVER_ERROR, detail))
        return plain_error_page(request, "That did not work", f"The cause is {detail}.", 500)
    problem = Problem(
        type=f"urn:osprotocol:error:{_UNEXPECTED}", title="Unexpected", status=500, detail=detail, code=_UNEXPECTED
    )
    return problem_response(problem, {})


def install(app: FastAPI) -> None:
    """Register the exception handlers on an application."""
    handlers: dict[Any, Any] = {
        OSProtocolError: _on_error,
        RequestValidationError: _on_validation_error,
        HTTPException: _on_http_exception,
        Exception: _on_unexpected,
    }
    for exception_type, handler in handlers.items():
        app.add_exception_handler(exception_type, handler)
