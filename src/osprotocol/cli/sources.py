"""Reads values that the command line passes indirectly: ``@FILE`` for a file, and ``-`` for standard input.

A *word* is one command-line argument. Reads are limited in size.
"""

import io
import sys
from pathlib import Path

from osprotocol._foundation.encodings import BYTE_ORDER_MARK, decode_text, read_text, read_text_file
from osprotocol._foundation.limits import VALUE_BYTES
from osprotocol._values.parsing import parse
from osprotocol.cli.exits import CommandError
from osprotocol.errors import InvalidOptionError

_MAX_LINE_BYTES = 65_536
"""The size limit for reading a single line of standard input."""


def read_source(word: str) -> str | None:
    """Return the text that ``@FILE`` or ``-`` refers to, without its final newline; None for any other word.

    Raises:
        InvalidValueError: a ``.json`` file is not JSON. The error has the line and column.
    """
    if word == "-":
        text = read_stdin()
        return text[:-2] if text.endswith("\r\n") else text.removesuffix("\n")
    if not word.startswith("@"):
        return None
    text = read_file(word[1:], "@FILE")
    if is_json_file(word):
        # Parse only to validate, so that a syntax error is reported with the file's name.
        parse(text, word[1:])
    return text.removesuffix("\n")


def read_file(path: str | Path, option: str, code: str = "usage", max_bytes: int = VALUE_BYTES) -> str:
    """Return the text of a file, or raise `CommandError` if it is unreadable or too large.

    Args:
        path: the file.
        option: the option or variable that named the file, for the error message.
        code: the error's code in ``--json`` output.
        max_bytes: the size limit.
    """
    try:
        return read_text_file(path, option, max_bytes)
    except InvalidOptionError as error:
        raise CommandError(str(error), code) from None


def text_of(word: str) -> str:
    """Return the text that ``@FILE`` or ``-`` refers to, and any other word unchanged."""
    source = read_source(word)
    return word if source is None else source


def is_json_file(name: str) -> bool:
    """Return whether the name of a file says that it is JSON."""
    return name.lower().endswith(".json")


def read_stdin(*, one_line: bool = False, max_bytes: int = VALUE_BYTES) -> str:
    """Return the text of standard input, or with `one_line` only its first line."""
    stream = sys.stdin
    if stream is None:
        raise CommandError("standard input is closed")
    if not isinstance(stream, io.TextIOWrapper):  # a program that calls `osp` has replaced it
        return (stream.readline(_MAX_LINE_BYTES) if one_line else stream.read()).lstrip(BYTE_ORDER_MARK)
    if one_line:
        return decode_text(stream.buffer.readline(_MAX_LINE_BYTES), "standard input")
    return read_text(stream.buffer, "standard input", max_bytes)


def read_stdin_line() -> str:
    """Return the first line of standard input, without its end."""
    return read_stdin(one_line=True).removesuffix("\n").removesuffix("\r")
