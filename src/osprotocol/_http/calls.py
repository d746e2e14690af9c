"""One HTTP request after another: sent again when that is safe, and every refusal as the error that it was."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterator, Mapping
from contextlib import aclosing, asynccontextmanager, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from osprotocol._client.calling_run import calling_run_id
from osprotocol._foundation.extras import require_extra
from osprotocol._foundation.ids import Ids
from osprotocol._foundation.version import __version__
from osprotocol._http.address import Address, Token
from osprotocol._http.problems import error_of
from osprotocol._http.updates import METADATA_KEY, as_promised
from osprotocol._tracing.contexts import to_headers
from osprotocol._tracing.provider import caller_context
from osprotocol._values.json import digest, encode
from osprotocol._values.notes_field import NOTES, metadata_in, values_with_metadata, with_notes, without_named_notes
from osprotocol._values.type_metadata import metadata_of
from osprotocol.errors import (
    EngineClosedError,
    EngineError,
    InvalidOptionError,
    InvalidValueError,
    OSProtocolError,
    TooManyRequestsError,
    UnreachableError,
)

if TYPE_CHECKING:
    import anyio
    import httpx2
    from httpx2 import ServerSentEvent

API = "/api/v1"
Query = Mapping[str, Any]

# Between the tries of a request that may be sent again; a server that restarts is back by then.
_PAUSES_S = (0.1, 0.3, 0.9, 1.8)
_LONGEST_PAUSE_S = 5
_CONNECT_S = 10.0
# Longer than a server lets any request take.
_ANSWER_S = 40.0
# A server says something on a live stream every 15 s, be it that nothing happened.
_SILENCE_S = 45.0
_BUSY = (502, 503, 504)
_JSON = "application/json"
_PROBLEM = "application/problem+json"
_STREAM = "text/event-stream"


@contextmanager
def _unless_notes_are_unknown() -> Iterator[None]:
    """Suppress an earlier server's rejection of `notes`. During a deploy or after a rollback, one may answer."""
    try:
        yield
    except InvalidValueError as error:
        # A workflow's parameter may have the same path.
        is_of_request = error.what in ("body", "query of the request")
        if not is_of_request or f"$.{NOTES}" not in dict(error.problems):
            raise


class Calls:
    """The requests of one client to one server.

    Args:
        address: where the server is.
        token: who we are; None is nobody, which a server refuses.
        ids: makes the Idempotency-Key of each POST.

    Attributes:
        under_way: how many requests have no answer yet; a live stream does not count.
        answered: how many have been answered.
        takes_notes: whether the server has announced the `notes` field. Earlier ones reject it.

    Raises:
        NotSupportedError: the packages that HTTP needs are not installed.
        InvalidOptionError: no server can have that address.
    """

    def __init__(self, address: Address, token: Token | None, ids: Ids) -> None:
        require_extra("http", f"connect({address.url!r})")
        import anyio
        import httpx2

        self.address = address
        self.token = token
        self.under_way = 0
        self.answered = 0
        self.takes_notes = False
        self._ids = ids
        self._transport_error = httpx2.TransportError
        self._invalid_url = httpx2.InvalidURL
        self._new_source = httpx2.EventSource
        self._closed = False
        self._new_scope = anyio.CancelScope
        self._scopes: set[anyio.CancelScope] = set()
        self._ended = asyncio.Event()
        # A plain connection verifies nothing, and reading the machine's certificates takes a while.
        verify = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if address.is_plain else ssl.create_default_context()
        try:
            new_pool = partial(
                httpx2.AsyncClient,
                base_url=address.url + API,
                headers={"User-Agent": f"osprotocol/{__version__}"},
                verify=verify,
                timeout=httpx2.Timeout(_ANSWER_S, connect=_CONNECT_S, pool=None),
                trust_env=not address.is_local,  # a proxy is no way to this machine
            )
            # Live streams hold their connections, so in the bounded pool they would block all requests.
            self._http, self._streams = new_pool(), new_pool(limits=httpx2.Limits(max_keepalive_connections=0))
        except httpx2.InvalidURL as error:
            raise InvalidOptionError("url", f"{address.url!r} is not usable: {error}") from None
        self._stream_timeout = httpx2.Timeout(_SILENCE_S, connect=_CONNECT_S, pool=None)

    async def get(self, path: str, query: Query | None = None, *, patient: bool = True) -> Any:
        """The JSON that is at a path.

        Args:
            path: below the API's own.
            query: its parameters; None values are left out.
            patient: ask again when nobody answers.

        Raises:
            UnreachableError: nobody answers. Any error of ours: what the server answered.
        """
        chosen = {name: value for name, value in (query or {}).items() if value is not None}
        return await self._call("GET", path, query=chosen, again=patient)

    async def download(self, path: str, stored_digest: str) -> bytes:
        """The JSON and type metadata of the large value that is at a path.

        Raises:
            UnreachableError: nobody answers. Any error of ours: what the server answered.
        """
        data = bytes(await self._call("GET", path, again=True, read=self._read_bytes))
        # The server streams a bare value, but must hold all of it to add notes. So ask for those only if it changed.
        if self.takes_notes and digest(data) != stored_digest:
            with _unless_notes_are_unknown(), as_promised():
                found = await self.get(path, {NOTES: "true"})
                return f"{encode(found['value'])}{found.get(METADATA_KEY, '')}".encode()
        return data

    async def download_file(self, path: str) -> bytes:
        """As `download`, for bytes of any type."""
        return bytes(await self._call("GET", path, again=True, read=self._read_file))

    async def post(self, path: str, body: bytes = b"{}", *, token: Token | None = None) -> Any:
        """Do something, once, however often it has to be sent; gives the JSON of the answer.

        Args:
            path: below the API's own.
            body: JSON.
            token: who does it; the client's own by default.

        Raises:
            UnreachableError: nobody answers; whether it was done is not known. Any error of ours: the server's answer.
        """
        headers = {"Content-Type": _JSON, "Idempotency-Key": f"{self._ids.bits(128):032x}"}
        headers |= to_headers(caller_context())
        if run_id := calling_run_id():
            headers["OSP-Calling-Run"] = run_id
        send = partial(self._call, "POST", path, headers=headers, token=token, again=True)
        if self.takes_notes:
            with _unless_notes_are_unknown():
                return await send(body=with_notes(body, values_with_metadata(body)))
        return await send(body=body)

    async def delete(self, path: str) -> None:
        """Remove what is at a path. Sent once: whether a lost answer was a yes cannot be asked afterwards."""
        await self._call("DELETE", path, again=False)

    async def _call(
        self,
        method: str,
        path: str,
        *,
        query: Query | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        token: Token | None = None,
        again: bool,
        read: Callable[[httpx2.Response], Any] | None = None,
    ) -> Any:
        pauses = iter(_PAUSES_S if again else ())
        sent = {"Accept": _JSON, **(headers or {}), **self._signed(token)}
        self.under_way += 1
        try:
            while True:
                try:
                    response = await self._send(method, path, params=query, content=body, headers=sent)
                    return (read or self._read)(response)
                except self._invalid_url as refused:
                    raise InvalidOptionError("filter", f"cannot be part of a URL: {refused}") from None
                except (self._transport_error, UnreachableError) as problem:
                    error, pause = self._unreachable(problem), next(pauses, None)
                except TooManyRequestsError as refusal:  # nothing was done, and it says when to come back
                    error, pause = refusal, next(pauses, None) and refusal.retry_after_s
                if pause is None or pause > _LONGEST_PAUSE_S:
                    raise error from None
                await asyncio.sleep(pause)
        finally:
            self.under_way -= 1
            self.answered += 1

    async def _send(self, method: str, path: str, *, stream: bool = False, **what: Any) -> httpx2.Response:
        """Send a request that `stop` can end, also while its connection is being made."""
        with self.cancel_scope():
            pool = self._streams if stream else self._http
            return await pool.send(pool.build_request(method, path, **what), stream=stream)
        raise EngineClosedError()

    @contextmanager
    def cancel_scope(self) -> Iterator[anyio.CancelScope]:
        """A scope around the use of connections, which `stop` cancels and waits for.

        Cancel this scope instead of the task. The pool closes dead connections one after another, and shields that
        from scopes only: a cancelled task leaves the rest of them open.

        Raises:
            EngineClosedError: the client is closed.
        """
        if self._closed:
            raise EngineClosedError()
        with self._new_scope() as scope:
            self._scopes.add(scope)
            try:
                yield scope
            finally:
                self._scopes.discard(scope)
                self._ended.set()

    def _signed(self, token: Token | None) -> dict[str, str]:
        chosen = token or self.token
        return {} if chosen is None else {"Authorization": f"Bearer {chosen.secret}"}

    def _unreachable(self, problem: Exception) -> OSProtocolError:
        if self._closed:
            return EngineClosedError()
        if isinstance(problem, OSProtocolError):
            return problem
        detail = str(problem) or type(problem).__name__
        if "WRONG_VERSION_NUMBER" in detail:
            detail = "the server uses http, not https"
        return UnreachableError(self.address.url, detail.splitlines()[0])

    def _read_bytes(self, response: httpx2.Response) -> Any:
        is_json = response.headers.get("content-type", "").partition(";")[0] == _JSON
        return response.content if response.is_success and is_json else self._read(response)

    def _read_file(self, response: httpx2.Response) -> Any:
        return response.content if response.is_success else self._read(response)

    def _read(self, response: httpx2.Response) -> Any:
        status, kind = response.status_code, response.headers.get("content-type", "").partition(";")[0]
        if status == 204:
            return None
        where = self.address.url
        try:
            content = from_json(response.content) if kind in (_JSON, _PROBLEM) else None
        except ValueError:
            raise EngineError(where, "the response is not valid JSON") from None
        if isinstance(content, dict):
            self._keep_annex(response.content, content)
        if kind == _PROBLEM:
            error = error_of(content, where)
            if isinstance(error, EngineClosedError):  # the server's client, not ours: it is about to stop
                raise UnreachableError(where, "the server is stopping")
            raise error
        if status in _BUSY:
            raise UnreachableError(where, f"answered {status} {response.reason_phrase}")
        if not response.is_success or content is None:
            raise EngineError(where, f"not an 'osp serve' server: it answered {status} {response.reason_phrase}")
        return content

    def _keep_annex(self, body: bytes, content: dict[str, Any]) -> None:
        """Put the type metadata of the one value that a response may have under `METADATA_KEY`."""
        try:
            with as_promised():
                metadata_by_pointer = metadata_in(body, without_named_notes(content))
        except InvalidValueError as error:  # not the fault of anything that the caller gave
            raise EngineError(self.address.url, f"in the response, {error}") from None
        # Earlier servers have the type metadata of a state or a gate only after the whole body.
        if metadata := next(iter(metadata_by_pointer.values()), metadata_of(body)):
            content[METADATA_KEY] = metadata

    @asynccontextmanager
    async def stream(self, path: str, headers: Mapping[str, str]) -> AsyncIterator[AsyncIterable[ServerSentEvent]]:
        """A live stream; gives its messages.

        Raises:
            UnreachableError: nobody answers, or the stream was cut. Any error of ours: what the server answered.
        """
        # Streams only signal that something happened. Large values come with the pages that are read then.
        sent = {"Accept": _STREAM, "Prefer": "return=minimal", **headers, **self._signed(None)}
        try:
            response = await self._send("GET", path, headers=sent, timeout=self._stream_timeout, stream=True)
            async with aclosing(response):
                if response.headers.get("content-type", "").partition(";")[0] != _STREAM:
                    await response.aread()
                    self._read(response)
                    raise EngineError(self.address.url, "the response is not a live stream")
                yield self._new_source(response, max_event_size=None)
        except self._transport_error as problem:
            raise self._unreachable(problem) from None

    async def stop(self) -> None:
        """End what is under way, and send nothing more; who waits is told that the client is closed."""
        self._closed = True
        for scope in self._scopes:
            scope.cancel()
        while self._scopes:
            self._ended.clear()
            await self._ended.wait()

    async def close(self) -> None:
        """Let go of every connection, when all streams have ended."""
        await self.stop()
        await self._http.aclose()
        await self._streams.aclose()
