"""Converts any ordinary Python value to tagged JSON and back: data, exceptions and instances of plain classes.

This is the entry point for values without a declared type, which the agent adapters and tracked state have to store. A
part that JSON has no form for is tagged with the name of its class; `data.py` describes the format. A *plain class* is
one whose whole state is in its attributes, unlike a lock or a socket.

Each writer extends the one before: `TaggedWriter` (`data.py`) writes data, `ExceptionWriter` (`exceptions.py`) adds
exceptions, and `ObjectWriter` adds plain classes. `ExceptionReader` reads what any of them has written.
"""

from typing import Any

from osprotocol._values.inspection.kinds import is_native, kind_of
from osprotocol._values.tagged import http_messages
from osprotocol._values.tagged.data import UnstorableError
from osprotocol._values.tagged.exceptions import ExceptionReader, ExceptionWriter

__all__ = ["ObjectWriter", "UnstorableError", "dump_tagged", "load_tagged"]


class ObjectWriter(ExceptionWriter):
    """An `ExceptionWriter` that also writes instances of plain classes, attribute by attribute."""

    def _write_live_object(self, value: Any) -> Any:
        """Write a value that is not data: an iterator, a callable, or an "object" of an unknown class."""
        # A *native* class is implemented partly in C, so its attributes may not be its whole state. Exceptions count as
        # native. The base classes write them and httpx objects, and reject the rest.
        if kind_of(value) != "object" or is_native(type(value)) or http_messages.dump_message(value) is not None:
            return super()._write_live_object(value)
        # Number the object before its attributes are written, so that shared and cyclic references can refer to it.
        self._remember(value)
        return self._write_fields(value)


def dump_tagged(value: Any) -> Any:
    """Return a value as tagged JSON data. JSON's own values stay as they are.

    Raises:
        UnstorableError: the value has a part such as a function, a lock or a connection.
    """
    return ObjectWriter().write(value)


def load_tagged(data: Any) -> Any:
    """Return the value that `dump_tagged` wrote.

    Raises:
        LookupError: the data names a class that is not loaded.
    """
    return ExceptionReader().read(data)
