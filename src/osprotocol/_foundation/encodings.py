"""Reads the files and request bodies that users supply, as UTF-8 with or without a byte order mark.

In each function, `what` is the name of the option or input, for error messages.
"""

import os
from pathlib import Path
from typing import BinaryIO, Final

from osprotocol._foundation import limits
from osprotocol.errors import InvalidOptionError

BYTE_ORDER_MARK: Final = "\ufeff"


def decode_text(data: bytes, what: str) -> str:
    """Decode bytes, and remove any byte order mark.

    Raises:
        InvalidOptionError: the bytes are in another encoding, or are not text.
    """
    try:
        # UTF-16 without a byte order mark would pass as UTF-8 with NULs, so those are made invalid.
        return data.replace(b"\0", b"\xff").decode().lstrip(BYTE_ORDER_MARK)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        advice = "save it as UTF-8 (in PowerShell, with Set-Content -Encoding utf8)"
        raise InvalidOptionError(what, f"line {line} is not UTF-8 text; {advice}") from None


def read_text(stream: BinaryIO, what: str, max_bytes: int) -> str:
    """Return the text of a whole stream.

    Raises:
        InvalidOptionError: the stream is over the limit, or is not text.
    """
    data = stream.read(max_bytes + 1)
    if len(data) > max_bytes:
        raise InvalidOptionError(what, f"it is over the limit of {max_bytes >> 20} MiB; split it or pass less")
    return decode_text(data, what)


def read_text_file(path: str | os.PathLike[str], what: str, max_bytes: int = limits.VALUE_BYTES) -> str:
    """Return the text of a file, with all line endings converted to line feeds.

    Raises:
        InvalidOptionError: the file cannot be read, is too large, or is not text.
    """
    try:
        with Path(path).open("rb") as file:
            text = read_text(file, what, max_bytes)
    except InvalidOptionError as error:
        raise InvalidOptionError(what, f"cannot read {path}: {error.problem}") from None
    except (OSError, ValueError) as error:
        raise InvalidOptionError(what, f"cannot read {path}: {getattr(error, 'strerror', None) or error}") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")
