"""Where a database is: a ``postgresql:`` URL, with two settings of ours among libpq's."""

from __future__ import annotations

import re
from typing import NamedTuple
from urllib.parse import parse_qsl, quote, urlencode

from osprotocol.errors import InvalidOptionError

SCHEMES = ("postgresql", "postgres")
_SCHEMA = re.compile(r"[a-z_][a-z0-9_]{0,49}")
_PASSWORD = re.compile(r"(//[^/@:]*):[^/@]*@")


class Address(NamedTuple):
    """A database and the schema in it.

    Attributes:
        url: for libpq.
        schema: where our tables are.
        listen: another URL of the same database, for the connection that is told of others' commits; "off" for none.
        shown: without the password, for people.
    """

    url: str
    schema: str
    listen: str
    shown: str


def read_address(url: str) -> Address:
    """Take a URL apart: ``postgresql://USER@HOST/DATABASE?schema=osp``.

    ``schema`` is ``osp`` when it is not given. ``listen`` is for a pooler like PgBouncer, through which nobody is told
    anything: the URL of the database itself, or ``off``. Everything else is libpq's.

    Raises:
        InvalidOptionError: the schema's name would have to be quoted, or the URL is none.
    """
    place, _, query = url.partition("?")
    try:
        settings = dict(parse_qsl(query, keep_blank_values=True, strict_parsing=bool(query)))
    except ValueError:
        raise InvalidOptionError("url", f"{query[:80]!r} after '?' must have the form name=value&name=value") from None
    schema, listen = settings.pop("schema", "osp"), settings.pop("listen", "")
    if not _SCHEMA.fullmatch(schema):
        raise InvalidOptionError("url", f"the schema name {schema[:80]!r} is not valid; use a-z, 0-9 and _")
    shown = _PASSWORD.sub(r"\1@", place)
    if schema != "osp":
        shown = f"{shown}?schema={schema}"
    rest = urlencode(settings, quote_via=quote)
    return Address(f"{place}?{rest}" if rest else place, schema, listen, shown)
