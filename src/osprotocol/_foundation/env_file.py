"""Reads environment files with python-dotenv.

`read_env_files` reads the files named by ``osp --env-file``. A ``.env`` file is never loaded by default, which may
surprise a user who has set ``OSP_URL`` there, so `unread_url_advice` inspects that file only to give a hint.

A *statement* is python-dotenv's `Binding`: an assignment, a name without a value, a comment, or text that could not be
parsed.
"""

import io
import logging
import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from osprotocol._foundation import limits
from osprotocol._foundation.encodings import BYTE_ORDER_MARK, decode_text, is_wide, read_at_most
from osprotocol._foundation.urls import address_in_environment, is_postgres, is_server, path_of
from osprotocol.errors import InvalidOptionError

if TYPE_CHECKING:
    from dotenv.parser import Binding

OPTION: Final = "--env-file"
_NAME: Final = re.compile(r"[\w.:-]+")
"""The names that may be assigned. A name without a value must be a Python identifier; see `_problem_of`."""
_NOT_UTF8: Final = re.compile("[\0\udc80-\udcff]")
"""Matches the traces of other encodings: NULs from UTF-16 that was appended to a UTF-8 file, and the surrogates to
which ``surrogateescape`` decodes the bytes of a legacy encoding."""


def read_env_files(paths: Sequence[str]) -> dict[str, str]:
    """Return the variables that the files set and the environment lacks. A later file overrides an earlier one.

    Raises:
        InvalidOptionError: a file cannot be read, or has an invalid line. The error never quotes the line, which may
            contain a secret.
    """
    statements: list[Binding] = []
    for path in paths:
        for statement in _parse(path):
            if problem := _problem_of(statement):
                raise InvalidOptionError(OPTION, f"line {_line_of(statement)} of {path} {problem}")
            statements.append(statement)
    values = {_encodable(name): _encodable(value) for name, value in _values_of(statements).items()}
    return {name: value for name, value in values.items() if name not in os.environ}


def unread_url_advice(folder: Path, database: Path) -> str | None:
    """Return a hint if the ``.env`` in a folder sets ``OSP_URL`` to something other than the default `database`.

    Returns None otherwise. The user has not asked for that file to be read, so a problem in it is never an error.
    """
    if address_in_environment() is not None:
        return None
    path = folder / ".env"
    if not os.path.isfile(path):  # it may be a virtual environment, or a pipe that blocks its reader
        return None
    try:
        address = _values_of(_parse(str(path))).get("OSP_URL")
    except InvalidOptionError:
        return None
    if not address or _is_address_of(database, address, folder):
        return None
    # The variable can only be empty here, since `address_in_environment` has returned None.
    if "OSP_URL" in os.environ:
        return f".env sets OSP_URL, but the empty OSP_URL of the environment wins; unset it, and use osp {OPTION} .env"
    return f".env sets OSP_URL, but is not read by default; use osp {OPTION} .env, or load it in your program"


def warn_of_unread_url(folder: Path, database: Path) -> None:
    """Warn if the default `database` is about to be created, although the ``.env`` in a folder names another one."""
    if not database.exists() and (advice := unread_url_advice(folder, database)):
        logging.getLogger("osprotocol").warning("creating the SQLite file %s: %s", database, advice)


def _encodable(text: str) -> str:
    """Return text that `os.environ` accepts. If the locale lacks a character, use UTF-8 bytes, as a shell would."""
    try:
        os.fsencode(text)
    except UnicodeEncodeError:
        return os.fsdecode(text.encode(errors="surrogateescape"))
    return text


def _is_address_of(database: Path, address: str, folder: Path) -> bool:
    """Return whether `address`, taken relative to `folder`, names the SQLite file `database`."""
    if is_postgres(address) or is_server(address):
        return False
    try:
        return folder / path_of(address) == database
    except InvalidOptionError:
        return False


def _parse(path: str) -> list[Binding]:
    """Return the statements of a file, including invalid ones. Raise `InvalidOptionError` if it is unreadable."""
    from dotenv.parser import parse_stream  # `dotenv_values` would skip a line that it cannot parse

    try:
        with Path(path).open("rb") as file:
            data = read_at_most(file, OPTION, limits.VALUE_BYTES)
        # `is_wide` detects UTF-16 and UTF-32. Anything else is read as UTF-8 with invalid bytes kept, because a legacy
        # encoding is harmless in a comment. `_problem_of` rejects such bytes elsewhere.
        text = decode_text(data, OPTION) if is_wide(data) else data.decode(errors="surrogateescape")
    except InvalidOptionError as error:
        raise InvalidOptionError(OPTION, f"cannot read {path}: {error.problem}") from None
    except (OSError, ValueError) as error:
        raise InvalidOptionError(OPTION, f"cannot read {path}: {getattr(error, 'strerror', None) or error}") from None
    return list(parse_stream(io.StringIO(text.lstrip(BYTE_ORDER_MARK), newline=None)))


def _problem_of(statement: Binding) -> str | None:
    """Return what is wrong with a statement, worded to follow "line 3 of FILE"; None if the statement is valid."""
    name, value = statement.key, statement.value
    if _NOT_UTF8.search(f"{name}={value}"):
        return "is not UTF-8 text; save the file as UTF-8"
    if statement.error:
        return "is not NAME=VALUE, or has unbalanced quotes"
    if name is None:  # a comment or an empty line
        return None
    # python-dotenv takes almost any word for a name, such as `$env:NAME` or a URL on a line of its own.
    is_name = name.isidentifier() if value is None else _NAME.fullmatch(name)
    return None if is_name else "is not NAME=VALUE"


def _line_of(statement: Binding) -> int:
    """Return the line on which a statement begins. python-dotenv's own number is that of any blank lines before it."""
    text = statement.original.string
    return statement.original.line + text.removesuffix(text.lstrip()).count("\n")


def _values_of(statements: Iterable[Binding]) -> dict[str, str]:
    """Return the values by name, expanding each ``${NAME}`` from the environment, or else from an earlier line."""
    from dotenv.main import resolve_variables  # with `dotenv_values`, the file would override the environment here

    assigned = [
        (statement.key, statement.value)
        for statement in statements
        if statement.key is not None and statement.value is not None
    ]
    return {name: value or "" for name, value in resolve_variables(assigned, override=False).items()}
