"""Decodes the files and request bodies that users supply.

The text may be UTF-8, UTF-16 or UTF-32, with or without a byte order mark. `json.detect_encoding` tells these apart for
any text, not only JSON: by the mark, or else by the zero bytes in the first characters. In each function, `what` is the
name of the option or input, for error messages.
"""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

from osprotocol._foundation import limits
from osprotocol.errors import InvalidOptionError

_CHUNK_BYTES = 1_048_576
BYTE_ORDER_MARK: Final = "\ufeff"


def is_wide(data: bytes) -> bool:
    """Return whether bytes begin like UTF-16 or UTF-32."""
    return b"\0" in data[:4] or not json.detect_encoding(data).startswith("utf-8")


def decode_text(data: bytes, what: str, *, otherwise: str = "utf-8") -> str:
    """Decode bytes, and remove any byte order mark.

    Args:
        data: the whole file or body.
        what: the name of the input, for errors.
        otherwise: the encoding to try if the detected one fails, for an input that declares its own.

    Raises:
        InvalidOptionError: the bytes are in another encoding, or are not text.
    """
    encoding = json.detect_encoding(data).removesuffix("-sig")
    try:
        return data.decode(encoding).lstrip(BYTE_ORDER_MARK)
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding, "replace").count("\n") + 1
    # These two names are returned only for a byte order mark, which leaves no doubt about the encoding.
    if encoding not in ("utf-16", "utf-32"):
        with suppress(UnicodeDecodeError):
            return data.decode(otherwise)
    raise InvalidOptionError(what, f"line {line} is not {encoding[:6].upper()} text; save it as UTF-8")


def read_at_most(stream: BinaryIO, what: str, max_bytes: int) -> bytes:
    """Read a whole stream of unknown size, up to a limit. The limit is doubled for UTF-16 and UTF-32.

    Raises:
        InvalidOptionError: the stream is over the limit.
    """
    chunks = [stream.read(_CHUNK_BYTES)]
    allowed_bytes = max_bytes * (2 if is_wide(chunks[0]) else 1)
    while len(chunks[-1]) == _CHUNK_BYTES:
        chunks.append(stream.read(_CHUNK_BYTES))
        if sum(map(len, chunks)) > allowed_bytes:
            raise InvalidOptionError(what, f"it is over the limit of {max_bytes >> 20} MiB; split it or pass less")
    return b"".join(chunks)


def read_text_file(path: str | os.PathLike[str], what: str, max_bytes: int = limits.VALUE_BYTES) -> str:
    """Return the text of a file, with all line endings converted to line feeds.

    Raises:
        InvalidOptionError: the file cannot be read, is too large, or is not text.
    """
    try:
        with Path(path).open("rb") as file:
            text = decode_text(read_at_most(file, what, max_bytes), what)
    except InvalidOptionError as error:
        raise InvalidOptionError(what, f"cannot read {path}: {error.problem}") from None
    except (OSError, ValueError) as error:
        raise InvalidOptionError(what, f"cannot read {path}: {getattr(error, 'strerror', None) or error}") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def as_utf8(body: bytes) -> bytes:
    """Return a JSON body as UTF-8 without a byte order mark. Invalid text is left for the JSON parser to reject."""
    if json.detect_encoding(body) != "utf-8":
        with suppress(InvalidOptionError):
            return decode_text(body, "body").encode()
    return body
