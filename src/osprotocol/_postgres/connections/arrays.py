"""Columns of many rows as arrays, in PostgreSQL's binary form. psycopg makes them too, and takes much longer."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from itertools import repeat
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
    distinct = set(column)
    if len(distinct) == len(column) and None not in distinct:  # such as keys and checksums
        return Numbers(_HEAD.pack(1, 1, _BIGINT, len(column), 1) + b"".join(map(pack, repeat(8), column)))
    cell_by_value = {value: _NULL if value is None else pack(8, value) for value in distinct}
    return Numbers(_array(_BIGINT, column, cell_by_value))


def texts(column: Sequence[str | None]) -> Texts:
    """Texts, or None."""
    if not column:
        return Texts(_HEAD.pack(0, 0, _TEXT, 0, 1)[:12])
    cell_by_value: dict[str | None, bytes] = dict.fromkeys(set(column), _NULL)
    for value in cell_by_value:
        if value is not None:
            data = value.replace("\0", NO_NUL).encode()
            cell_by_value[value] = _LENGTH.pack(len(data)) + data
    return Texts(_array(_TEXT, column, cell_by_value))


def _array(kind: int, column: Sequence[Any], cell_by_value: dict[Any, bytes]) -> bytes:
    """Most columns of a commit have few distinct values, so each is converted once."""
    head = _HEAD.pack(1, 1, kind, len(column), 1)
    if len(cell_by_value) == 1:
        return head + cell_by_value[column[0]] * len(column)
    return head + b"".join(map(cell_by_value.__getitem__, column))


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
