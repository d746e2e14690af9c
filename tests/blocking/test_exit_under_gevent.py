"""Python kills the remaining threads at its exit. One that is inside a greenlet then frees memory without the GIL."""

import pytest

from tests.blocking.programs import python

PROGRAM = """
from time import sleep as release_gil
from gevent import monkey

monkey.patch_all()

import atexit
atexit.register(lambda: print(len(osprotocol.blocking().runs().items)))  # called after osprotocol's own

import gevent, osprotocol
from osprotocol._blocking.background import background


def like_a_busy_database():
    while True:
        release_gil(0.001)
        gevent.sleep()


background().loop.call_soon_threadsafe(gevent.spawn, like_a_busy_database)
"""


@pytest.mark.slow
def test_a_process_exits_cleanly_while_the_client_is_busy(tmp_path):
    done = python("-c", PROGRAM, OSP_URL=str(tmp_path / "runs.db"), PYTHONMALLOC="debug")
    assert (done.stdout, done.stderr, done.returncode) == ("0\n", "", 0)
