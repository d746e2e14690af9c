"""What `_sqlite/doctor.py` and `_postgres/doctor.py` share: the type of a result, and the check of large values.

Those modules run the checks of `osp doctor`. A *large value* is a value over 64 KiB. It is stored under the SHA-256
digest of its content, in rows that are numbered from 0 (its *parts*); see `large_values.py`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256
from typing import Any, Literal

from osprotocol._store.queries import scalar

Level = Literal["good", "note", "bad"]


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check.

    Attributes:
        check: the name of the check.
        level: ``good``, ``note`` (worth knowing) or ``bad`` (something is wrong).
        message: one line about the result.
    """

    check: str
    level: Level
    message: str


def not_checked(check: str, reason: object) -> Finding:
    """Return the ``bad`` finding for a check that could not run."""
    return Finding(check, "bad", f"not checked: {reason}")


def check_large_values(rows: Callable[..., list[tuple[Any, ...]]]) -> Finding:
    """Verify the digests of the large values, and return the finding. Only one part is in memory at a time.

    The query ``next_value`` finds each value by its part 0. `rows` returns the rows of a named query, given its name
    and arguments.
    """
    # Both are 0 if there are no large values.
    [(count, size)] = rows("count_values")
    damaged: list[str] = []
    digest = ""  # The values are read in the order of their digests, each after the previous one.
    while next_rows := rows("next_value", digest):
        # `scalar` returns the first column of the first row.
        digest = scalar(next_rows)
        hasher = sha256()
        part_number = 0
        while part_rows := rows("value_part", digest, part_number):
            hasher.update(scalar(part_rows))
            part_number += 1
        if hasher.hexdigest() != digest:
            damaged.append(digest)
    if damaged:
        advice = "runs that need them stop; restore a backup made with 'osp backup'"
        return Finding("values", "bad", f"{len(damaged)} of {count} large values are damaged; {advice}")
    return Finding("values", "good", f"{count} large values, {size:,} bytes, none damaged")
