"""Converts errors to HTTP responses in the format ``application/problem+json`` (RFC 9457).

Such a *problem* has the error's stable code and its constructor arguments, the *facts*, from which the Python client
raises the same exception. `error_handlers.py` and the middleware send these responses.
"""

from collections.abc import Mapping
from http import HTTPStatus

from pydantic_core import to_json
from starlette.responses import Response

from osprotocol._values.redaction import redact_json
from osprotocol.errors import NotSignedInError, OSProtocolError, TooManyRequestsError
from osprotocol.protocol.http import Problem

MEDIA_TYPE = "application/problem+json"


def problem_of(error: OSProtocolError) -> Problem:
    """Return the wire form of an error, from which a client rebuilds the same error."""
    return Problem(
        type=f"urn:osprotocol:error:{error.code}",
        title=(type(error).__doc__ or error.code).splitlines()[0],
        status=error.http_status,
        detail=str(error),
        code=error.code,
        facts=tuple(error.args),
        errors=tuple(getattr(error, "problems", ())),
    )


def error_response(error: OSProtocolError) -> Response:
    """Return the response for one of the library's errors, with the headers that its status requires."""
    headers: dict[str, str] = {}
    if isinstance(error, TooManyRequestsError):
        headers["Retry-After"] = str(error.retry_after_s)
    if isinstance(error, NotSignedInError):
        headers["WWW-Authenticate"] = "Bearer"
    return problem_response(problem_of(error), headers)


def http_problem(status: int, detail: str, headers: Mapping[str, str] | None = None) -> Response:
    """Return the response for an HTTP-level error, such as an unknown path or method."""
    title = HTTPStatus(status).phrase
    code = title.lower().replace(" ", "-").replace("'", "")
    problem = Problem(type=f"urn:osprotocol:error:{code}", title=title, status=status, detail=detail, code=code)
    return problem_response(problem, dict(headers or {}))


def problem_response(problem: Problem, headers: Mapping[str, str]) -> Response:
    """Return the HTTP response for a problem, redacted because an error message may quote a run's input."""
    body = redact_json(to_json(problem.model_dump(mode="python", by_alias=True), serialize_unknown=True), fully=False)
    return Response(body, problem.status, {**headers, "Cache-Control": "no-store"}, MEDIA_TYPE)
