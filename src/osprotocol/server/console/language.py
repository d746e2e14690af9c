"""Remembers the reader's decimal mark (point or comma) while a page is being served.

``1.250`` means different numbers in English and German, so pages need the mark to show and parse numbers. It comes from
the ``Accept-Language`` header, and is kept in a context variable so that it need not be passed through every call.
"""

from contextvars import ContextVar

from fastapi import Request

from osprotocol._text.numbers import DecimalMark, decimal_mark

_decimal_mark: ContextVar[DecimalMark] = ContextVar("decimal_mark", default=None)


async def remember_decimal_mark(request: Request) -> None:
    """Store the decimal mark of the browser's language. `page_router` makes this a dependency of every page.

    It must be a coroutine: FastAPI runs a plain function in a thread, where the route would not see the variable.
    """
    _decimal_mark.set(decimal_mark(request.headers.get("accept-language", "")))


def current_decimal_mark() -> DecimalMark:
    """Return the decimal mark of the browser's first language; None if the language does not determine one."""
    return _decimal_mark.get()
