"""What the product does because real time passes, and how a test that counts stops it.

A busy machine takes longer for the same work, so more heartbeats, polls and checks would fall into a count, and batches
would be cut elsewhere. `test_real_time.py` fails if an engine has a timer that is missing here.
"""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from osprotocol._engine.worker.membership import Membership
from osprotocol._foundation.clock import monotonic_s

NEVER_S = 1_000_000.0

_PERIODS = (
    "_postgres.changes.listener.HEARTBEAT_INTERVAL_S",
    "_postgres.changes.listener._CHECK_EVERY_S",
    "_runtime.core.pools.running_steps._CHECK_INTERVAL_S",
    "_store.change_feed._POLL_S",
    "server.outage._SLOW_S",
)
_EXPIRIES = (
    "_postgres.changes.heartbeat.SILENT_S",
    "_postgres.changes.heartbeat._LATE_AFTER_S",
    "_postgres.changes.heartbeat._MAX_GAP_S",
    "_postgres.changes.listener._LINGER_S",
    "_postgres.connections.connection._GROWTH_CHECK_S",
    "_postgres.connections.replication._NO_STANDBY_TTL_S",
    "_postgres.connections.write_connections._IDLE_S",
    "_postgres.reads.reader._IDLE_S",
    "_postgres.reads.watermark._STALE_AFTER_S",
    "_postgres.store._RESTING_HEARTBEAT_INTERVAL_S",
)
_LONGEST_BATCHES = (
    "_postgres.changes.listener._GATHER_S",  # progress then goes with the next urgent notification
    "_runtime.core.journal.SLICE_S",
    "_runtime.core.pacing.SLICE_S",
    "_store.writer._MAX_BLOCKING_S",
)
_DELAYS = (
    "_engine.worker.logs._FLUSH_EVERY_S",
    "_runtime.core.pools.parts._MIN_WRITE_PAUSE_S",
    "_store.change_feed._WAKE_DELAY_S",
)
"""Of work that must be done, so it is done at once."""


def _check_only_for_changed_workers(membership: Membership) -> None:
    """A worker leaves it to its next periodic check if the workers change during a check, or while it joins."""
    if membership._store.liveness.revision != membership._revision and not membership._stopped:
        membership._check()


@contextmanager
def real_time_stopped() -> Iterator[None]:
    """Engines and servers that open inside act only when something tells them to."""
    with pytest.MonkeyPatch.context() as patch:
        for name in (*_PERIODS, *_EXPIRIES, *_LONGEST_BATCHES):
            patch.setattr(f"osprotocol.{name}", NEVER_S)
        for name in _DELAYS:
            patch.setattr(f"osprotocol.{name}", 0.0)
        patch.setattr(Membership, "_schedule_check", _check_only_for_changed_workers)
        # The listener takes zero for long ago, whereas that is only when the machine started.
        patch.setattr("osprotocol._postgres.changes.listener.monotonic_s", lambda: monotonic_s() + NEVER_S)
        yield
