"""Up to 0.3.0, a run did not store its starter. A migration would have to read the journals of all ended runs."""

from collections.abc import Callable, Sequence
from typing import Any

from osprotocol._values.json import decode_or


def seeds_in_start_records(
    rows_for_each: Callable[[str, Sequence[object]], list[tuple[Any, ...]]], keys: Sequence[int]
) -> list[tuple[Any, ...]]:
    """Return rows with the seeds of the runs that the runs with these keys have begun with `ctx.start`.

    `rows_for_each` executes a named query once for each argument.
    """
    records = [decode_or(record_json, dict, {}) for (record_json,) in rows_for_each("starts_by", keys)]
    # A record with "existed" belongs to a start that joined an existing run.
    return rows_for_each("seed_of_run", [record.get("runId", "") for record in records if "existed" not in record])
