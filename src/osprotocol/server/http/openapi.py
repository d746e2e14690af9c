"""The OpenAPI description: adds what FastAPI cannot infer from the routes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from fastapi import APIRouter, FastAPI
from fastapi.openapi.utils import get_openapi
from fastapi.routing import APIRoute
from pydantic import BaseModel
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue, models_json_schema
from pydantic_core import PydanticOmit, core_schema

from osprotocol import errors as e
from osprotocol._foundation import limits
from osprotocol._values.notes_field import NOTES
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import Part
from osprotocol.protocol.http import Problem
from osprotocol.server.auth.permissions import Permission
from osprotocol.server.http.problems import MEDIA_TYPE

ErrorType = type[e.OSProtocolError]
_PROBLEM = {"content": {MEDIA_TYPE: {"schema": {"$ref": "#/components/schemas/Problem"}}}}

READ_ERRORS: tuple[ErrorType, ...] = (
    e.NotSignedInError,
    e.NotPermittedError,
    e.InvalidValueError,
    e.TooManyRequestsError,
    e.StoreError,
)
RUN_LOOKUP_ERRORS: tuple[ErrorType, ...] = (*READ_ERRORS, e.InvalidNameError, e.RunNotFoundError, e.AmbiguousRunIdError)
REQUEST_LOOKUP_ERRORS: tuple[ErrorType, ...] = (
    *READ_ERRORS,
    e.InvalidNameError,
    e.RequestNotFoundError,
    e.AmbiguousRunIdError,
)
WRITE_ERRORS: tuple[ErrorType, ...] = (
    *READ_ERRORS,
    e.InvalidOptionError,
    e.LimitExceededError,
    e.DuplicateRequestError,
)
_TEXT = {"type": "string"}
_SSE_EVENT = {"type": "object", "properties": {"id": _TEXT, "event": _TEXT, "data": _TEXT}}
"""Tools apply the schema of an event stream to each of its events."""


def responses_of(
    model: Any, *errors: ErrorType, status: int = 200, also: int | None = None, kind: str | None = None
) -> dict[int | str, dict[str, Any]]:
    """Build the ``responses`` argument of a route.

    Args:
        model: the response model; None for an empty body.
        errors: the errors that the route may return.
        status: the status code of a success.
        also: a second status code with the same body.
        kind: an additional media type of the response.
    """
    responses: dict[int | str, dict[str, Any]] = {}
    for code in (status, also):
        if code is not None:
            responses[code] = {"model": model} if model is not None else {}
            if kind is not None:
                is_only_stream = model is None and kind == "text/event-stream"  # the others stay as released
                responses[code]["content"] = {kind: {"schema": _SSE_EVENT if is_only_stream else _TEXT}}
    for error in sorted(set(errors), key=lambda one: one.code):
        entry = responses.setdefault(
            error.http_status,
            {"description": "", **_PROBLEM},
        )
        entry["description"] += ("; " if entry["description"] else "") + f"`{error.code}`"
    return responses


class _SchemaGenerator(GenerateJsonSchema):
    """Omits the fields that have no JSON form: functions and connections."""

    def callable_schema(self, schema: core_schema.CallableSchema) -> JsonSchemaValue:
        raise PydanticOmit

    def tuple_schema(self, schema: core_schema.TupleSchema) -> JsonSchemaValue:
        generated = super().tuple_schema(schema)
        parts = generated.get("prefixItems", [])
        if parts and all(part == parts[0] for part in parts):  # not every tool reads prefixItems
            del generated["prefixItems"]
            generated["items"] = parts[0]
        return generated

    def nullable_schema(self, schema: core_schema.NullableSchema) -> JsonSchemaValue:
        if schema["schema"]["type"] in ("callable", "is-instance"):
            raise PydanticOmit
        return super().nullable_schema(schema)


_IDEMPOTENCY_KEY_PARAMETER = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": False,
    "description": "A repeated request with the same key and body is not executed again; it gets the first response.",
    "schema": {"type": "string", "minLength": 1, "maxLength": limits.IDEMPOTENCY_KEY_CHARACTERS},
}
# Errors that any route can return: rejections before the route is reached, and server failures.
COMMON_ERRORS = {
    400: "the request is malformed",
    403: "`not-permitted`",
    404: "the path does not exist",
    429: "`too-many-requests`",
    431: "too many or too long headers",
    503: "`store`, or the request took too long",
}
_BODY_ERRORS = {413: "`limit-exceeded`", 415: "the body is compressed, or not application/json"}


def describe(app: FastAPI, routers: Iterable[APIRouter]) -> dict[str, Any]:
    """Return the complete OpenAPI document.

    Args:
        app: the application.
        routers: the routers of the API.
    """
    document = get_openapi(title=app.title, version=app.version, description=app.description, routes=app.routes)
    document["servers"] = [{"url": "/"}]
    routes = {route.name: route for router in routers for route in router.routes if isinstance(route, APIRoute)}
    models: set[type[BaseModel]] = {Problem, Part, StreamItem}  # live streams send the last two
    for path, item in document["paths"].items():
        for method, operation in item.items():
            route = routes[operation["operationId"]]
            _complete_operation(operation, route, path, method, models)
    schemas = document.setdefault("components", {}).setdefault("schemas", {})
    for unused in ("HTTPValidationError", "ValidationError"):
        schemas.pop(unused, None)
    # Only an interrupt and the response for a single gate have it, so the public model does not.
    schemas["Request"]["properties"][NOTES] = schemas["RunDetail"]["properties"][NOTES]
    _, generated = models_json_schema(
        [(model, "validation") for model in sorted(models, key=lambda one: one.__name__)],
        ref_template="#/components/schemas/{model}",
        schema_generator=_SchemaGenerator,
    )
    document["components"]["schemas"] = {**generated["$defs"], **schemas}
    document["components"]["securitySchemes"] = {
        "token": {"type": "http", "scheme": "bearer", "description": "A token from ``osp token create``."}
    }
    return document


def permission_of(route: APIRoute) -> Permission:
    """Return the permission that a route requires."""
    permissions = [
        one.call.permission  # type: ignore[union-attr]
        for one in route.dependant.dependencies
        if hasattr(one.call, "permission")
    ]
    return Permission(permissions[0])


def body_of(route: APIRoute) -> tuple[type[BaseModel], bool] | None:
    """Return the model of a route's body and whether the body is optional; None if it takes no body."""
    for one in route.dependant.dependencies:
        if hasattr(one.call, "body_model"):
            return one.call.body_model, one.call.body_is_optional  # type: ignore[union-attr]
    return None


def _complete_operation(
    operation: dict[str, Any], route: APIRoute, path: str, method: str, models: set[type[BaseModel]]
) -> None:
    operation["summary"] = (route.endpoint.__doc__ or route.name).splitlines()[0].rstrip(".")
    operation["x-permission"] = permission_of(route).name.lower()
    if permission_of(route) is not Permission.PUBLIC:
        operation["security"] = [{"token": []}]
    responses = operation["responses"]
    if "HTTPValidationError" in str(responses.get("422")):
        del responses["422"]
    added = dict(COMMON_ERRORS)
    body = body_of(route)
    if body is not None:
        added |= _BODY_ERRORS
        models.add(body[0])
        schema = {"$ref": f"#/components/schemas/{body[0].__name__}"}
        operation["requestBody"] = {"required": not body[1], "content": {"application/json": {"schema": schema}}}
    if method == "post":
        operation.setdefault("parameters", []).append(_IDEMPOTENCY_KEY_PARAMETER)
    for status, text in added.items():
        if str(status) not in responses:
            responses[str(status)] = {"description": text, **_PROBLEM}
    operation["responses"] = {status: responses[status] for status in sorted(responses)}
