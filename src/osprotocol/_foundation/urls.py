"""Interprets the address that a user passes to `connect` or sets in ``OSP_URL``.

An *address* is the URL of a server (`is_server`), the URL of a PostgreSQL database (`is_postgres`), or else the path of
a SQLite file (`path_of`). Almost any text is a valid path, so `path_of` rejects likely mistakes instead of creating an
empty database with a strange name. No error here quotes a URL, because any part of a malformed one may be a password.
"""

import logging
import os
import re
from functools import cache
from typing import Any, Final
lazy from urllib.parse import unquote

from osprotocol._foundation.platform import system
from osprotocol.errors import InvalidOptionError

PASSWORD_SETTING: Final = re.compile(r"(?:passw\w{0,9}|pwd)\s*=", re.IGNORECASE)
"""Matches a password in a query or connection string, such as ``password=`` or ``pwd=``."""
_POSTGRES: Final = re.compile(r"postgres(?:ql)?(?:\+\w+)?:", re.IGNORECASE)
_SQLITE_WITH_DRIVER: Final = re.compile(r"sqlite\+(?:pysqlite|aiosqlite)://", re.IGNORECASE)
_SCHEME: Final = re.compile(r"([A-Za-z][A-Za-z0-9+]{0,30})://")
_PLAIN_PATH: Final = re.compile(r"/[^/]|///|\.\.?[/\\]|[A-Za-z]:[/\\]")
"""Matches a beginning that only a path has: one or three slashes, a dot or two and a slash, or a drive letter."""
_KEYWORDS: Final = re.compile(r"(?:^|[\s;])dbname\s*=|^(?:host|user|server)\s*=.*[\s;]\w+\s*=", re.IGNORECASE)
"""Matches a connection string of keywords, such as ``host=db dbname=app``."""
_VARIABLE: Final = re.compile(r"\$[{(]|(?<![^/\\\"'])\$[A-Za-z_]|\$[A-Z_]{2}|%[A-Z_]\w{2,}%|\{\{")
"""Matches an unexpanded variable of a shell or template: ``${X}``, ``$(X)``, ``$NAME``, ``%NAME%`` or ``{{``."""
_VALID_FORMS_ADVICE: Final = "use a path, postgresql://USER@HOST/DATABASE or http://HOST:PORT"


def is_url(value: object) -> bool:
    """Return whether a value has a type that `text_of` accepts. ``render_as_string`` marks SQLAlchemy's URL."""
    return isinstance(value, str | os.PathLike) or hasattr(value, "render_as_string") or _is_pydantic_url(value)


def _is_pydantic_url(value: object) -> bool:
    return hasattr(value, "unicode_string")  # its URL types have no public base class in common


def text_of(url: Any) -> str:
    """Convert a string, a path, or a URL object of Pydantic or SQLAlchemy to an address.

    Raises:
        InvalidOptionError: the value has another type.
    """
    if not is_url(url):
        kinds = "a string, a path, or a URL of SQLAlchemy or Pydantic"
        raise InvalidOptionError("url", f"must be {kinds}, not {type(url).__name__}")
    if isinstance(url, str | os.PathLike):
        return without_line_end(os.fsdecode(url))
    if _is_pydantic_url(url):
        # Pydantic has escaped the path, but what follows the prefix ``sqlite:`` is taken literally.
        return unquote(text) if (text := str(url)).startswith("sqlite:") else text
    # SQLAlchemy's `str()` hides the password. Naming the driver makes `path_of` apply SQLAlchemy's rules for paths.
    return re.sub("^sqlite:", "sqlite+pysqlite:", url.render_as_string(hide_password=False))


def without_line_end(address: str) -> str:
    """Strip a trailing line break, such as the carriage return that a shell keeps from a Windows text file.

    If a SQLite file exists with the line break in its name, it holds runs, so the address is returned unchanged with a
    warning.
    """
    trimmed = address.rstrip("\r\n")
    if trimmed == address or is_server(address) or is_postgres(address):
        return trimmed
    if not _exists(path := path_of(address)):
        return trimmed
    _warn_of_line_end(path)
    return address


@cache
def _warn_of_line_end(path: str) -> None:
    logging.getLogger("osprotocol").warning(
        "the name of the database %r ends in a line break, so programs that omit it use another file; "
        "stop all of them, and copy it to an unused name with 'osp backup'; the copy opens as a restored backup",
        path,
    )


def address_in_environment() -> str | None:
    """Return the address in ``OSP_URL``; None if that is unset or empty."""
    return without_line_end(os.environ.get("OSP_URL", "")) or None


def is_server(address: str) -> bool:
    """Return whether an address is a server's."""
    return address.partition(":")[0].lower() in ("http", "https")


def is_postgres(address: str) -> bool:
    """Return whether an address is a PostgreSQL database's, with or without the name of a driver."""
    return _POSTGRES.match(address) is not None or address.lower() in ("postgresql", "postgres")


def may_have_password(text: str) -> bool:
    """Return whether a text looks like a URL or connection string with a password, however misspelled."""
    scheme = _SCHEME.match(text)
    # A login is "user:password@", so look for an "@" after the first colon that follows the scheme.
    has_login = "@" in text[scheme.end() if scheme else 0 :].partition(":")[2] and not _PLAIN_PATH.match(text)
    return has_login or PASSWORD_SETTING.search(text) is not None


def path_of(address: str) -> str:
    """Return the path of the SQLite file in an address that is neither a server's nor PostgreSQL's.

    ``sqlite:`` is only a prefix, but with a driver, SQLAlchemy's rules apply:

        runs.db, sqlite:runs.db        runs.db
        sqlite:///runs.db              /runs.db
        sqlite+pysqlite:///runs.db     runs.db
        mysql://host/db, host:8080     rejected

    Raises:
        InvalidOptionError: the address does not seem to be meant as a file, so no file must be created for it.
    """
    if address.lower().startswith("restate:") and ("://" in address or not os.path.isfile(address)):
        raise InvalidOptionError("url", "restate: is not supported; see docs/old-data.md#leave-restate")
    if driver := _SQLITE_WITH_DRIVER.match(address):
        return _reject_unexpanded_variables(_sqlalchemy_path(address[driver.end() :]))
    if "://" in address and not address.startswith("sqlite:"):
        scheme = _SCHEME.match(address)
        problem = f"'{scheme[1]}://' is not supported" if scheme else "does not begin with a valid scheme"
        raise InvalidOptionError("url", f"{problem}; {_VALID_FORMS_ADVICE}")
    # On Windows, this removes the slashes before a drive letter. Elsewhere it changes nothing.
    path = system.path_in_url(address.removeprefix("sqlite:"))
    # An existing file is accepted however odd its name is. The checks below only prevent creating one.
    if _exists(path):
        return path
    if may_have_password(path) or _KEYWORDS.search(path):
        raise InvalidOptionError("url", f"looks like a connection string, but is not a URL; {_VALID_FORMS_ADVICE}")
    # A host and port without a scheme, such as "localhost:8080".
    if re.fullmatch(r"[\w.-]*[\w-]:\d+", address):
        raise InvalidOptionError("url", f"{address!r} is not a file; for a server, use http://{address}")
    return _reject_unexpanded_variables(path)


def _exists(path: str) -> bool:
    """Return whether a path exists. `os.path.exists` would swallow a `TimeoutError` raised by an alarm's handler."""
    return "\0" not in path and os.access(path, os.F_OK)


def _reject_unexpanded_variables(path: str) -> str:
    """Return the path unchanged, or raise if a part that does not exist yet looks like an unexpanded variable."""
    parent, name = path.rstrip("/"), path
    # Walk up from the file until a folder exists, and check each name on the way.
    while name and not _exists(parent):
        parent, name = os.path.split(parent)
        if _VARIABLE.search(name):
            raise InvalidOptionError(
                "url", f"{name!r:.60} looks like a variable that was not expanded; {_VALID_FORMS_ADVICE}"
            )
    return path


def _sqlalchemy_path(rest: str) -> str:
    """Return the file named by `rest`, the part of a SQLAlchemy URL after ``://``."""
    # `rest` begins with the slash that ends the empty host, which is not part of the path.
    path = unquote(rest[1:])
    if not rest.startswith("/") or path in ("", ":memory:") or "?" in rest or "\x00" in path or may_have_password(path):
        advice = "use sqlite+pysqlite:///relative.db or sqlite+pysqlite:////absolute.db"
        raise InvalidOptionError("url", f"must name a file, without a host or options; {advice}")
    return path
