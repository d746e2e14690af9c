"""Selects the runs that a prune considers, and counts those that it has left, for `_engine/pruning.py`.

A prune calls `last_prunable_key` once, then `prunable_keys` for each batch, and finally `count_and_ids` for its report.
Whether a selected run may really be deleted is decided by `_engine/runs/retention_plan.py`.

In the SQL, ``r`` is the table of runs. `conditions` turns a filter into a list of SQL conditions and their parameters,
so no value from a user becomes part of the text.
"""

from osprotocol._engine.views.filters import candidate_keys_query, conditions, ended_keys_query
from osprotocol._store.interface import Reader
from osprotocol._store.queries import IN_PAST_CHAPTER, Dialect, scalar
from osprotocol.engine import Filter


def last_prunable_key(reader: Reader, filter: Filter) -> int:
    """Return an upper bound on the keys of the runs that a filter may prune, for `prunable_keys`.

    The bound comes from indexes, and saves `prunable_keys` from scanning all newer runs. It covers the top-level runs
    that ended in the filter's period, and the ended children of runs that have several chapters.
    """
    roots_sql, values = ended_keys_query(filter)
    # ``key + 0`` keeps the planner from finding the maximum by walking the primary key instead of the index.
    last_root_rows = reader.rows(f"SELECT coalesce(max(key + 0), 0) FROM ({roots_sql}) e", values)  # noqa: S608 - fixed
    # The last parameter of that query is the filter's `ended_before`.
    *_, period_end = values
    return int(max(scalar(last_root_rows, 0), scalar(reader.query("last_child_of_chapters", period_end))))


def prunable_keys(
    reader: Reader, filter: Filter, dialect: Dialect, after: int, last: int, limit: int, spares_kept: bool = False
) -> list[int]:
    """Return the next keys, in ascending order, of the runs that match a filter and can be pruned on their own.

    These are top-level runs, and child runs whose parent has since begun a later chapter.

    Args:
        reader: the snapshot to read.
        filter: selects the runs.
        dialect: the store's SQL dialect.
        after: the last key to skip.
        last: the highest key to consider; see `last_prunable_key`.
        limit: the maximum number of keys.
        spares_kept: leave out the runs that have their own retention time, the option ``keep``.
    """
    where, values = conditions(filter, dialect)
    if spares_kept:
        where.append("r.keep_us IS NULL")
    condition = " AND ".join(("r.key > ? AND r.key <= ?", *where, f"(r.parent IS NULL OR {IN_PAST_CHAPTER})"))
    sql = f"SELECT r.key FROM runs r WHERE {condition} ORDER BY r.key LIMIT {limit}"  # noqa: S608 - fixed
    return [key for (key,) in reader.rows(sql, (after, last, *values))]


def count_and_ids(reader: Reader, filter: Filter, dialect: Dialect, also: str, limit: int) -> tuple[int, list[str]]:
    """Return how many runs match a filter and the SQL condition `also`, and the oldest `limit` of their ids.

    `also` is inserted into the query as text, so it must never contain user input.
    """
    where, values = conditions(filter, dialect)
    # If an index covers the filter, narrow the scan to the runs that the index lists.
    if keys_query := candidate_keys_query(filter):
        where, values = [*where, f"r.key IN ({keys_query.sql})"], values + keys_query.values
    sql = f"SELECT count(*) OVER (), r.id FROM runs r WHERE {' AND '.join((also, *where))} ORDER BY r.key LIMIT {limit}"  # noqa: S608
    rows = reader.rows_for_display(sql, values)
    # Every row begins with the total count, which the limit does not affect. Without rows, the count is 0.
    return scalar(rows, 0), [run_id for _, run_id in rows]
