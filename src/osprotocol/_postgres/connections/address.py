"""Parses a ``postgresql://`` URL into a connection string for libpq, a schema, and a form that is safe to display.

Users often pass the URL that their application already has, so the spellings of SQLAlchemy, asyncpg and pg8000 are
accepted too, as are passwords that are not escaped. The parameters ``schema`` and ``listen`` are osprotocol's own. Much
of this module keeps passwords out of error messages: libpq quotes whatever it cannot parse, so it gets a URL that is
rebuilt from the validated parts, and our own errors never quote the URL.
"""

from __future__ import annotations

import re
from functools import cache
from typing import Final, NamedTuple
from urllib.parse import quote, unquote, urlencode

from psycopg.pq import Conninfo

from osprotocol._foundation.urls import PASSWORD_SETTING, is_postgres
from osprotocol.errors import InvalidOptionError

ESCAPING_ADVICE: Final = "in a password, write @ as %40, / as %2F, ? as %3F, & as %26 and % as %25"
"""The advice in errors about a URL whose password may contain special characters."""
_SCHEMA: Final = re.compile(r"[a-z_][a-z0-9_]{0,49}")
_SCHEME: Final = re.compile(r"(\w+?)(?:\+\w+)?://")
"""Matches the scheme, with SQLAlchemy's optional driver name as in ``postgresql+asyncpg://``."""
_HOST: Final = r"(?:\[[\w:.%]+\]|[\w.%-]*)(?::[0-9]{0,5})?"
_LOCATION: Final = re.compile(
    rf"(?P<hosts>{_HOST}(?:,{_HOST})*)(?:/(?P<database>[^?]*))?(?:\?(?P<query>.*))?", re.DOTALL
)
"""Matches what follows the credentials: one or more hosts with optional ports, the database, and the query string."""
_SECRET_KEY: Final = re.compile("pass|pwd|secret|key|listen", re.IGNORECASE)
"""Matches the names of parameters whose values may contain a password."""
_LIBPQ_NAMES: Final = {"ssl": "sslmode", "timeout": "connect_timeout", "database": "dbname"}
"""libpq's name for each parameter that asyncpg or pg8000 names differently."""
_SSL_MODES: Final = {"true": "require", "false": "disable"}
_IGNORED_PARAMETERS: Final = frozenset(
    (
        *("prepared_statement_cache_size", "statement_cache_size", "max_cached_statement_lifetime"),
        *("max_cacheable_statement_size", "command_timeout", "async_fallback", "prepare_threshold", "plugin"),
        *("pgbouncer", "supa"),
    )
)
"""Parameters that are ignored, because they tune the application's driver and say nothing about the database."""


class Address(NamedTuple):
    """A PostgreSQL database and the schema in it. Its `repr` omits the password.

    Attributes:
        url: the URL for libpq, including the password.
        schema: the schema of osprotocol's tables.
        listen: another URL of the same database, for the connection that receives notifications. It is empty to use
            `url`, and "off" to poll instead.
        display_url: the URL without the password, for messages.
        is_ambiguous: whether what was parsed as host and database may really be part of the password, as in
            ``user:12/ab@host``. Messages must then not show them.
    """

    url: str
    schema: str
    listen: str
    display_url: str
    is_ambiguous: bool = False

    def __repr__(self) -> str:
        return f"<{self.display_url}>"


def parse_address(url: str) -> Address:
    """Parse a URL of the form ``postgresql://USER:PASSWORD@HOST:PORT/DATABASE?schema=osp``.

    ``schema`` defaults to ``osp``. ``listen`` is for use with a pooler such as PgBouncer, which does not deliver
    notifications: it is the direct URL of the database, or ``off``. All other parameters are passed on to libpq.

    Raises:
        InvalidOptionError: the URL is malformed, or the schema's name would have to be quoted.
    """
    scheme_match = _SCHEME.match(url)
    if scheme_match is None:
        raise _invalid_url_error("must begin with postgresql://")
    credentials, location = _split_credentials(url[scheme_match.end() :])
    hosts, database = location["hosts"], location["database"]
    if any(int(port) > 65_535 for port in re.findall(r":([0-9]+)(?:,|$)", hosts)):
        raise _invalid_url_error("has a port over 65535")
    parameters = _parse_parameters(location["query"] or "")
    schema, listen = parameters.pop("schema", "osp"), parameters.pop("listen", "")
    user, colon, password = (credentials or "").partition(":")
    # These parts may appear in error messages, so a misplaced password must not end up in one of them.
    visible_parts = (
        user,
        database or "",
        schema,
        *(text for key, text in parameters.items() if not _allows_any_text(key)),
    )
    if any(PASSWORD_SETTING.search(text) for text in visible_parts):
        raise _invalid_url_error(
            "has password= inside another part; put '?' before the first parameter and '&' before others"
        )
    if not _SCHEMA.fullmatch(schema):
        raise InvalidOptionError("url", f"the schema name {schema[:80]!r} is not valid; use a-z, 0-9 and _")

    is_ambiguous = "@" in (database or "")
    if is_postgres(listen):
        listen_address = parse_address(listen)
        listen, is_ambiguous = listen_address.url, is_ambiguous or listen_address.is_ambiguous
    scheme, path = f"{scheme_match[1].lower()}://", "" if database is None else f"/{database}"
    display_url = scheme + ("..." if is_ambiguous else f"{'' if credentials is None else f'{user}@'}{hosts}{path}")
    # This call only validates the hosts.
    _decoded(hosts)
    libpq_url = scheme + ("" if credentials is None else f"{_escaped(user)}{colon}{_escaped(password)}@") + hosts
    libpq_url += "" if database is None else f"/{_escaped(database)}"
    libpq_url += f"?{urlencode(parameters, quote_via=quote)}" if parameters else ""
    return Address(
        libpq_url, schema, listen, display_url if schema == "osp" else f"{display_url}?schema={schema}", is_ambiguous
    )


def _invalid_url_error(problem: str) -> InvalidOptionError:
    return InvalidOptionError("url", f"{problem}; the form is postgresql://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE")


def _split_credentials(after_scheme: str) -> tuple[str | None, re.Match[str]]:
    """Split a URL without its scheme into ``USER:PASSWORD`` (or None) and the `_LOCATION` match of the rest.

    The password need not be escaped. The query string is taken to begin at the first known parameter, and the
    credentials to end at the last ``@`` before that. So ``me:p@ss?x@host/db?schema=a`` has the password ``p@ss?x``. An
    ``@`` in what looks like the name of the database is left there, and `parse_address` marks such an address as
    ambiguous.
    """
    parameter_starts = (
        match.start() for match in re.finditer(r"[?&](\w+)=", after_scheme) if match[1] in _known_keys()
    )
    before_query = after_scheme[: next(parameter_starts, len(after_scheme))]
    credentials, at_sign, tail = before_query.rpartition("@")
    # For libpq, the first "@" ends the password, and a later one is part of the database's name.
    if at_in_database := re.fullmatch(r"(?:([^@/?]*)@)?([^@/?]*/[^/?]*@[^/?]*)", before_query):
        location = _LOCATION.fullmatch(after_scheme[at_in_database.start(2) :])
        if location is not None:
            return at_in_database[1], location
    if re.search(r"\?.*=", credentials, re.DOTALL) or re.search(r"[/?]", credentials.partition(":")[0]):
        raise InvalidOptionError("url", f"has an '@' after a '/' or after an unknown parameter; {ESCAPING_ADVICE}")
    location = _LOCATION.fullmatch(after_scheme[len(before_query) - len(tail) :])
    if location is None:
        raise _invalid_url_error("has no valid host and port")
    return credentials if at_sign else None, location


@cache
def _known_keys() -> frozenset[str]:
    """Return the names of all URL parameters that libpq, the other drivers or osprotocol know."""
    of_libpq = {option.keyword.decode() for option in Conninfo.parse(b"")}
    return _IGNORED_PARAMETERS | of_libpq | {*_LIBPQ_NAMES, "schema", "listen", "requiressl", "unix_sock", "direct_tls"}


def _allows_any_text(key: str) -> bool:
    """Return whether a parameter's value may be any text, even one that contains ``password=``."""
    return key in ("password", "sslpassword", "options")


def _parse_parameters(query: str) -> dict[str, str]:
    """Parse a query string, and return its parameters under libpq's names, without those of other drivers."""
    parameters: dict[str, str] = {}
    hosts: list[str] = []
    follows_secret = False
    for pair in query.split("&") if query else ():
        key, equals_sign, value = (_decoded(part.replace("+", " ")) for part in pair.partition("="))
        # libpq would quote an unknown parameter in its error, but this one may be the rest of a password with an "&".
        if not equals_sign or (key not in _known_keys() and (follows_secret or not key.isidentifier())):
            raise InvalidOptionError("url", f"has a parameter that is not a known name=value; {ESCAPING_ADVICE}")
        follows_secret = follows_secret or _SECRET_KEY.search(key) is not None
        if key == "host":
            hosts.append(value)
        elif key == "unix_sock":
            parameters["host"], _, parameters["port"] = value.partition("/.s.PGSQL.")
        elif key == "direct_tls":
            parameters |= {"sslnegotiation": "direct"} if value.lower() in ("true", "1") else {}
        elif key not in _IGNORED_PARAMETERS:
            parameters[_LIBPQ_NAMES.get(key, key)] = _SSL_MODES.get(value.lower(), value) if key == "ssl" else value
    return parameters | _hosts_and_ports(hosts)


def _hosts_and_ports(hosts: list[str]) -> dict[str, str]:
    """Convert SQLAlchemy's ``host=a:5432&host=b:5433`` to libpq's ``host=a,b&port=5432,5433``."""
    pairs = [
        match.groups() if (match := re.fullmatch(r"([\w.-]+|/.*):([0-9]+)", entry)) else (entry, "") for entry in hosts
    ]
    parameters = {"host": ",".join(host for host, _ in pairs)} if pairs else {}
    return parameters | ({"port": ",".join(port for _, port in pairs)} if any(port for _, port in pairs) else {})


def _decoded(part: str) -> str:
    """Decode the percent escapes in a part of a URL. A ``%`` that begins no escape stays, as in SQLAlchemy.

    Raises:
        InvalidOptionError: the part has a NUL character, or bytes that are not UTF-8.
    """
    text = unquote(part, errors="surrogateescape")
    if re.search("[\x00\ud800-\udfff]", text):
        raise InvalidOptionError("url", f"has a NUL character, or bytes that are not UTF-8; {ESCAPING_ADVICE}")
    return text


def _escaped(part: str) -> str:
    """Return a part of a URL fully percent-encoded, whether or not it was encoded before."""
    return quote(_decoded(part), safe="")
