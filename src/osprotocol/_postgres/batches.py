"""A named query for many sets of arguments, in one statement."""

from __future__ import annotations

import itertools
import re
from collections.abc import Sequence
from functools import cache
from typing import Any

from osprotocol._postgres.arrays import numbers, texts
from osprotocol._postgres.connection import Connection
from osprotocol._postgres.queries import QUERIES
from osprotocol._store.reader import Reader


def rows_for_each(
    connection: Connection | Reader, query: str, arguments: Sequence[tuple[Any, ...]]
) -> list[list[tuple[Any, ...]]]:
    """The rows of a query for each set of arguments, which are integers, texts and None."""
    columns = list(zip(*arguments, strict=True))
    arrays = [numbers(one) if any(isinstance(value, int) for value in one) else texts(one) for one in columns]
    found: list[list[tuple[Any, ...]]] = [[] for _ in arguments]
    for ordinal, *values in connection.rows(_for_each(query, len(columns)), arrays):
        found[ordinal - 1].append(tuple(values))
    return found


@cache
def _for_each(query: str, width: int) -> str:
    """The query as a lateral join. ``OFFSET 0`` keeps it a loop, so each turn has its own plan and order."""
    count = itertools.count(1)
    inner = re.sub(r"\?(\d*)", lambda found: f"given.a{found[1] or next(count)}", QUERIES[query])
    names = ", ".join(f"a{number}" for number in range(1, width + 1))
    return (
        f"SELECT given.turn, found.* FROM unnest({', '.join('?' * width)}) WITH ORDINALITY AS given ({names}, turn), "  # noqa: S608 - fixed
        f"LATERAL (SELECT * FROM ({inner}) AS one OFFSET 0) AS found"
    )
