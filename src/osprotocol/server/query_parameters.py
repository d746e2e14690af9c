"""Rejects query parameters that would be silently ignored.

FastAPI ignores unknown parameters, so a misspelled filter would filter nothing. The permission dependency in
`auth/permissions.py` calls `check_query` for API routes.
"""

from collections.abc import Iterator

from fastapi import Request
from fastapi.dependencies.models import Dependant
from fastapi.routing import APIRoute
from starlette.datastructures import QueryParams

from osprotocol._values.problems import shorten_problems
from osprotocol.errors import InvalidOptionError, InvalidValueError

_MAX_NAME_CHARACTERS = 40


def check_query(request: Request) -> None:
    """Reject the query parameters that the route does not declare.

    Raises:
        InvalidValueError: lists each unknown parameter and the valid ones.
    """
    route = request.scope.get("route")
    if not request.url.query or not isinstance(route, APIRoute):
        return
    declared_names = set(_query_parameter_names(route.dependant))
    unknown_names = [name for name in dict.fromkeys(request.query_params) if name not in declared_names]
    if unknown_names:
        advice = f"use {', '.join(sorted(declared_names))}" if declared_names else "this path has none"
        problems = [
            (f"$.{name[:_MAX_NAME_CHARACTERS]}", f"is not a known parameter; {advice}") for name in unknown_names
        ]
        raise InvalidValueError("query of the request", shorten_problems(problems))


def check_one_workflow(query: QueryParams) -> None:
    """Reject a query that names several workflows, because only the last would be used."""
    if len(set(query.getlist("workflow"))) > 1:
        raise InvalidOptionError("workflow", "takes one name; ask once for each")


def _query_parameter_names(dependant: Dependant) -> Iterator[str]:
    """Yield the query parameter names of a route and all its dependencies, from FastAPI's dependency tree."""
    yield from (field.alias for field in dependant.query_params)
    for dependency in dependant.dependencies:
        yield from _query_parameter_names(dependency)
