"""`blocking` and `start`: the client for code without an event loop. The rest is imported at first use."""

from __future__ import annotations

import os
import sys
from _thread import RLock
from functools import cache
from typing import TYPE_CHECKING, Any, ParamSpec

from osprotocol.errors import UnsupportedPlatformError
from osprotocol.workflow import Workflow

if TYPE_CHECKING:
    from osprotocol._blocking.client import BlockingClient

P = ParamSpec("P")

_importing = RLock()
"""A child that is forked during an import would wait for that import for ever."""
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_importing.acquire,
        after_in_parent=_importing.release,
        after_in_child=_importing._at_fork_reinit,  # type: ignore[attr-defined]
    )


def blocking() -> BlockingClient:
    """Return the client for code without an event loop, such as Flask or Django views. It connects at first use.

    It has the methods of `Client`, without ``await``. Each call goes to the connected client, if there is one.
    Otherwise it goes to ``OSP_URL``, else to the default of `connect`, and a worker must execute the runs. Threads,
    greenlets and forked processes can share it, and you need not close it.
    """
    with _importing:
        return _shared_client()


@cache
def _shared_client() -> BlockingClient:
    if sys.platform not in ("linux", "darwin"):
        raise UnsupportedPlatformError(sys.platform)
    from osprotocol._blocking.client import BlockingClient

    return BlockingClient()


def start(workflow: Workflow[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> str:
    """Start a workflow and return the run's id, for code without an event loop: ``blocking().start(...).id``.

    Survives a crash: the run, once this returns. In a Django ``atomic()`` block: once the block has ended.
    """
    return blocking().start(workflow, *args, **kwargs).id
