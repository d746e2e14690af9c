"""The periods between the lifetimes of workers."""

from osprotocol._engine.runs.downtime import WorkerLifetime, downtimes_of
from osprotocol._runtime.peers import Peer

NOW = 100


def _worker(status, started_at, seen_at, ended_at=None):
    return WorkerLifetime(Peer(started_at, "", seen_at, "{}", None, 0, None), status, started_at, ended_at)


def _before_a_successor(*workers, are_alive=True):
    return downtimes_of([*workers, _worker("alive", 50, NOW)], NOW, lambda _: are_alive)


def test_downtime_begins_when_the_last_worker_leaves():
    assert _before_a_successor(_worker("stopped", 1, 2, 30), _worker("stopped", 5, 6, 10)) == ((30, 50),)


def test_downtime_after_a_crash_lasts_until_the_takeover():
    assert _before_a_successor(_worker("dead", 1, 20, 60)) == ((20, 60),)


def test_a_crash_beside_another_worker_is_no_downtime():
    assert _before_a_successor(_worker("dead", 1, 55, 65)) == ()


def test_an_old_heartbeat_of_a_living_worker_is_no_downtime():
    assert _before_a_successor(_worker("alive", 1, 20)) == ()


def test_downtime_continues_while_a_dead_worker_is_registered():
    assert _before_a_successor(_worker("alive", 1, 20), are_alive=False) == ((20, NOW),)
