"""Version 1 of the HTTP API, with one module for each kind of resource.

Each module creates its router with `api_router`, and is listed in `server/app.py`. The docstrings of routes and models
become the OpenAPI description, from which docs/http/ is generated.
"""

from fastapi import APIRouter
from fastapi.routing import APIRoute

from osprotocol.server.http.responses import API


def api_router(tag: str, prefix: str = API) -> APIRouter:
    """Return a router whose routes have their full path, and their function's name as their OpenAPI operation id.

    `app.py` can therefore add the routes as they are, and FastAPI analyzes each only once, when it is declared.

    Args:
        tag: the heading under which the OpenAPI description lists the routes.
        prefix: the prefix of every path.
    """
    return APIRouter(prefix=prefix, tags=[tag], generate_unique_id_function=_name_of)


def _name_of(route: APIRoute) -> str:
    return route.name
