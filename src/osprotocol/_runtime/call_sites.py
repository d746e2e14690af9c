"""Where in the code an operation of the context was called."""

from __future__ import annotations

import sys
from types import CodeType
from typing import TypeAlias

Call: TypeAlias = tuple[str, CodeType, int]
"""Name of a context operation, and the instruction that called it. Its line is looked up only when it is told."""


def called(name: str) -> Call:
    """The call of a method of the context, from inside that method."""
    frame = sys._getframe(2)
    return name, frame.f_code, frame.f_lasti


def location_of(call: Call) -> str:
    """File and line of a call."""
    _, code, instruction = call
    lines = (line for start, end, line in code.co_lines() if start <= instruction < end and line is not None)
    return f"{code.co_filename}:{next(lines, code.co_firstlineno)}"
