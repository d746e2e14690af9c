"""Columns of many rows as arrays, in PostgreSQL's binary form. psycopg makes them too, and takes much longer."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Any

from psycopg.adapt import Buffer, Dumper
from psycopg.pq import Format

_HEAD = struct.Struct(">iiIii")
"""How many dimensions, whether there are nulls, the type of an element, how many there are, the first index."""
_NUMBER = struct.Struct(">iq")
_LENGTH = struct.Struct(">i")
_NULL = b"\xff\xff\xff\xff"
_BIGINT, _BIGINTS, _TEXT, _TEXTS = 20, 1016, 25, 1009
NO_NUL = "␀"
"""PostgreSQL's texts hold no NUL."""


class Numbers(bytes):
    """A ``bigint[]``."""


class Texts(bytes):
    """A ``text[]``."""


def numbers(column: Sequence[int | None]) -> Numbers:
    """Integers and truth values, or None."""
    if not column:
        return Numbers(_HEAD.pack(0, 0, _BIGINT, 0, 1)[:12])
    pack = _NUMBER.pack
    cells = [_NULL if value is None else pack(8, value) for value in column]
    return Numbers(_HEAD.pack(1, 1, _BIGINT, len(cells), 1) + b"".join(cells))


def texts(column: Sequence[str | None]) -> Texts:
    """Texts, or None."""
    if not column:
        return Texts(_HEAD.pack(0, 0, _TEXT, 0, 1)[:12])
    cells = [_HEAD.pack(1, 1, _TEXT, len(column), 1)]
    pack = _LENGTH.pack
    for value in column:
        if value is None:
            cells.append(_NULL)
        else:
            data = value.encode()
            if b"\0" in data:
                data = data.replace(b"\0", NO_NUL.encode())
            cells += (pack(len(data)), data)
    return Texts(b"".join(cells))


def cells(row: Sequence[Any], are_numbers: Sequence[bool]) -> list[bytes | None]:
    """The values of a single row, which cost the server less than arrays of one."""
    return [
        None if value is None else value.to_bytes(8, signed=True) if is_number else value.replace("\0", NO_NUL).encode()
        for value, is_number in zip(row, are_numbers, strict=True)
    ]


class NumbersDumper(Dumper):
    """Sends `Numbers` as they are."""

    format = Format.BINARY
    oid = _BIGINTS

    def dump(self, obj: Numbers) -> Buffer:
        return obj


class TextsDumper(Dumper):
    """Sends `Texts` as they are."""

    format = Format.BINARY
    oid = _TEXTS

    def dump(self, obj: Texts) -> Buffer:
        return obj
