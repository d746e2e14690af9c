"""Builds the API's OpenAPI document, adding what FastAPI cannot infer from the routes.

Routes return raw responses and parse their bodies in a dependency, so FastAPI sees neither model. Each route therefore
declares its responses with `responses_of` and one of the tuples of errors here. `openapi_document` then adds request
bodies, permissions and the errors that all routes share.
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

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
"""The errors of any authenticated route. The tuples below extend it for routes that look up or change something."""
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
"""The schema of one server-sent event. OpenAPI tools apply the schema of an event stream to each of its events."""


def responses_of(
    model: Any, *errors: ErrorType, status: int = 200, also: int | None = None, kind: str | None = None
) -> dict[int | str, dict[str, Any]]:
    """Build the ``responses`` argument of a route. Errors with the same status share an entry that lists their codes.

    Args:
        model: the response model; None for an empty body.
        errors: the errors that the route may return.
        status: the status code of a success.
        also: a second status code with the same body.
        kind: an additional media type of the response, such as ``text/event-stream``.
    """
    responses: dict[int | str, dict[str, Any]] = {}
    success_statuses = [status] if also is None else [status, also]
    for success_status in success_statuses:
        responses[success_status] = {} if model is None else {"model": model}
        if kind is not None:
            # Only a pure event stream gets the schema of an event. Anything else is described as text, as released.
            is_only_stream = model is None and kind == "text/event-stream"
            responses[success_status]["content"] = {kind: {"schema": _SSE_EVENT if is_only_stream else _TEXT}}
    for error in sorted(set(errors), key=lambda error_type: error_type.code):
        entry = responses.setdefault(error.http_status, {"description": "", **_PROBLEM})
        separator = "; " if entry["description"] else ""
        entry["description"] += f"{separator}`{error.code}`"
    return responses


class _SchemaGenerator(GenerateJsonSchema):
    """A pydantic schema generator that omits fields without a JSON form, such as functions and connections.

    pydantic calls the method for each kind of type, and leaves out a field whose method raises `PydanticOmit`.
    """

    def callable_schema(self, schema: core_schema.CallableSchema) -> JsonSchemaValue:
        raise PydanticOmit

    def tuple_schema(self, schema: core_schema.TupleSchema) -> JsonSchemaValue:
        generated = super().tuple_schema(schema)
        item_schemas = generated.get("prefixItems", [])
        # Describe a tuple whose items have one type as a plain array, because not every tool reads "prefixItems".
        if item_schemas and all(item_schema == item_schemas[0] for item_schema in item_schemas):
            del generated["prefixItems"]
            generated["items"] = item_schemas[0]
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


def openapi_document(app: FastAPI, routers: Iterable[APIRouter]) -> dict[str, Any]:
    """Return the complete OpenAPI document.

    Args:
        app: the application.
        routers: the routers of the API.
    """
    document = get_openapi(title=app.title, version=app.version, description=app.description, routes=app.routes)
    document["servers"] = [{"url": "/"}]
    route_by_name = {route.name: route for router in routers for route in router.routes if isinstance(route, APIRoute)}
    models: set[type[BaseModel]] = {Problem, Part, StreamItem}  # live streams send the last two
    for operation_by_method in document["paths"].values():
        for method, operation in operation_by_method.items():
            # `api_router` in `routes/__init__.py` makes a route's name its operation id.
            route = route_by_name[operation["operationId"]]
            _complete_operation(operation, route, method, models)
    schemas = document.setdefault("components", {}).setdefault("schemas", {})
    # Drop FastAPI's own error models, because the server sends a `Problem` instead.
    for unused in ("HTTPValidationError", "ValidationError"):
        schemas.pop(unused, None)
    # The field "notes" carries type metadata (see `_values/notes_field.py`). The model `Request` lacks it, but routes
    # add it to the JSON of a LangGraph interrupt, and of a gate: a request that was added to a run from outside.
    schemas["Request"]["properties"][NOTES] = schemas["RunDetail"]["properties"][NOTES]
    _, generated = models_json_schema(
        [(model, "validation") for model in sorted(models, key=lambda model: model.__name__)],
        ref_template="#/components/schemas/{model}",
        schema_generator=_SchemaGenerator,
    )
    # A model that is also a response keeps the schema that FastAPI has generated for it.
    document["components"]["schemas"] = {**generated["$defs"], **schemas}
    document["components"]["securitySchemes"] = {
        "token": {"type": "http", "scheme": "bearer", "description": "A token from ``osp token create``."}
    }
    return document


def permission_of(route: APIRoute) -> Permission:
    """Return the permission that a route requires, which `allow` has stored on the route's dependency function."""
    permissions = [
        dependency.call.permission  # type: ignore[union-attr]
        for dependency in route.dependant.dependencies
        if hasattr(dependency.call, "permission")
    ]
    return Permission(permissions[0])


class _Body(NamedTuple):
    """The body that a route takes."""

    model: type[BaseModel]
    is_optional: bool


def body_of(route: APIRoute) -> _Body | None:
    """Return the model of a route's body and whether the body is optional; None if the route takes no body.

    `json_body` in `responses.py` has stored both on the route's dependency function.
    """
    for dependency in route.dependant.dependencies:
        if hasattr(dependency.call, "body_model"):
            return _Body(dependency.call.body_model, dependency.call.body_is_optional)  # type: ignore[union-attr]
    return None


def _complete_operation(operation: dict[str, Any], route: APIRoute, method: str, models: set[type[BaseModel]]) -> None:
    """Add the summary, permission, body and shared errors to a route's OpenAPI operation, in place.

    The model of the body is added to `models`, so that the caller generates its schema.
    """
    operation["summary"] = (route.endpoint.__doc__ or route.name).splitlines()[0].rstrip(".")
    operation["x-permission"] = permission_of(route).name.lower()
    if permission_of(route) is not Permission.PUBLIC:
        operation["security"] = [{"token": []}]
    responses = operation["responses"]
    # FastAPI adds this response to every route with parameters, but the server never sends that model.
    if "HTTPValidationError" in str(responses.get("422")):
        del responses["422"]
    description_by_status = dict(COMMON_ERRORS)
    body = body_of(route)
    if body is not None:
        description_by_status |= _BODY_ERRORS
        models.add(body.model)
        schema = {"$ref": f"#/components/schemas/{body.model.__name__}"}
        operation["requestBody"] = {
            "required": not body.is_optional,
            "content": {"application/json": {"schema": schema}},
        }
    if method == "post":
        operation.setdefault("parameters", []).append(_IDEMPOTENCY_KEY_PARAMETER)
    for status, description in description_by_status.items():
        if str(status) not in responses:
            responses[str(status)] = {"description": description, **_PROBLEM}
    operation["responses"] = {status: responses[status] for status in sorted(responses)}
