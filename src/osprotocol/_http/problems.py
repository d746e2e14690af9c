"""Rebuilds the exception that a server has reported as ``application/problem+json``.

A client thus raises the same errors over HTTP as with an embedded engine. The response has the error's ``code``, which
names its class, and its ``facts``, which are the arguments of its constructor. The server may be of another release, so
whatever does not fit becomes a plain `EngineError` with the server's message.
"""

from inspect import Parameter, signature
from typing import Any

from osprotocol import errors
from osprotocol.errors import EngineError, OSProtocolError

CLASS_BY_CODE: dict[str, type[OSProtocolError]] = {
    member.code: member
    for member in vars(errors).values()
    if isinstance(member, type) and issubclass(member, OSProtocolError)
}


def error_from_problem(problem: Any, server_url: str) -> OSProtocolError:
    """Return the exception that an error response describes.

    Args:
        problem: the parsed body of the response.
        server_url: names the server in the `EngineError` for an error that cannot be rebuilt.
    """
    if not isinstance(problem, dict):
        return EngineError(server_url, "the error response is not readable")
    error_class = CLASS_BY_CODE.get(str(problem.get("code")))
    facts = problem.get("facts")
    if error_class is not None:
        try:
            arguments = _accepted_facts(error_class, facts) if isinstance(facts, list) else []
            error = error_class(*_lists_to_tuples(arguments))
            # Another release's facts may fit the constructor, and fail only when the message is formatted.
            text = str(error)
        except TypeError, ValueError, AttributeError, LookupError:
            pass
        else:
            detail = str(problem.get("detail"))
            # Keep what the server has appended to the message, such as the run's successor.
            if detail.startswith(f"{text}; "):
                error._addition += detail.removeprefix(text)
            return error
    return EngineError(
        server_url, str(problem.get("detail") or problem.get("title") or "the server answered with an error")
    )


def _accepted_facts(error_class: type[OSProtocolError], facts: list[Any]) -> list[Any]:
    """Return as many facts as the constructor takes. A newer server may have appended more."""
    _self, *parameters = signature(error_class.__init__).parameters.values()
    parameter_kinds = [parameter.kind for parameter in parameters]
    return facts if Parameter.VAR_POSITIONAL in parameter_kinds else facts[: len(parameter_kinds)]


def _lists_to_tuples(value: Any) -> Any:
    """Convert lists back to the tuples that they were before they became JSON, at every depth."""
    return tuple(_lists_to_tuples(item) for item in value) if isinstance(value, list) else value
