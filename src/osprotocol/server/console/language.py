"""The decimal mark of the person for whom a page is being made."""

from __future__ import annotations

from contextvars import ContextVar

from fastapi import Request

from osprotocol._text.numbers import Mark, decimal_mark

_mark: ContextVar[Mark] = ContextVar("decimal_mark", default=None)


async def note_language(request: Request) -> None:
    """A dependency of every page. It is a coroutine so that it runs in the context of the route."""
    _mark.set(decimal_mark(request.headers.get("accept-language", "")))


def readers_mark() -> Mark:
    """The decimal mark of the browser's first language; None if that does not tell."""
    return _mark.get()
