"""What wakes a waiting thread."""

import os

import pytest

from osprotocol._postgres.changes.wakeup import Wakeup

pytestmark = pytest.mark.postgres


def test_a_closed_bell_writes_into_no_other_file() -> None:
    """The system gives its descriptors to the files that are opened next."""
    bell = Wakeup()
    bell.close()
    readable, writable = os.pipe2(os.O_NONBLOCK)
    bell.set()
    with pytest.raises(BlockingIOError):
        os.read(readable, 1)
    os.close(readable)
    os.close(writable)
