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
from typing import Final

lazy from dotenv import dotenv_values
lazy from dotenv.parser import Binding, parse_stream

from osprotocol._foundation.encodings import read_text_file
from osprotocol._foundation.urls import address_in_environment, is_postgres, is_server, path_of
from osprotocol.errors import InvalidOptionError

OPTION: Final = "--env-file"
_NAME: Final = re.compile(r"[\w.:-]+")


def read_env_files(paths: Sequence[str]) -> dict[str, str]:
    """Return the variables that the files set and the environment lacks. A later file overrides an earlier one.

    Raises:
        InvalidOptionError: a file cannot be read, or has an invalid line. The error never quotes the line, which may
            contain a secret.
    """
    statements: list[Binding] = []
    for path in paths:
        for statement in _parse(path):
            if problem := _problem_of(statement):  # `dotenv_values` would skip a bad line
                raise InvalidOptionError(OPTION, f"line {_line_of(statement)} of {path} {problem}")
            statements.append(statement)
    # Leaving these lines out also lets the environment win inside ``${NAME}``.
    return _values_of(statement for statement in statements if (statement.key or "") not in os.environ)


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


def _is_address_of(database: Path, address: str, folder: Path) -> bool:
    """Return whether `address`, taken relative to `folder`, names the SQLite file `database`."""
    if is_postgres(address) or is_server(address):
        return False
    try:
        return folder / path_of(address) == database
    except InvalidOptionError:
        return False


def _parse(path: str) -> Iterable[Binding]:
    return parse_stream(io.StringIO(read_text_file(path, OPTION)))


def _problem_of(statement: Binding) -> str | None:
    """Return what is wrong with a statement, worded to follow "line 3 of FILE"; None if the statement is valid."""
    name, value = statement.key, statement.value
    # python-dotenv takes almost any word for a name, such as `$env:NAME` or a URL on a line of its own.
    is_name = name is None or (name.isidentifier() if value is None else _NAME.fullmatch(name))
    if statement.error or not is_name:
        return "is not NAME=VALUE, or has unbalanced quotes"
    try:
        os.fsencode(f"{name}={value}")
    except UnicodeEncodeError:
        return "has a character that this locale lacks; set PYTHONUTF8=1"
    return None


def _line_of(statement: Binding) -> int:
    """Return the line on which a statement begins. python-dotenv's own number is that of any blank lines before it."""
    text = statement.original.string
    return statement.original.line + text.removesuffix(text.lstrip()).count("\n")


def _values_of(statements: Iterable[Binding]) -> dict[str, str]:
    assignments = "\n".join(statement.original.string for statement in statements if statement.value is not None)
    return {name: value or "" for name, value in dotenv_values(stream=io.StringIO(assignments)).items()}
