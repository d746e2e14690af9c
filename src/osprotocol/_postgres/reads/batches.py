"""Runs many reads in one round trip, and merges the reads of the same named query into one statement.

A read is a `Need`: a query with its arguments. The query is a name in `QUERIES`, or else SQL itself, which is never
merged. For example, a hundred reads of ``load_run`` become one statement, which takes an array of a hundred keys and
runs the query for each in a lateral join. `reads/reader.py` and `commits/read_cache.py` use this to fetch rows ahead.
"""

import itertools
import re
from collections.abc import Callable, Iterable
from functools import cache
from typing import Any

from osprotocol._postgres.connections.arrays import bigint_array, text_array
from osprotocol._postgres.queries import QUERIES
from osprotocol._store.reader import Need


def rows_by_need(
    send: Callable[[list[Need]], list[list[tuple[Any, ...]]]], needs: Iterable[Need]
) -> dict[Need, list[tuple[Any, ...]]]:
    """Return the rows of each read in `needs`, using a single call of `send`.

    `send` executes a list of queries in one round trip, and returns the rows of each.
    """
    results: dict[Need, list[tuple[Any, ...]]] = {need: [] for need in needs}
    # Reads that can be merged are grouped under their query. Any other read is a group of its own.
    groups: dict[str | Need, list[Need]] = {}
    for need in results:
        query, arguments = need
        # A read can be merged only if its query is named, and its arguments fit into text and bigint arrays.
        fits_array = all(
            isinstance(argument, str | None) or (isinstance(argument, int) and abs(argument) < 2**63)
            for argument in arguments
        )
        groups.setdefault(query if fits_array and query in QUERIES else need, []).append(need)
    rows_of_groups = send([_merge_group(group) for group in groups.values()])
    for group, rows in zip(groups.values(), rows_of_groups, strict=True):
        if len(group) == 1:
            results[group[0]] = rows
        else:
            for row in rows:
                # The first column from `_lateral_join_sql` is the read's position in its group, counted from 1.
                ordinal, columns = row[0], row[1:]
                results[group[ordinal - 1]].append(columns)
    return results


def _merge_group(group: list[Need]) -> Need:
    """Return one query with its arguments for a group of reads that all have the same query."""
    if len(group) == 1:
        return group[0]
    # A column has the same argument of every read. A column with any integer is sent as bigint, and any other as text.
    columns = list(zip(*(arguments for _, arguments in group), strict=True))
    arrays = (
        bigint_array(column) if any(isinstance(value, int) for value in column) else text_array(column)
        for column in columns
    )
    query, _ = group[0]
    return _lateral_join_sql(query, len(columns)), tuple(arrays)


@cache
def _lateral_join_sql(query: str, width: int) -> str:
    """Return SQL that runs a named query once for each element of its argument arrays, as a lateral join.

    `width` is the number of the query's arguments. The first column of the result, ``turn``, is the ordinal of the
    element. ``OFFSET 0`` keeps the planner from flattening the subquery, so that each iteration keeps the query's own
    plan and order.
    """
    count = itertools.count(1)
    # Replace the query's Nth placeholder, written ``?`` or ``?N``, with the column of its Nth array.
    inner = re.sub(r"\?(\d*)", lambda match: f"given.a{match[1] or next(count)}", QUERIES[query])
    names = ", ".join(f"a{number}" for number in range(1, width + 1))
    return (
        f"SELECT given.turn, found.* FROM unnest({', '.join('?' * width)}) WITH ORDINALITY AS given ({names}, turn), "  # noqa: S608 - fixed
        f"LATERAL (SELECT * FROM ({inner}) AS one OFFSET 0) AS found"
    )
