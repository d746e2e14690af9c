"""Translates a `Filter` of runs into SQL, for lists, counts and pruning.

`conditions` returns the tests for a ``WHERE`` clause, in which ``r`` is the table of runs. `is_served_by_index` and the
queries for keys let a caller avoid a scan of the whole table. `Dialect` has the SQL that differs between the stores.

The SQL is assembled from fixed text only, and every value from a caller is bound as a parameter. The planner uses a
partial index only if a query repeats the index's condition, so even a rewording can turn a lookup into a scan.
"""

from collections.abc import Collection, Iterable
from datetime import datetime
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import from_datetime
from osprotocol._store.queries import ALL_ROWS, IS_RETRYING, Dialect
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus

_UNFINISHED = "r.ended_at IS NULL"
_UNSUCCESSFUL = "r.ended_at IS NOT NULL AND r.status <> 'completed'"
_OF_WORKFLOW = "r.workflow = ?"
_SELECTIVE_CONDITIONS = frozenset((_UNFINISHED, _UNSUCCESSFUL))
"""The conditions that few runs meet and that have their own partial index, so that one query can read all matches."""
_TIME_BOUNDS = (
    ("started_after", "created_at", ">="),
    ("started_before", "created_at", "<"),
    ("ended_after", "ended_at", ">="),
    ("ended_before", "ended_at", "<"),
)
"""For each time bound of `Filter`: its field, the column that it applies to, and the comparison."""


def conditions(filter: Filter, dialect: Dialect) -> tuple[list[str], list[Any]]:
    """Return a filter's SQL conditions on the runs table ``r``, and the values for their placeholders.

    The failure reason and the search of arguments cannot be expressed in SQL, so the caller must check those.

    Raises:
        InvalidOptionError: the filter has too many labels, too long a text, or a time without a time zone.
    """
    where: list[str] = []
    values: list[Any] = []
    statuses = _statuses(filter)
    if statuses:
        where.append(f"r.status IN ({_status_literals(statuses)})")
        # These conditions follow from the statuses. They are added so that the database uses a partial index.
        if not any(status.is_final for status in statuses):
            where.append(_UNFINISHED)
        elif {RunStatus.FAILED, RunStatus.CANCELLED}.issuperset(statuses):
            where.append(_UNSUCCESSFUL)
    if filter.workflow is not None:
        where.append(_OF_WORKFLOW)
        values.append(filter.workflow)
    if filter.workflows is not None:
        where.append(one_of("r.workflow", filter.workflows))
        values += filter.workflows
    if len(filter.labels) > limits.LABELS_PER_RUN:
        raise InvalidOptionError(
            "labels", f"{len(filter.labels)} labels are over the limit LABELS_PER_RUN = {limits.LABELS_PER_RUN}"
        )
    for name, value in filter.labels.items():
        where.append(dialect.has_label)
        values += [name, value]
    if filter.text:
        where.append(dialect.mentions)
        # The condition has three placeholders, which all take the same pattern.
        values += 3 * [dialect.pattern_of(normalize_search_text(filter.text))]
    for name, column, operator in _TIME_BOUNDS:
        bound = getattr(filter, name)
        if bound is not None:
            where.append(f"r.{column} {operator} ?")
            values.append(instant_of(name, bound))
    if filter.parent_id is not None:
        where.append("r.parent = (SELECT key FROM runs WHERE id = ?)")
        values.append(filter.parent_id)
    if filter.continued is not None:
        # `successor` is the id of the run's retry or fork: NULL if it never had any, and '' if that was deleted.
        where.append("r.successor <> ''" if filter.continued else "coalesce(r.successor, '') = ''")
    if filter.retrying:
        where += [_UNFINISHED, IS_RETRYING]
    if filter.children is not None:
        where.append("r.parent IS NOT NULL" if filter.children else "r.parent IS NULL")
    return where, values


def is_served_by_index(where: list[str]) -> bool:
    """Return whether a page of the runs that meet these `conditions` is cheap, however many runs are stored."""
    is_selective = not _SELECTIVE_CONDITIONS.isdisjoint(where)
    # Without a condition, or with only the workflow, an index returns the matches in the order of the page.
    return is_selective or where in ([], [_OF_WORKFLOW])


def one_of(column: str, values: Collection[str]) -> str:
    """Return the SQL condition that a column equals one of `values`, with a placeholder for each.

    The caller binds the values. Without any values, the condition is false.
    """
    return f"{column} IN ({', '.join('?' * len(values))})" if values else "1 = 0"


def _statuses(filter: Filter) -> tuple[RunStatus, ...]:
    """Return the statuses that a filter selects; empty for all. A failure reason alone implies ``failed``."""
    if filter.status:
        return filter.status
    return () if filter.failure is None else (RunStatus.FAILED,)


def _status_literals(statuses: Iterable[RunStatus]) -> str:
    """Return statuses as SQL literals, so that the query matches the conditions of partial indexes."""
    return ", ".join(f"'{status.value}'" for status in statuses)


class Subquery(NamedTuple):
    """SQL that selects the keys of runs."""

    sql: str
    values: list[Any]  # for its placeholders


def candidate_keys_query(filter: Filter) -> Subquery | None:
    """Return an indexed query for the keys of all runs that may match a filter; None if no index applies.

    The query may return further runs: of several labels, it uses only the first.
    """
    if filter.labels:
        name, value = next(iter(filter.labels.items()))
        return Subquery("SELECT run AS key FROM labels WHERE name = ? AND value = ?", [name, value])
    # False selects only top-level runs, which is all that this index covers. None would select children too.
    if filter.ended_after is not None and filter.children is False:
        return ended_keys_query(filter)
    return None


def ended_keys_query(filter: Filter) -> Subquery:
    """Return an indexed query for the keys of the top-level runs that ended in a filter's period."""
    # The index begins with the workflow and the status, so the query lists both even if the filter does not.
    # ``ended_runs`` is a small table of counters, which names every workflow that has ended runs.
    workflow_sql, workflow_values = "IN (SELECT workflow FROM ended_runs)", list[Any]()
    if filter.workflow is not None:
        workflow_sql, workflow_values = "= ?", [filter.workflow]
    sql = (
        f"SELECT key FROM runs WHERE workflow {workflow_sql} "  # noqa: S608 - fixed
        f"AND status IN ({_status_literals(_statuses(filter) or sorted(FINAL_STATUSES))}) "
        "AND parent IS NULL AND ended_at >= ? AND ended_at < ?"
    )
    return Subquery(sql, [*workflow_values, *ended_bounds(filter)])


def ended_bounds(filter: Filter) -> tuple[int, int]:
    """Return a filter's `ended_after` and `ended_before` as instants, with the extreme values for missing bounds."""
    after, before = filter.ended_after, filter.ended_before
    return (
        0 if after is None else instant_of("ended_after", after),
        # `ALL_ROWS` is larger than any instant.
        ALL_ROWS if before is None else instant_of("ended_before", before),
    )


def normalize_search_text(text: str, option: str = "text") -> str:
    """Return a search text in the form in which texts are stored, where a symbol replaces NUL characters.

    Raises:
        InvalidOptionError: the text is too long. The error names `option`.
    """
    if len(text) > limits.SEARCH_CHARACTERS:
        raise InvalidOptionError(option, f"is over the limit SEARCH_CHARACTERS = {limits.SEARCH_CHARACTERS}")
    return text.replace("\x00", "␀")


def instant_of(name: str, moment: datetime) -> int:
    """Convert the value of the filter option `name` to microseconds since 1970.

    Raises:
        InvalidOptionError: the value has no time zone.
    """
    try:
        return from_datetime(moment)
    except ValueError as error:
        raise InvalidOptionError(name, str(error)) from None
