"""The harness of the blocking client: each awaited call of a scenario is a blocking call in a thread."""

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from typing import Any

from osprotocol import BlockingClient, BlockingExecution
from osprotocol._blocking.handles import BlockingRequest, BlockingSchedule
from osprotocol._blocking.routes import ConnectedRoute, Route
from osprotocol._client.current import _connected_by_client
from osprotocol._foundation.tasks import cancel_all
from osprotocol.client import Client
from osprotocol.protocol.events import Page
from tests.conformance.scenarios.embedded import EmbeddedHarness

_NOT_MIRRORED = ("open", "close", "crash")
_END = object()
_asking: set[Any] = set()


class _OfClient(BlockingClient):
    def __init__(self, client: Client) -> None:
        self._way = ConnectedRoute(_connected_by_client[client])

    @property
    def _route(self) -> Route:
        return self._way


class _Awaiting:
    """A blocking object with the interface of its async one.

    Scenarios share the engine's loop, where nothing may block. So what they do not await is read from the async object.
    """

    def __init__(self, threads: ThreadPoolExecutor, blocking: Any, source: Any) -> None:
        self._threads, self._blocking, self._source = threads, blocking, source

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._source, name)
        if name == "result":
            return _Later(partial(self._call, name))
        if name in ("runs", "requests") and callable(found):
            return lambda **filter: _Listing(self, partial(getattr(self._blocking, name), **filter))
        if name in ("events", "parts"):
            return lambda *args, **kwargs: self._each(getattr(self._blocking, name)(*args, **kwargs))
        if name == "attend":
            return self._attend
        is_mirrored = inspect.iscoroutinefunction(found) and not name.startswith("_") and name not in _NOT_MIRRORED
        return partial(self._call, name) if is_mirrored and hasattr(self._blocking, name) else found

    def __eq__(self, other: object) -> bool:
        return bool(self._source == getattr(other, "_source", other))

    def __hash__(self) -> int:
        return hash(self._source)

    def __repr__(self) -> str:
        return repr(self._source)

    async def _call(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        return await self._in_thread(partial(getattr(self._blocking, name), *args, **kwargs))

    async def _attend(self, ask: Callable[[Any], Any]) -> Any:
        loop = asyncio.get_running_loop()

        async def asked(request: Any) -> None:
            _asking.add(task := asyncio.current_task())
            try:
                await ask(self._wrapped(request))
            finally:
                _asking.discard(task)

        return await self._call("attend", lambda one: asyncio.run_coroutine_threadsafe(asked(one), loop).result())

    async def _in_thread(self, function: Callable[[], Any]) -> Any:
        loop = asyncio.get_running_loop()
        return self._wrapped(await loop.run_in_executor(self._threads, copy_context().run, function))

    async def _each(self, items: Iterator[Any]) -> AsyncIterator[Any]:
        while (item := await self._in_thread(partial(next, items, _END))) is not _END:
            yield item

    def _wrapped(self, value: Any) -> Any:
        if value is self._blocking:
            return self
        if type(value) in (list, tuple):
            return type(value)(map(self._wrapped, value))
        if isinstance(value, BlockingExecution):
            return _Awaiting(self._threads, value, value._held[0])
        if isinstance(value, BlockingRequest):
            return _Awaiting(self._threads, value, value._request)
        return _Awaiting(self._threads, value, value._schedule) if isinstance(value, BlockingSchedule) else value


class _Later:
    def __init__(self, call: Callable[[], Any]) -> None:
        self._call = call

    def __call__(self) -> Any:
        return self._call()

    def __await__(self) -> Generator[Any, None, Any]:
        return self._call().__await__()


class _Listing(_Later):
    def __init__(self, owner: _Awaiting, read: Callable[[], Any]) -> None:
        super().__init__(self._page)
        self._owner, self._read = owner, read

    async def _page(self) -> Page[Any]:
        found = await self._owner._in_thread(self._read)
        return Page.model_construct(items=self._owner._wrapped(found.items), next_cursor=found.next_cursor)

    async def __aiter__(self) -> AsyncIterator[Any]:
        async for item in self._owner._each(iter(await self._owner._in_thread(self._read))):
            yield item


class BlockingHarness(EmbeddedHarness):
    """An embedded engine whose clients are used through the blocking client."""

    def __init__(self) -> None:
        super().__init__()
        self._threads = ThreadPoolExecutor(64)

    def __setattr__(self, name: str, value: Any) -> None:
        if name == "client" and isinstance(value, Client):
            value = _Awaiting(self._threads, _OfClient(value), value)
        super().__setattr__(name, value)

    async def crash(self, client: Any) -> None:
        """Drop the client without its goodbyes."""
        await super().crash(getattr(client, "_source", client))

    async def end(self) -> None:
        """Close the clients, which ends the calls that still wait."""
        await cancel_all(*_asking)
        await super().end()
        await asyncio.to_thread(self._threads.shutdown)
