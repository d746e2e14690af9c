"""Tells the user's code from the code that runs it: osprotocol, `asyncio` and `concurrent.futures`.

The libraries that the user calls count as the user's code here. `_foundation/packages.py` tells those apart.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

import asyncio
import concurrent.futures
import os
from types import FrameType

from osprotocol._foundation.packages import module_of

_OWN_FOLDER = os.path.dirname(os.path.dirname(__file__)) + os.sep
_DRIVER_FOLDERS = tuple(os.path.dirname(str(module.__file__)) + os.sep for module in (asyncio, concurrent.futures))
_RUNNING_MODULES = ("osprotocol.", "asyncio.", "concurrent.futures.")


def is_user_frame(frame: FrameType) -> bool:
    """Return whether a frame executes the user's code, by the name of its module."""
    return not f"{module_of(frame)}.".startswith(_RUNNING_MODULES)


def is_user_code(file: str) -> bool:
    """Return whether a file has the user's code, by its path. Prefer `is_user_frame` if there is a frame.

    Stored digests depend on the answer, so it must not change.
    """
    return not file.startswith((_OWN_FOLDER, *_DRIVER_FOLDERS))
