"""The permissions that each route of an application declares."""

from collections.abc import Iterator
from typing import Any

from fastapi.dependencies.models import Dependant
from fastapi.routing import iter_route_contexts
from starlette.routing import Mount

from osprotocol.server.auth.permissions import Permission


def permissions_of(dependant: Dependant | None) -> Iterator[Permission]:
    for dependency in dependant.dependencies if dependant is not None else ():
        permission = getattr(dependency.call, "permission", None)
        if permission is not None:
            yield permission
        yield from permissions_of(dependency)


def declared(routes: Any, prefix: str = "") -> Iterator[tuple[str, str, list[Permission]]]:
    """Every method and path with the permissions that it asks for; anything that is no route of ours has none."""
    for route in iter_route_contexts(routes):
        path = prefix + (route.path or "")
        inner = getattr(route.original_route, "routes", None)
        if isinstance(route.original_route, Mount) and inner:
            yield from declared(inner, path)
            continue
        found = list(permissions_of(getattr(route, "dependant", None)))
        for method in sorted(route.methods or {"*"}):
            yield method, path, found
