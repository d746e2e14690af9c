"""Where a database is: a ``postgresql:`` URL as libpq or SQLAlchemy spell it, with two settings of ours.

libpq gets a URL that is written anew, since its own errors quote what it cannot read. Ours never do.
"""

from __future__ import annotations

import re
from functools import cache
from typing import Final, NamedTuple
from urllib.parse import quote, unquote, urlencode

from psycopg.pq import Conninfo

from osprotocol._foundation.urls import PASSWORD_SETTING, is_postgres
from osprotocol.errors import InvalidOptionError

ESCAPES: Final = "in a password, write @ as %40, / as %2F, ? as %3F, & as %26 and % as %25"
_SCHEMA: Final = re.compile(r"[a-z_][a-z0-9_]{0,49}")
_START: Final = re.compile(r"(\w+?)(?:\+\w+)?://")
_HOST: Final = r"(?:\[[\w:.%]+\]|[\w.%-]*)(?::[0-9]{0,5})?"
_PLACE: Final = re.compile(rf"(?P<hosts>{_HOST}(?:,{_HOST})*)(?:/(?P<database>[^?]*))?(?:\?(?P<query>.*))?", re.DOTALL)
_SECRET_KEY: Final = re.compile("pass|pwd|secret|key|listen", re.IGNORECASE)
_LIBPQ_NAMES: Final = {"ssl": "sslmode", "timeout": "connect_timeout", "database": "dbname"}
"""By the name that asyncpg and pg8000 use."""
_SSL_MODES: Final = {"true": "require", "false": "disable"}
_OF_OTHER_DRIVERS: Final = frozenset(
    (
        *("prepared_statement_cache_size", "statement_cache_size", "max_cached_statement_lifetime"),
        *("max_cacheable_statement_size", "command_timeout", "async_fallback", "prepare_threshold", "plugin"),
        *("pgbouncer", "supa"),
    )
)
"""These tune the application's driver, and say nothing about the database."""


class Address(NamedTuple):
    """A database and the schema in it.

    Attributes:
        url: for libpq.
        schema: where our tables are.
        listen: another URL of the same database, for the connection that is told of others' commits; "off" for none.
        shown: without the password, for people.
        is_ambiguous: what was read as host and database may be a part of the password, so nobody must see it.
    """

    url: str
    schema: str
    listen: str
    shown: str
    is_ambiguous: bool = False

    def __repr__(self) -> str:
        return f"<{self.shown}>"


def read_address(url: str) -> Address:
    """Take a URL apart: ``postgresql://USER@HOST/DATABASE?schema=osp``.

    ``schema`` is ``osp`` when it is not given. ``listen`` is for a pooler like PgBouncer, through which nobody is told
    anything: the URL of the database itself, or ``off``. Everything else is libpq's.

    Raises:
        InvalidOptionError: the schema's name would have to be quoted, or the URL is none.
    """
    start = _START.match(url)
    if start is None:
        raise _invalid("must begin with postgresql://")
    login, place = _split(url[start.end() :])
    hosts, database = place["hosts"], place["database"]
    if any(int(port) > 65_535 for port in re.findall(r":([0-9]+)(?:,|$)", hosts)):
        raise _invalid("has a port over 65535")
    settings = _settings(place["query"] or "")
    schema, listen = settings.pop("schema", "osp"), settings.pop("listen", "")
    user, colon, password = (login or "").partition(":")
    in_plain_sight = (user, database or "", schema, *(text for key, text in settings.items() if not _is_free(key)))
    if any(PASSWORD_SETTING.search(text) for text in in_plain_sight):
        raise _invalid("has password= inside another part; put '?' before the first parameter and '&' before others")
    if not _SCHEMA.fullmatch(schema):
        raise InvalidOptionError("url", f"the schema name {schema[:80]!r} is not valid; use a-z, 0-9 and _")

    is_ambiguous = "@" in (database or "")
    if is_postgres(listen):
        other = read_address(listen)
        listen, is_ambiguous = other.url, is_ambiguous or other.is_ambiguous
    scheme, path = f"{start[1].lower()}://", "" if database is None else f"/{database}"
    shown = scheme + ("..." if is_ambiguous else f"{'' if login is None else f'{user}@'}{hosts}{path}")
    _decoded(hosts)
    whole = scheme + ("" if login is None else f"{_escaped(user)}{colon}{_escaped(password)}@") + hosts
    whole += "" if database is None else f"/{_escaped(database)}"
    whole += f"?{urlencode(settings, quote_via=quote)}" if settings else ""
    return Address(whole, schema, listen, shown if schema == "osp" else f"{shown}?schema={schema}", is_ambiguous)


def _invalid(problem: str) -> InvalidOptionError:
    return InvalidOptionError("url", f"{problem}; the form is postgresql://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE")


def _split(rest: str) -> tuple[str | None, re.Match[str]]:
    """Return user and password, if there are any, and what follows them. A password need not be escaped."""
    known = (one.start() for one in re.finditer(r"[?&](\w+)=", rest) if one[1] in _known_keys())
    before_query = rest[: next(known, len(rest))]
    login, at, tail = before_query.rpartition("@")
    # For libpq, the first "@" ends the password, and a later one is a part of the name of the database.
    if named := re.fullmatch(r"(?:([^@/?]*)@)?([^@/?]*/[^/?]*@[^/?]*)", before_query):
        place = _PLACE.fullmatch(rest[named.start(2) :])
        if place is not None:
            return named[1], place
    if re.search(r"\?.*=", login, re.DOTALL) or re.search(r"[/?]", login.partition(":")[0]):
        raise InvalidOptionError("url", f"has an '@' after a '/' or after an unknown parameter; {ESCAPES}")
    place = _PLACE.fullmatch(rest[len(before_query) - len(tail) :])
    if place is None:
        raise _invalid("has no valid host and port")
    return login if at else None, place


@cache
def _known_keys() -> frozenset[str]:
    of_libpq = {option.keyword.decode() for option in Conninfo.parse(b"")}
    return _OF_OTHER_DRIVERS | of_libpq | {*_LIBPQ_NAMES, "schema", "listen", "requiressl", "unix_sock", "direct_tls"}


def _is_free(key: str) -> bool:
    """Return whether any text can be the value of a setting."""
    return key in ("password", "sslpassword", "options")


def _settings(query: str) -> dict[str, str]:
    """Return the parameters of a URL under libpq's names."""
    settings: dict[str, str] = {}
    hosts: list[str] = []
    follows_secret = False
    for pair in query.split("&") if query else ():
        key, sign, value = (_decoded(part.replace("+", " ")) for part in pair.partition("="))
        # libpq names a parameter that it does not know, but this one may be the rest of a password with an "&".
        if not sign or (key not in _known_keys() and (follows_secret or not key.isidentifier())):
            raise InvalidOptionError("url", f"has a parameter that is not a known name=value; {ESCAPES}")
        follows_secret = follows_secret or _SECRET_KEY.search(key) is not None
        if key == "host":
            hosts.append(value)
        elif key == "unix_sock":
            settings["host"], _, settings["port"] = value.partition("/.s.PGSQL.")
        elif key == "direct_tls":
            settings |= {"sslnegotiation": "direct"} if value.lower() in ("true", "1") else {}
        elif key not in _OF_OTHER_DRIVERS:
            settings[_LIBPQ_NAMES.get(key, key)] = _SSL_MODES.get(value.lower(), value) if key == "ssl" else value
    return settings | _hosts_and_ports(hosts)


def _hosts_and_ports(hosts: list[str]) -> dict[str, str]:
    """Convert SQLAlchemy's ``host=a:5432&host=b:5433`` to libpq's ``host=a,b&port=5432,5433``."""
    pairs = [found.groups() if (found := re.fullmatch(r"([\w.-]+|/.*):([0-9]+)", one)) else (one, "") for one in hosts]
    settings = {"host": ",".join(host for host, _ in pairs)} if pairs else {}
    return settings | ({"port": ",".join(port for _, port in pairs)} if any(port for _, port in pairs) else {})


def _decoded(part: str) -> str:
    """Resolve the escapes of a part. A ``%`` that begins none stands for itself, as in SQLAlchemy."""
    text = unquote(part, errors="surrogateescape")
    if re.search("[\x00\ud800-\udfff]", text):
        raise InvalidOptionError("url", f"has a NUL character, or bytes that are not UTF-8; {ESCAPES}")
    return text


def _escaped(part: str) -> str:
    return quote(_decoded(part), safe="")
