"""The exception of a signal handler reaches a blocking caller. `tests/postgres/test_direct.py` has that engine."""

import threading
import weakref
from queue import SimpleQueue

import pytest

from osprotocol import blocking
from osprotocol._blocking import background, forks
from tests.blocking.flows import doubled
from tests.blocking.interrupts import lost_interrupts
from tests.patience import PATIENCE_S


@pytest.fixture(autouse=True)
def database(tmp_path, monkeypatch):
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    yield
    background.close_clients()


@pytest.mark.slow
def test_a_start_loses_no_alarm():
    keyed = doubled.with_options(key="one")
    assert lost_interrupts(lambda: blocking().start(keyed, 1), TimeoutError) == {}


@pytest.mark.parametrize("kind", [RuntimeError, SystemExit])
def test_a_read_loses_no_exception(kind):
    run = blocking().start(doubled, 1)
    assert lost_interrupts(lambda: run.status, kind) == {}


def test_no_later_fork_waits_for_an_interrupted_call():
    lost_interrupts(blocking, KeyboardInterrupt)
    assert not forks._thread_by_block


def test_a_dropped_handle_is_released_on_the_loop():
    run, released = blocking().start(doubled, 1), SimpleQueue()
    weakref.finalize(run._held[0], lambda: released.put(threading.get_ident()))
    del run
    blocking().start(doubled, 2)
    assert released.get(timeout=PATIENCE_S) == background.background().thread_id
