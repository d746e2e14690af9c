"""Reject unknown query parameters on API routes, because a misspelled filter would silently filter nothing."""

from __future__ import annotations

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
    known = set(_parameters(route.dependant))
    unknown = [name for name in dict.fromkeys(request.query_params) if name not in known]
    if unknown:
        advice = f"use {', '.join(sorted(known))}" if known else "this path has none"
        problems = [(f"$.{name[:_MAX_NAME_CHARACTERS]}", f"is not a known parameter; {advice}") for name in unknown]
        raise InvalidValueError("query of the request", shorten_problems(problems))


def check_one_workflow(query: QueryParams) -> None:
    """Reject a filter with several workflows, of which only the last would count."""
    if len(set(query.getlist("workflow"))) > 1:
        raise InvalidOptionError("workflow", "takes one name; ask once for each")


def _parameters(dependant: Dependant) -> Iterator[str]:
    yield from (field.alias for field in dependant.query_params)
    for inner in dependant.dependencies:
        yield from _parameters(inner)
