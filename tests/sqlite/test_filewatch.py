"""A watch on a file."""

import os
import sys
import threading
from pathlib import Path

import pytest

from osprotocol._sqlite.filewatch import watch_file


@pytest.mark.skipif(sys.platform != "linux", reason="only inotify is closed by a thread")
def test_a_watch_is_closed_where_no_thread_can_begin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An interpreter that ends begins none."""

    def refuse(thread: threading.Thread) -> None:
        raise RuntimeError("can't create new thread at interpreter shutdown")

    watch = watch_file(tmp_path)
    assert watch is not None
    descriptor = watch.fileno()
    monkeypatch.setattr(threading.Thread, "start", refuse)
    watch.close()
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(descriptor)
