"""Requests with a body and their answers: strict JSON in and out, and each change done once for an Idempotency-Key."""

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

from osprotocol import _limits
from osprotocol._values.annex import Annexed, annexes_in
from osprotocol._values.json import decode
from osprotocol._values.large import WHOLE_BYTES
from osprotocol._values.parsing import parse
from osprotocol._values.problems import problems_of
from osprotocol.engine import Engine, Update
from osprotocol.errors import (
    CorruptDatabaseError,
    DuplicateRequestError,
    InvalidOptionError,
    InvalidValueError,
    StoreError,
)
from osprotocol.protocol._previews import Holder, whole_bytes
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.large import preview
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.http.middleware import LARGE_BODY_BYTES
from osprotocol.server.state import ServingFor

B = TypeVar("B", bound=BaseModel)

JSON = "application/json"
API = "/api/v1"
KEY_HEADER = "Idempotency-Key"
REPLAYED_HEADER = "Idempotency-Replayed"
KEPT_BYTES = 65_536
"""Of an answer; a larger one is not kept, so that many of them do not fill the database."""
_PLACES = {"runs": "runs", "retry": "runs", "fork": "runs", "requests": "requests"}
"""Where that is what the last word of a path makes."""
_ANNEXED = frozenset(("input", "inputs", "value", "payload"))
"""The fields of bodies that hold a user's value."""
_LEGIBLE = range(0x20, 0x7F)

_log = logging.getLogger("osprotocol.server")


# ----------------------------------------------------------------------- answers


def reply(shape: BaseModel | bytes, status: int = 200, location: str | None = None) -> Response:
    """A shape, or JSON, as an HTTP answer; `location` is the path of what was made."""
    body = shape if isinstance(shape, bytes) else json_of(shape)
    return Response(body, status, None if location is None else {"Location": API + location}, JSON)


def reply_items(items: Iterable[BaseModel], next_cursor: str | None = None) -> Response:
    """Some shapes as a page, with the cursor where the next one begins."""
    listed = b",".join(json_of(item) for item in items)
    return reply(b'{"items":[%b],"nextCursor":%b}' % (listed, to_json(next_cursor)))


def reply_whole_items(engine: Engine, items: Sequence[Holder], next_cursor: str | None = None) -> Response:
    """Events, steps or requests as a page, with whole values. Only one large value is in memory at a time."""
    if not any(whole_bytes(item) for item in items):
        return reply_items(items, next_cursor)

    async def chunks() -> AsyncIterator[bytes]:
        # Each item is a chunk of its own, which `old_clients` relies on.
        for number, item in enumerate(items):
            yield b"," if number else b'{"items":['
            yield json_of(await engine.whole(item))
        yield b'],"nextCursor":%b}' % to_json(next_cursor)

    return StreamingResponse(chunks(), media_type=JSON)


async def detail_of(engine: Engine, update: Update) -> bytes:
    """`RunDetail` of a run. A result goes out as it is stored, so that no number changes on the way.

    Of a result over WHOLE_BYTES only the preview does.
    """
    run, requests = update.read(), b",".join([json_of(request) for request in update.requests()])
    result, large = b"null" if update.result is None else update.result.encode(), b"null"
    shown, found = preview(update.result) if update.result is not None and update.result[:1] == " " else (None, None)
    if found is not None:
        result, large = to_json(shown), json_of(found)
        if found.size <= WHOLE_BYTES:
            try:
                result = b"".join([part async for part in engine.read_value(update.run_id, found.digest)])
            except CorruptDatabaseError as damage:
                run, result = run.model_copy(update={"damaged": str(damage)}), b"null"
    return b'%b,"requests":[%b],"result":%b,"large":%b}' % (json_of(run)[:-1], requests, result, large)


# ------------------------------------------------------------------------ bodies


@dataclass(frozen=True, slots=True)
class Call(Generic[B]):
    """A request that changes something.

    Attributes:
        body: what was sent, checked.
        digest: of what was sent.
        target: method and path.
        key: its Idempotency-Key.
    """

    body: B
    digest: str
    target: str
    key: str | None


def takes(model: type[B], *, optional: bool = False) -> Any:
    """The dependency that gives a route its `Call`; an optional body may be left out."""

    async def read(request: Request) -> Call[B]:
        raw = await request.body()
        kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        if raw and kind != JSON:
            raise InvalidOptionError("Content-Type", f"must be {JSON}, not {kind or 'empty'}")
        if not (optional and not raw):
            parse(raw, "body", limit=LARGE_BODY_BYTES, name="BODY_BYTES")
        try:
            # Strictly, as JSON: "yes" is no boolean and "1" no number.
            body = model.model_validate_json(raw or b"{}", strict=True)
        except ValidationError as error:
            raise InvalidValueError("body", problems_of(error)) from None
        body = _with_annexes(body, raw)
        return Call(body, hashlib.sha256(raw).hexdigest(), f"{request.method} {request.url.path}", _key_of(request))

    read.body_model = model  # type: ignore[attr-defined]
    read.body_is_optional = optional  # type: ignore[attr-defined]
    return Depends(read)


def _with_annexes(body: B, raw: bytes) -> B:
    """A body whose values are `Annexed` where a Python client has sent an annex."""
    for name in _ANNEXED.intersection(type(body).model_fields):
        value, (annex, of_items) = getattr(body, name), annexes_in(raw, name)
        if name == "inputs" and any(of_items):
            return body.model_copy(update={name: tuple(map(Annexed, value, of_items))})
        if name != "inputs" and annex and value is not None:
            return body.model_copy(update={name: Annexed(value, annex)})
    return body


def _key_of(request: Request) -> str | None:
    key = request.headers.get(KEY_HEADER)
    if key is None:
        return None
    if not 0 < len(key) <= _limits.IDEMPOTENCY_KEY_CHARACTERS or any(ord(one) not in _LEGIBLE for one in key):
        raise InvalidOptionError(
            KEY_HEADER, f"must be 1 to {_limits.IDEMPOTENCY_KEY_CHARACTERS} printable ASCII characters"
        )
    return key


# -------------------------------------------------------------------- idempotency

_under_way: WeakValueDictionary[tuple[int, str], asyncio.Lock] = WeakValueDictionary()
"""One request of a key at a time: the second waits for the answer of the first."""


async def once(
    here: ServingFor,
    call: Call[Any],
    act: Callable[[], Awaitable[Response]],
    again: Callable[[str | None], Awaitable[Response]],
) -> Response:
    """Do something for somebody, and not a second time for the same Idempotency-Key.

    Args:
        here: the server, for whoever asks.
        call: the request.
        act: does it and answers.
        again: answers with the state as it is now when the change was made but its answer was lost, or too large to
            be kept; given the run.

    Survives a crash: that the change was made is known by its key from the same commit on.

    Raises:
        DuplicateRequestError: the key was used with another request.
    """
    if call.key is None:
        with acting_as(here.who):
            return await act()
    scope = "\n".join((here.who.name, call.target, call.key))
    limit = "" if here.who.workflows is None else ",".join(sorted(here.who.workflows))
    digest = hashlib.sha256(f"{call.digest}\n{limit}".encode()).hexdigest()
    lock = _under_way.setdefault((id(here.services), scope), asyncio.Lock())
    async with lock:
        kept = await here.services.idempotency.find_response(scope)
        if kept is None:
            try:
                with acting_as(here.who, scope, digest):
                    answer = await act()
            except DuplicateRequestError:  # through another server of the same runs
                kept = await here.services.idempotency.find_response(scope)
                if kept is None:
                    raise DuplicateRequestError(call.key) from None
            else:
                await _keep(here, scope, digest, answer)
                return answer
        if kept.digest != digest:
            raise DuplicateRequestError(call.key, "was already used for another request")
        if kept.status is None or kept.body is None:
            answer = await again(kept.run)
            await _keep(here, scope, digest, answer)
        else:
            answer = _restored(kept.status, kept.body, call.target)
        answer.headers[REPLAYED_HEADER] = "true"
        return answer


async def _keep(here: ServingFor, scope: str, digest: str, answer: Response) -> None:
    try:
        body = bytes(answer.body).decode() if len(answer.body) <= KEPT_BYTES else None
        await here.services.idempotency.store_response(scope, digest, answer.status_code, body)
    except StoreError as error:
        _log.warning("could not store a response for its Idempotency-Key: %s", error)  # the change itself is


def _restored(status: int, text: str, target: str) -> Response:
    place = _PLACES.get(target.rpartition("/")[2]) if status == 201 else None
    return reply(text.encode(), status, None if place is None else f"/{place}/{decode(text)['id']}")
