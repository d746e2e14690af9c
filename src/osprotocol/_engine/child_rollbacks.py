"""Keeps a short-lived worker running until the child runs of its run have rolled back.

The worker of a script or of `osp run` stops when its own run ends. A child run may still be inside a saga then, and
executing its undos. Without this wait, that rollback would stay unfinished until another worker starts.
"""

import asyncio
import logging
from functools import partial

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.views.snapshots import read_snapshot
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

_log = logging.getLogger("osprotocol")


async def wait_for_child_rollbacks(engine: EmbeddedEngine, run_id: str) -> None:
    """Wait until the descendants of an ended run that are inside a saga have ended too.

    For a descendant that needs a person or another worker, log a warning instead of waiting.
    """
    children = await engine.readers.read(partial(_descendants_in_sagas, run_id))
    if children:
        _log.warning("run %s has ended; waiting until its child runs have rolled back", run_id)
    for child in children:
        if not await _wait_for_end(engine, child.key):
            _log.warning("the rollback of a child run needs a person or another worker; see: osp show %s", child.id)


def _descendants_in_sagas(run_id: str, reader: Reader) -> list[RunState]:
    """Return the unfinished descendants of an ended run, at any depth, that are inside a saga."""
    run = reader.find(run_id)
    if run is None:  # the run was deleted, so all its children had ended
        return []
    # The query ``family`` returns the key, id and end of the run itself and of all its descendants.
    unfinished_keys = [key for key, _, ended_at in reader.rows("family", (run.key,)) if ended_at is None]
    # `saga` is set both inside a block of `ctx.saga` and while that block rolls back.
    return [child for child in map(reader.load, unfinished_keys) if child and child.saga is not None]


async def _wait_for_end(engine: EmbeddedEngine, key: int) -> bool:
    """Return True once the run has ended or was deleted, or False as soon as it awaits a person or is stuck."""
    changed = asyncio.Event()
    # Every commit of any process sets `changed`. Subscribing before the first read ensures that none is missed.
    unsubscribe = engine.router.subscribe(changed)
    try:
        while (run := await engine.readers.read(partial(_snapshot_if_unfinished, key))) is not None:
            # `stuck` is a text that says why the run cannot move, for example because no worker has its code.
            if run.status is RunStatus.AWAITING or run.stuck:
                return False
            await changed.wait()
            changed.clear()
        return True
    finally:
        unsubscribe()


def _snapshot_if_unfinished(key: int, reader: Reader) -> RunSnapshot | None:
    """Return the snapshot of a run; None if the run has ended or was deleted. A slow rollback is worth waiting for."""
    state = reader.load(key)
    return None if state is None or state.is_final else read_snapshot(reader, state, reports_slow_cleanup=False)
