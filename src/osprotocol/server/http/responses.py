"""Request bodies and responses: strict JSON in both directions, and one execution per Idempotency-Key."""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar
from weakref import WeakValueDictionary

from fastapi import Depends, Request
from pydantic import BaseModel, ValidationError
from pydantic_core import to_json
from starlette.responses import Response, StreamingResponse

from osprotocol._foundation import limits
from osprotocol._foundation.encodings import as_utf8
from osprotocol._values.json import decode
from osprotocol._values.large import MAX_INLINE_BYTES, has_large_value
from osprotocol._values.notes_field import LIST_FIELD, NOTES, metadata_in, with_notes, without_notes
from osprotocol._values.parsing import parse
from osprotocol._values.problems import problems_of
from osprotocol._values.type_metadata import ValueWithMetadata
from osprotocol.engine import Engine, Update
from osprotocol.errors import (
    CorruptDatabaseError,
    DuplicateRequestError,
    InvalidOptionError,
    InvalidValueError,
    StoreError,
)
from osprotocol.protocol._previews import Holder, whole_bytes
from osprotocol.protocol._request_notes import json_with_notes
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.large import preview
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.http.middleware import LARGE_BODY_BYTES
from osprotocol.server.http.prefix import url
from osprotocol.server.state import ScopedState

B = TypeVar("B", bound=BaseModel)

JSON = "application/json"
API = "/api/v1"
KEY_HEADER = "Idempotency-Key"
REPLAYED_HEADER = "Idempotency-Replayed"
MAX_STORED_BYTES = 65_536
"""The maximum size of a stored response. Larger ones are not stored, so that they cannot fill the database."""
_COLLECTION_BY_SEGMENT = {"runs": "runs", "retry": "runs", "fork": "runs", "trigger": "runs", "requests": "requests"}
"""The collection of the resource that a POST creates, by the last segment of its path."""
_PRINTABLE_ASCII = range(0x20, 0x7F)

_log = logging.getLogger("osprotocol.server")


# --------------------------------------------------------------------- responses


def reply(content: BaseModel | bytes, status: int = 200, location: str | None = None) -> Response:
    """Return a model or raw JSON as a response. `location` is the path of the created resource."""
    body = content if isinstance(content, bytes) else json_with_notes(content)
    return Response(body, status, None if location is None else {"Location": url(API + location)}, JSON)


def reply_items(items: Iterable[BaseModel], next_cursor: str | None = None) -> Response:
    """Return models as a page, with the cursor of the next page."""
    listed = b",".join(json_with_notes(item) for item in items)
    return reply(b'{"items":[%b],"nextCursor":%b}' % (listed, to_json(next_cursor)))


def reply_whole_items(engine: Engine, items: Sequence[Holder], next_cursor: str | None = None) -> Response:
    """Return events, steps or requests as a page with complete values, holding one large value in memory at a time."""
    if not any(whole_bytes(item) for item in items):
        return reply_items(items, next_cursor)

    async def chunks() -> AsyncIterator[bytes]:
        # Each item is a chunk of its own, which `old_clients` relies on.
        for number, item in enumerate(items):
            yield b"," if number else b'{"items":['
            yield json_with_notes(await engine.whole(item))
        yield b'],"nextCursor":%b}' % to_json(next_cursor)

    return StreamingResponse(chunks(), media_type=JSON)


async def detail_of(engine: Engine, update: Update) -> bytes:
    """Return the JSON of a run's `RunDetail`. The result is sent as stored, so that no number changes.

    For a result over MAX_INLINE_BYTES, only the preview is sent.
    """
    run, requests = update.read(), b",".join([json_with_notes(request) for request in update.requests()])
    result, large = b"null" if update.result is None else update.result.encode(), b"null"
    preview_value, reference = preview(update.result) if has_large_value(update.result) else (None, None)
    if reference is not None:
        result, large = to_json(preview_value), json_of(reference)
        if reference.size <= MAX_INLINE_BYTES:
            try:
                result = b"".join([part async for part in engine.read_value(update.run_id, reference.digest)])
            except CorruptDatabaseError as damage:
                run, result = run.model_copy(update={"damaged": str(damage)}), b"null"
    detail = b'%b,"requests":[%b],"result":%b,"large":%b}' % (json_of(run)[:-1], requests, result, large)
    return with_notes(detail, {"/result": result})


# ------------------------------------------------------------------------ bodies


@dataclass(frozen=True, slots=True)
class Call(Generic[B]):
    """A parsed write request.

    Attributes:
        body: the validated body.
        digest: the SHA-256 of the raw body, without its `notes`: a client may repeat a request without them.
        target: the method and path.
        key: the Idempotency-Key, if any.
    """

    body: B
    digest: str
    target: str
    key: str | None


def json_body(model: type[B], *, optional: bool = False) -> Any:
    """Return the dependency that parses a route's body into a `Call`. An optional body may be omitted."""

    async def read(request: Request) -> Call[B]:
        raw = as_utf8(await request.body())
        content_type = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        if raw and content_type != JSON:
            raise InvalidOptionError("Content-Type", f"must be {JSON}, not {content_type or 'empty'}")
        if not (optional and not raw):
            parse(raw, "body", limit=LARGE_BODY_BYTES, limit_name="BODY_BYTES")
        try:
            # Strict JSON: "yes" is not a boolean and "1" is not a number.
            body = model.model_validate_json(raw or b"{}", strict=True)
        except ValidationError as error:
            raise InvalidValueError("body", problems_of(error)) from None
        body = _with_annexes(body, raw)
        if NOTES in body.model_fields_set:
            raw = without_notes(raw)
        return Call(body, hashlib.sha256(raw).hexdigest(), f"{request.method} {request.url.path}", _key_of(request))

    read.body_model = model  # type: ignore[attr-defined]
    read.body_is_optional = optional  # type: ignore[attr-defined]
    return Depends(read)


def _with_annexes(body: B, raw: bytes) -> B:
    """Wrap a body's values in `ValueWithMetadata` where a client sent type metadata, in `notes` or as whitespace."""
    fields = vars(body)
    if NOTES not in fields:
        return body  # it holds no value
    metadata_by_pointer = metadata_in(raw, fields)
    if not metadata_by_pointer:
        return body
    if LIST_FIELD in fields:
        items = enumerate(fields[LIST_FIELD])
        wrapped_items = tuple(
            ValueWithMetadata(item, metadata_by_pointer.get(f"/{LIST_FIELD}/{position}", ""))
            for position, item in items
        )
        return body.model_copy(update={LIST_FIELD: wrapped_items})
    [(pointer, metadata)] = metadata_by_pointer.items()  # any other body holds one value
    name = pointer.removeprefix("/")
    return body if fields[name] is None else body.model_copy(update={name: ValueWithMetadata(fields[name], metadata)})


def _key_of(request: Request) -> str | None:
    key = request.headers.get(KEY_HEADER)
    if key is None:
        return None
    if not 0 < len(key) <= limits.IDEMPOTENCY_KEY_CHARACTERS or any(ord(one) not in _PRINTABLE_ASCII for one in key):
        raise InvalidOptionError(
            KEY_HEADER, f"must be 1 to {limits.IDEMPOTENCY_KEY_CHARACTERS} printable ASCII characters"
        )
    return key


# -------------------------------------------------------------------- idempotency

_lock_by_key: WeakValueDictionary[tuple[int, str], asyncio.Lock] = WeakValueDictionary()
"""Serializes the requests with the same key: the second waits for the response of the first."""


async def execute_once(
    state: ScopedState,
    call: Call[Any],
    execute: Callable[[], Awaitable[Response]],
    rebuild: Callable[[str | None], Awaitable[Response]],
) -> Response:
    """Execute a write as the caller, at most once per Idempotency-Key.

    Args:
        state: the server's state for the caller.
        call: the request.
        execute: makes the change and returns the response.
        rebuild: takes the run id and builds a response from the current state. It is used when the change was made
        but its response was lost or too large to store.

    Survives a crash: the key is stored in the same commit as the change.

    Raises:
        DuplicateRequestError: the key was used with another request.
    """
    if call.key is None:
        with acting_as(state.principal):
            return await execute()
    scope = "\n".join((state.principal.name, call.target, call.key))
    workflows = "" if state.principal.workflows is None else ",".join(sorted(state.principal.workflows))
    digest = hashlib.sha256(f"{call.digest}\n{workflows}".encode()).hexdigest()
    lock = _lock_by_key.setdefault((id(state.services), scope), asyncio.Lock())
    async with lock:
        stored = await state.services.idempotency.find_response(scope)
        if stored is None:
            try:
                with acting_as(state.principal, scope, digest):
                    response = await execute()
            except DuplicateRequestError:  # another server on the same database executed it
                stored = await state.services.idempotency.find_response(scope)
                if stored is None:
                    raise DuplicateRequestError(call.key) from None
            else:
                await _store_response(state, scope, digest, response)
                return response
        if stored.digest != digest:
            raise DuplicateRequestError(call.key, "was already used for another request")
        if stored.status is None or stored.body is None:
            response = await rebuild(stored.run)
            await _store_response(state, scope, digest, response)
        else:
            response = _stored_response(stored.status, stored.body, call.target)
        response.headers[REPLAYED_HEADER] = "true"
        return response


async def _store_response(state: ScopedState, scope: str, digest: str, response: Response) -> None:
    try:
        body = bytes(response.body).decode() if len(response.body) <= MAX_STORED_BYTES else None
        await state.services.idempotency.store_response(scope, digest, response.status_code, body)
    except StoreError as error:
        _log.warning("could not store a response for its Idempotency-Key: %s", error)  # the change is committed


def _stored_response(status: int, text: str, target: str) -> Response:
    collection = _COLLECTION_BY_SEGMENT.get(target.rpartition("/")[2]) if status == 201 else None
    return reply(text.encode(), status, None if collection is None else f"/{collection}/{decode(text)['id']}")
