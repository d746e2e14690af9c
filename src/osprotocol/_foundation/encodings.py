"""Reads the text of files and bodies that people bring: UTF-8, UTF-16 or UTF-32, with or without a byte order mark."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

from osprotocol._foundation import limits
from osprotocol.errors import InvalidOptionError

_PART_BYTES = 1_048_576
BYTE_ORDER_MARK: Final = "\ufeff"


def is_wide(data: bytes) -> bool:
    """Return whether bytes begin like UTF-16 or UTF-32."""
    return b"\0" in data[:4] or not json.detect_encoding(data).startswith("utf-8")


def decode_text(data: bytes, what: str, *, otherwise: str = "utf-8") -> str:
    """Return the text in some bytes, without a byte order mark.

    Args:
        data: the whole file or body.
        what: its name, for errors.
        otherwise: the encoding of bytes that are not Unicode, if something declares one.

    Raises:
        InvalidOptionError: they are in another encoding, or no text.
    """
    encoding = json.detect_encoding(data).removesuffix("-sig")  # by the mark, else by the zeros in the first character
    try:
        return data.decode(encoding).lstrip(BYTE_ORDER_MARK)
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding, "replace").count("\n") + 1
    if encoding not in ("utf-16", "utf-32"):
        with suppress(UnicodeDecodeError):
            return data.decode(otherwise)
    raise InvalidOptionError(what, f"line {line} is not {encoding[:6].upper()} text; save it as UTF-8")


def read_at_most(stream: BinaryIO, what: str, most_bytes: int) -> bytes:
    """Return all of a stream, which may have no known size. UTF-16 may take twice the bytes.

    Raises:
        InvalidOptionError: there is more.
    """
    parts = [stream.read(_PART_BYTES)]
    allowed = most_bytes * (2 if is_wide(parts[0]) else 1)
    while len(parts[-1]) == _PART_BYTES:
        parts.append(stream.read(_PART_BYTES))
        if sum(map(len, parts)) > allowed:
            raise InvalidOptionError(what, f"it is over the limit of {most_bytes >> 20} MiB; split it or pass less")
    return b"".join(parts)


def read_text_file(path: str | os.PathLike[str], what: str, most_bytes: int = limits.VALUE_BYTES) -> str:
    """Return the text of a file, with the line ends of any system as line feeds. `what` is the option that names it.

    Raises:
        InvalidOptionError: it cannot be read, or is no text.
    """
    try:
        with Path(path).open("rb") as file:
            text = decode_text(read_at_most(file, what, most_bytes), what)
    except InvalidOptionError as error:
        raise InvalidOptionError(what, f"cannot read {path}: {error.problem}") from None
    except (OSError, ValueError) as error:
        raise InvalidOptionError(what, f"cannot read {path}: {getattr(error, 'strerror', None) or error}") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def as_utf8(body: bytes) -> bytes:
    """Return a JSON body as UTF-8 without a byte order mark. One that is no text is left for its parser to reject."""
    if json.detect_encoding(body) != "utf-8":
        with suppress(InvalidOptionError):
            return decode_text(body, "body").encode()
    return body
