"""Tells the user's code from the code that runs it."""

from __future__ import annotations

import asyncio
import concurrent.futures
import os
from types import FrameType

from osprotocol._foundation.packages import module_of

_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep
_DRIVERS = tuple(os.path.dirname(str(module.__file__)) + os.sep for module in (asyncio, concurrent.futures))
_RUNNING_MODULES = ("osprotocol.", "asyncio.", "concurrent.futures.")


def is_users_frame(frame: FrameType) -> bool:
    """Return whether a frame belongs to a user, or a library of theirs, and not to what runs their code."""
    return not f"{module_of(frame)}.".startswith(_RUNNING_MODULES)


def is_users(file: str) -> bool:
    """As `is_users_frame`, for where there is no frame. Stored digests depend on the answer, so it must not change."""
    return not file.startswith((_PACKAGE, *_DRIVERS))
