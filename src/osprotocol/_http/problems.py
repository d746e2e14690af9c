"""From ``application/problem+json`` back to the same error with the same facts."""

from __future__ import annotations

from inspect import Parameter, signature
from typing import Any

from osprotocol import errors
from osprotocol.errors import EngineError, OSProtocolError

CLASS_BY_CODE: dict[str, type[OSProtocolError]] = {
    found.code: found
    for found in vars(errors).values()
    if isinstance(found, type) and issubclass(found, OSProtocolError)
}


def error_of(problem: Any, where: str) -> OSProtocolError:
    """The error that a server answered.

    Args:
        problem: the JSON of the answer.
        where: the server, for an error that this version does not know.
    """
    if not isinstance(problem, dict):
        return EngineError(where, "the error response is not readable")
    kind = CLASS_BY_CODE.get(str(problem.get("code")))
    facts = problem.get("facts")
    if kind is not None:
        try:
            error = kind(*_as_given(_known(kind, facts) if isinstance(facts, list) else []))
            text = str(error)  # facts of another version may fit the constructor and not the text
        except (TypeError, ValueError, AttributeError, LookupError):
            pass
        else:
            detail = str(problem.get("detail"))
            if detail.startswith(f"{text}; "):  # the server knows more than the facts, such as the run's successor
                error._addition += detail.removeprefix(text)
            return error
    return EngineError(where, str(problem.get("detail") or problem.get("title") or "the server answered with an error"))


def _known(kind: type[OSProtocolError], facts: list[Any]) -> list[Any]:
    """The facts without those that a newer server has appended."""
    kinds = [parameter.kind for parameter in signature(kind.__init__).parameters.values()][1:]
    return facts if Parameter.VAR_POSITIONAL in kinds else facts[: len(kinds)]


def _as_given(value: Any) -> Any:
    """Facts as they were: tuples, which JSON writes as lists."""
    return tuple(_as_given(item) for item in value) if isinstance(value, list) else value
