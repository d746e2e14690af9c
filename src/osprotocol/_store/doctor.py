"""What `osp doctor` shares between the stores: `Finding`, and the check of large values."""

from __future__ import annotations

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
    """Return the finding of a check that could not run."""
    return Finding(check, "bad", f"not checked: {reason}")


def examine_values(rows: Callable[..., list[tuple[Any, ...]]]) -> Finding:
    """Verify the digest of every large value, reading one part at a time. `rows` runs the named queries."""
    [(count, size)] = rows("count_values")
    after, damaged = "", list[str]()
    while found := rows("next_value", after):
        after = scalar(found)
        read, part = sha256(), 0
        while data := rows("value_part", after, part):
            read.update(scalar(data))
            part += 1
        if read.hexdigest() != after:
            damaged.append(after)
    if damaged:
        advice = "runs that need them stop; restore a backup made with 'osp backup'"
        return Finding("values", "bad", f"{len(damaged)} of {count} large values are damaged; {advice}")
    return Finding("values", "good", f"{count} large values, {size:,} bytes, none damaged")
