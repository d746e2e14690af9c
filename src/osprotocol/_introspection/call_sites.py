"""Notes where the user's code has called a context operation, cheaply enough to do that for every call.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

import sys
from types import CodeType
from typing import TypeAlias

CallSite: TypeAlias = tuple[str, CodeType, int]
"""The name of a context operation, the code that called it, and the offset of the calling instruction.

Every step makes one, so it is a plain tuple, and its line is looked up only for a message.
"""


def called(name: str) -> CallSite:
    """Return the site from which the caller of this function was called.

    Call it directly in the method of the context, since a helper in between would be taken for the user's code.

    Args:
        name: the method's name, as the user writes it: ``"ctx.now"``.
    """
    # Frame 0 is this function, 1 is the context's method, and 2 is the user's code.
    frame = sys._getframe(2)
    return name, frame.f_code, frame.f_lasti


def location_of(site: CallSite) -> str:
    """Return a call site as ``file:line``. If its instruction has no line, that is the first line of the function."""
    _, code, offset = site
    lines = (line for start, end, line in code.co_lines() if start <= offset < end and line is not None)
    return f"{code.co_filename}:{next(lines, code.co_firstlineno)}"
