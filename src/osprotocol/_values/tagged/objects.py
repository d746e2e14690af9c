"""Any ordinary value with its type tags: data, exceptions, and instances of plain classes whose attributes are such."""

from __future__ import annotations

from typing import Any

from osprotocol._values.inspection.kinds import is_native, kind_of
from osprotocol._values.tagged import http_messages
from osprotocol._values.tagged.data import UnstorableError
from osprotocol._values.tagged.exceptions import ExceptionReader, ExceptionWriter

__all__ = ["ObjectWriter", "UnstorableError", "dump_tagged", "load_tagged"]


class ObjectWriter(ExceptionWriter):
    """Writes instances of plain classes too."""

    def _live(self, value: Any) -> Any:
        if kind_of(value) != "object" or is_native(type(value)) or http_messages.parts_of(value) is not None:
            return super()._live(value)
        self._note(value)
        return self._by_fields(value)


def dump_tagged(value: Any) -> Any:
    """A value as JSON data. Data that JSON has a form for stays as it is.

    Raises:
        UnstorableError: it has a part such as a function, a lock or a connection.
    """
    return ObjectWriter().write(value)


def load_tagged(data: Any) -> Any:
    """The value that `dump_tagged` has written.

    Raises:
        LookupError: it names a class that is not loaded.
    """
    return ExceptionReader().read(data)
