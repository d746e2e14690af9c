"""`Mirror`: gives a class the public members of an async one, as blocking calls."""

from __future__ import annotations

import functools
import inspect
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import aclosing
from typing import Any, ClassVar, Final

from osprotocol._blocking.routes import Route
from osprotocol.errors import ForkedProcessError

_LIFECYCLE: Final = ("open", "close", "crash")
_WAITING: Final = ("wait", "call", "wait_for_approval", "wait_for_input", "cancel", "cancel_many")
"""The methods that return only when a run has moved."""
_END: Final[Any] = object()


def members_of(source: type) -> dict[str, Any]:
    """Return the methods and properties of a class that its mirror has."""
    functions = {name: one.fget if isinstance(one, property) else one for name, one in vars(source).items()}
    return {
        name: vars(source)[name]
        for name, function in functions.items()
        if inspect.isfunction(function) and not name.startswith("_") and name not in _LIFECYCLE
        if function.__module__ != "osprotocol._compat"
    }


class Mirror:
    """Forwards each member of the class `of` to an object of that class, on the loop of its client."""

    converters: ClassVar[dict[type, Callable[[Any, Route], Any]]] = {}
    """Turn the async objects in a result into their mirrors, on the loop."""
    listing: ClassVar[Callable[[Route, Callable[[Any], Any]], Any]]
    """Makes the mirror of a `Listing`. The module of the handles, which stands above this one, sets both."""

    def __init_subclass__(cls, of: type | None = None) -> None:
        super().__init_subclass__()
        for name, member in ({} if of is None else members_of(of)).items():
            setattr(cls, name, _forwarder(name, member))

    @property
    def _route(self) -> Route:
        raise NotImplementedError

    async def _source(self, client: Any) -> Any:
        """On the loop: return the mirrored object."""
        raise NotImplementedError

    def _forward(self, use: Callable[[Any], Any], *, waits: bool = False) -> Any:
        """Call a function with the mirrored object, await its result if needed, and return the mirror of that."""
        route = self._route

        async def forward(client: Any) -> Any:
            source = await self._source(client)
            found = use(source)
            if inspect.iscoroutine(found):
                found = await found
            return self if found is source else mirrored(found, route)

        return route.call(forward, waits=waits)


def mirrored(value: Any, route: Route) -> Any:
    """Return a value with mirrors in place of the async objects in it."""
    if type(value) in (list, tuple):
        return type(value)(mirrored(one, route) for one in value)
    convert = Mirror.converters.get(type(value))
    return value if convert is None else convert(value, route)


def _forwarder(name: str, member: Any) -> Any:
    if isinstance(member, property):
        return property(lambda self: self._forward(lambda source: getattr(source, name)), doc=member.__doc__)
    returns = str(member.__annotations__.get("return")).partition("[")[0]

    @functools.wraps(member, updated=())
    def method(self: Mirror, /, *args: Any, **kwargs: Any) -> Any:
        def use(source: Any) -> Any:
            return getattr(source, name)(*args, **kwargs)

        if returns == "Listing":
            return Mirror.listing(self._route, use)
        if returns == "AsyncIterator":
            return _stream(self._route, self._source, use)
        return self._forward(use, waits=name in _WAITING)

    return method


def _stream(route: Route, source: Callable[[Any], Awaitable[Any]], use: Callable[[Any], Any]) -> Iterator[Any]:
    async def read() -> AsyncIterator[Any]:
        async with route.client() as client, aclosing(use(await source(client))) as items:
            async for item in items:
                yield item

    # asyncio closes the async generator on its loop when this generator drops it.
    items, process = read(), os.getpid()
    while (item := route.call(lambda _: anext(items, _END), waits=True)) is not _END:
        yield item
        if os.getpid() != process:
            raise ForkedProcessError()
