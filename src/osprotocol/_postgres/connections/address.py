"""Parses a ``postgresql://`` URL into a connection string for libpq, a schema, and a form that is safe to display.

The entry point is `parse_address`. Users often pass the URL that their application already has, so the spellings of
SQLAlchemy, asyncpg and pg8000 are accepted too, as are passwords that are not escaped. The parameters ``schema`` and
``listen`` are osprotocol's own.

Much of this module keeps passwords out of error messages. libpq quotes whatever it cannot parse, so it gets a URL that
is rebuilt from the validated parts, and our own errors never quote the URL.
"""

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
"""Matches a name of a database schema that needs no escaping, so that it can be written into SQL."""
_SCHEME: Final = re.compile(r"(\w+?)(?:\+\w+)?://")
"""Matches the scheme, with SQLAlchemy's optional driver name as in ``postgresql+asyncpg://``."""
_HOST: Final = r"(?:\[[\w:.%]+\]|[\w.%-]*)(?::[0-9]{0,5})?"
_LOCATION: Final = re.compile(
    rf"(?P<hosts>{_HOST}(?:,{_HOST})*)(?:/(?P<database>[^?]*))?(?:\?(?P<query>.*))?", re.DOTALL
)
"""Matches what follows the credentials: one or more hosts with optional ports, the database, and the query string."""
_AT_SIGN_IN_DATABASE: Final = re.compile(r"(?:(?P<credentials>[^@/?]*)@)?(?P<location>[^@/?]*/[^/?]*@[^/?]*)")
"""Matches ``me:pw@host/my@db`` and ``host/my@db``: an ``@`` after the only ``/``, and at most one before it."""
_SECRET_KEY: Final = re.compile("pass|pwd|secret|key|listen", re.IGNORECASE)
"""Matches the names of parameters whose values may contain a password."""
_LIBPQ_NAMES: Final = {"ssl": "sslmode", "timeout": "connect_timeout", "database": "dbname"}
"""libpq's name for each parameter that asyncpg or pg8000 names differently."""
_SHOWN_PARAMETERS: Final = ("service", "host", "hostaddr", "port", "dbname", "user")
"""The parameters that `Address.display_url` keeps. Without them, a suggested command would reach another database."""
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
    _reject_misplaced_password(user, database or "", schema, parameters=parameters)
    if not _SCHEMA.fullmatch(schema):
        raise InvalidOptionError("url", f"the schema name {schema[:80]!r} is not valid; use a-z, 0-9 and _")

    is_ambiguous = "@" in (database or "")
    if is_postgres(listen):
        listen_address = parse_address(listen)
        listen = listen_address.url
        is_ambiguous |= listen_address.is_ambiguous
    _decoded(hosts)  # This call only validates the hosts.

    display_url = libpq_url = scheme = f"{scheme_match[1].lower()}://"
    if credentials is not None:
        display_url += f"{user}@"
        libpq_url += f"{_escaped(user)}{colon}{_escaped(password)}@"
    display_url += hosts
    libpq_url += hosts
    if database is not None:
        display_url += f"/{database}"
        libpq_url += f"/{_escaped(database)}"
    if parameters:
        libpq_url += f"?{urlencode(parameters, quote_via=quote)}"
    if is_ambiguous:
        display_url = f"{scheme}..."
    display_url += _shown_query({} if is_ambiguous else parameters, schema)
    return Address(libpq_url, schema, listen, display_url, is_ambiguous)


def _shown_query(parameters: dict[str, str], schema: str) -> str:
    """Return the query string of `Address.display_url` with its ``?``; empty if there is nothing to show."""
    shown = {key: value for key, value in parameters.items() if key in _SHOWN_PARAMETERS}
    if schema != "osp":
        shown["schema"] = schema
    return f"?{urlencode(shown, safe='/,:', quote_via=quote)}" if shown else ""


def _reject_misplaced_password(*parts: str, parameters: dict[str, str]) -> None:
    """Raise if ``password=`` is in a part of the URL, or in a parameter, that error messages may show."""
    visible_parts = (*parts, *(text for key, text in parameters.items() if not _allows_any_text(key)))
    if any(PASSWORD_SETTING.search(text) for text in visible_parts):
        raise _invalid_url_error(
            "has password= inside another part; put '?' before the first parameter and '&' before others"
        )


def _invalid_url_error(problem: str) -> InvalidOptionError:
    return InvalidOptionError("url", f"{problem}; the form is postgresql://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE")


def _split_credentials(after_scheme: str) -> tuple[str | None, re.Match[str]]:
    """Split a URL without its scheme into ``USER:PASSWORD`` (or None) and the `_LOCATION` match of the rest.

    The password need not be escaped. The query string is taken to begin at the first known parameter, and the
    credentials to end at the last ``@`` before that, with one exception:

    - ``me:p@ss?x@host/db?schema=a`` has the password ``p@ss?x``.
    - ``me:pw@host/my@db`` is the exception: its database is ``my@db``, and `parse_address` marks it as ambiguous.
    - ``host/db?unknown=a@b`` is rejected.
    """
    before_query = after_scheme[: _query_start(after_scheme)]
    # For libpq, the first "@" ends the password, and a later one is part of the database's name.
    if match := _AT_SIGN_IN_DATABASE.fullmatch(before_query):
        location = _LOCATION.fullmatch(after_scheme[match.start("location") :])
        if location is not None:
            return match["credentials"], location

    credentials, at_sign, _ = before_query.rpartition("@")
    user, _, _ = credentials.partition(":")
    # In "host/db?unknown=a@b" the "@" ends no credentials. Guessing could put a password into the host's name.
    includes_parameter = re.search(r"\?.*=", credentials, re.DOTALL) is not None
    if includes_parameter or "/" in user or "?" in user:
        raise InvalidOptionError("url", f"has an '@' after a '/' or after an unknown parameter; {ESCAPING_ADVICE}")
    location = _LOCATION.fullmatch(after_scheme.removeprefix(credentials + at_sign))
    if location is None:
        raise _invalid_url_error("has no valid host and port")
    return (credentials if at_sign else None), location


def _query_start(url: str) -> int:
    """Return the index of the ``?`` or ``&`` before the first known parameter, or the length if there is none."""
    for match in re.finditer(r"[?&](\w+)=", url):
        if match[1] in _known_keys():
            return match.start()
    return len(url)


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
    # Becomes True after the first parameter that may hold a password.
    follows_secret = False
    for pair in query.split("&") if query else ():
        key, equals_sign, value = (_decoded(part.replace("+", " ")) for part in pair.partition("="))
        # libpq would quote an unknown parameter in its error, but this one may be the rest of a password with an "&".
        may_be_password = key not in _known_keys() and (follows_secret or not key.isidentifier())
        if not equals_sign or may_be_password:
            raise InvalidOptionError("url", f"has a parameter that is not a known name=value; {ESCAPING_ADVICE}")
        follows_secret = follows_secret or _SECRET_KEY.search(key) is not None
        if key == "host":
            hosts.append(value)
        elif key not in _IGNORED_PARAMETERS:
            parameters |= _for_libpq(key, value)
    return parameters | _hosts_and_ports(hosts)


def _for_libpq(key: str, value: str) -> dict[str, str]:
    """Return the parameters of libpq that mean the same as a parameter of any driver."""
    if key == "unix_sock":  # the path of the socket, such as /run/postgresql/.s.PGSQL.5432
        folder, _, port = value.partition("/.s.PGSQL.")
        return {"host": folder, "port": port}
    if key == "direct_tls":
        return {"sslnegotiation": "direct"} if value.lower() in ("true", "1") else {}
    if key == "ssl":
        value = _SSL_MODES.get(value.lower(), value)
    return {_LIBPQ_NAMES.get(key, key): value}


def _hosts_and_ports(hosts: list[str]) -> dict[str, str]:
    """Convert SQLAlchemy's ``host=a:5432&host=b:5433`` to libpq's ``host=a,b&port=5432,5433``."""
    names, ports = [], []
    for entry in hosts:
        match = re.fullmatch(r"(?P<name>[\w.-]+|/.*):(?P<port>[0-9]+)", entry)
        names.append(match["name"] if match else entry)
        ports.append(match["port"] if match else "")
    parameters = {}
    if names:
        parameters["host"] = ",".join(names)
    if any(ports):
        parameters["port"] = ",".join(ports)
    return parameters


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
