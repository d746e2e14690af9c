"""Encodes columns of values as ``bigint[]`` and ``text[]`` in PostgreSQL's binary format.

Statements that handle many rows take one array for each column. psycopg can encode lists too, but takes much longer. A
binary array is a header followed by its elements, each of which is a 32-bit length and that many bytes; the length -1
means NULL. A *cell* is such an encoded element. `connection.py` registers the two dumpers with psycopg.
"""

import struct
from collections.abc import Sequence
from itertools import repeat
from typing import Any

from psycopg.adapt import Buffer, Dumper
from psycopg.pq import Format

_HEADER = struct.Struct(">iiIii")
"""An array's header: the number of dimensions, whether it may have nulls, the element type, the length, the first
index. An empty array has zero dimensions, and only the first three fields (12 bytes)."""
_BIGINT_ELEMENT = struct.Struct(">iq")
"""An element of a ``bigint[]``: its length, which is 8, and its value."""
_LENGTH = struct.Struct(">i")
_NULL = b"\xff\xff\xff\xff"
# The OIDs of the types bigint, bigint[], text and text[].
_BIGINT_OID, _BIGINT_ARRAY_OID, _TEXT_OID, _TEXT_ARRAY_OID = 20, 1016, 25, 1009
NUL_REPLACEMENT = "␀"
"""The symbol that is stored in place of a NUL character, which PostgreSQL's texts cannot contain."""


class BigintArray(bytes):
    """An encoded ``bigint[]``."""


class TextArray(bytes):
    """An encoded ``text[]``."""


def bigint_array(column: Sequence[int | None]) -> BigintArray:
    """Encode integers and booleans as a ``bigint[]``. None becomes NULL."""
    if not column:
        return BigintArray(_HEADER.pack(0, 0, _BIGINT_OID, 0, 1)[:12])
    pack = _BIGINT_ELEMENT.pack
    distinct = set(column)
    # If all values differ, as keys and checksums do, encoding them directly is faster than a lookup table.
    if len(distinct) == len(column) and None not in distinct:
        # The header says: one dimension, may have nulls, indexes from 1.
        return BigintArray(_HEADER.pack(1, 1, _BIGINT_OID, len(column), 1) + b"".join(map(pack, repeat(8), column)))
    cell_by_value = {value: _NULL if value is None else pack(8, value) for value in distinct}
    return BigintArray(_array(_BIGINT_OID, column, cell_by_value))


def text_array(column: Sequence[str | None]) -> TextArray:
    """Encode strings as a ``text[]``. None becomes NULL, and NUL characters become `NUL_REPLACEMENT`."""
    if not column:
        return TextArray(_HEADER.pack(0, 0, _TEXT_OID, 0, 1)[:12])
    cell_by_value: dict[str | None, bytes] = dict.fromkeys(set(column), _NULL)
    for value in cell_by_value:
        if value is not None:
            data = value.replace("\0", NUL_REPLACEMENT).encode()
            cell_by_value[value] = _LENGTH.pack(len(data)) + data
    return TextArray(_array(_TEXT_OID, column, cell_by_value))


def _array(element_oid: int, column: Sequence[Any], cell_by_value: dict[Any, bytes]) -> bytes:
    """Assemble an array from the encoded element of each distinct value.

    Most columns of a commit have few distinct values, so each value is encoded only once.
    """
    # The header says: one dimension, may have nulls, indexes from 1.
    header = _HEADER.pack(1, 1, element_oid, len(column), 1)
    if len(cell_by_value) == 1:
        return header + cell_by_value[column[0]] * len(column)
    return header + b"".join(map(cell_by_value.__getitem__, column))


def encode_row(row: Sequence[Any], are_numbers: Sequence[bool]) -> list[bytes | None]:
    """Encode the values of a single row as binary parameters, which cost the server less than arrays of one element.

    `are_numbers` says for each value whether it is a ``bigint`` or a ``text``.
    """
    # None is NULL, a number is 8 big-endian bytes, and a text is UTF-8. This is one comprehension for speed, because
    # most commits come through here.
    return [
        None
        if value is None
        else value.to_bytes(8, signed=True)
        if is_number
        else value.replace("\0", NUL_REPLACEMENT).encode()
        for value, is_number in zip(row, are_numbers, strict=True)
    ]


class BigintArrayDumper(Dumper):
    """Lets psycopg send `BigintArray` unchanged, as a ``bigint[]``."""

    format = Format.BINARY
    oid = _BIGINT_ARRAY_OID

    def dump(self, obj: BigintArray) -> Buffer:
        return obj


class TextArrayDumper(Dumper):
    """Lets psycopg send `TextArray` unchanged, as a ``text[]``."""

    format = Format.BINARY
    oid = _TEXT_ARRAY_OID

    def dump(self, obj: TextArray) -> Buffer:
        return obj
