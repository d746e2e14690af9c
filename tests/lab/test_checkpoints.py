"""The harnesses for disks meet checkpoints, which their short workloads would never reach with SQLite's default."""

from contextlib import closing

from osprotocol._foundation.clock import SystemClock
from tests.lab.io_process import CHECKPOINT_PAGES, CheckpointingStore


def test_the_first_connection_checkpoints_often(tmp_path):
    with closing(CheckpointingStore(tmp_path / "runs.db", SystemClock())) as store:
        assert store._checked_connection().pragma("wal_autocheckpoint") == CHECKPOINT_PAGES
