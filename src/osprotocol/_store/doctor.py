"""`Finding`: one thing that was checked about a database, for `osp doctor`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Level = Literal["good", "note", "bad"]


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that was checked.

    Attributes:
        check: what was looked at.
        level: ``good``, ``note`` (worth knowing) or ``bad`` (something is wrong).
        message: one line about it.
    """

    check: str
    level: Level
    message: str
