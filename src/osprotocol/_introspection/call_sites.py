"""The source location at which a context operation was called."""

from __future__ import annotations

import sys
from types import CodeType
from typing import TypeAlias

Call: TypeAlias = tuple[str, CodeType, int]
"""The name of a context operation, and the instruction that called it. The line is looked up only for a message."""


def called(name: str) -> Call:
    """Return the call of the context method that calls this function."""
    frame = sys._getframe(2)
    return name, frame.f_code, frame.f_lasti


def location_of(call: Call) -> str:
    """Return the file and line of a call."""
    _, code, instruction = call
    lines = (line for start, end, line in code.co_lines() if start <= instruction < end and line is not None)
    return f"{code.co_filename}:{next(lines, code.co_firstlineno)}"
