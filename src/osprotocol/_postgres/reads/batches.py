"""A named query for many sets of arguments, in one statement."""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Iterable
from functools import cache
from typing import Any

from osprotocol._postgres.connections.arrays import numbers, texts
from osprotocol._postgres.queries import QUERIES
from osprotocol._store.reader import Need


def rows_by_need(
    send: Callable[[list[Need]], list[list[tuple[Any, ...]]]], needs: Iterable[Need]
) -> dict[Need, list[tuple[Any, ...]]]:
    """The rows of any queries, from one call of `send`. Needs of the same named query share a statement."""
    found: dict[Need, list[tuple[Any, ...]]] = {need: [] for need in needs}
    groups: dict[object, list[Need]] = {}
    for need in found:
        query, arguments = need
        fits = all(isinstance(one, str | None) or (isinstance(one, int) and abs(one) < 2**63) for one in arguments)
        groups.setdefault(query if fits and query in QUERIES else need, []).append(need)
    for group, rows in zip(groups.values(), send(list(map(_statement, groups.values()))), strict=True):
        if len(group) == 1:
            found[group[0]] = rows
        else:
            for row in rows:
                turn, columns = row[0], row[1:]  # `_for_each` puts the need's number in its group first, from 1
                found[group[turn - 1]].append(columns)
    return found


def _statement(group: list[Need]) -> Need:
    if len(group) == 1:
        return group[0]
    columns = list(zip(*(arguments for _, arguments in group), strict=True))
    arrays = (numbers(one) if any(isinstance(value, int) for value in one) else texts(one) for one in columns)
    query, _ = group[0]
    return _for_each(query, len(columns)), tuple(arrays)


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
