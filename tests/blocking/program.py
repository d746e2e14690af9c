"""A program that uses the blocking client under threads, forks and gevent, and then ends. It reads ``OSP_URL``.

The argument says when gevent patches it: ``never``, ``first``, or ``preloaded``, in a child as gunicorn does.
"""

import atexit
import os
import sys

MODE = sys.argv[1]
if MODE == "first":
    from gevent import monkey

    monkey.patch_all()


@atexit.register  # before osprotocol's own, so it is called after the client has closed
def at_exit() -> None:
    was_closed = all(thread.name != "osprotocol-database" for thread in threading.enumerate())
    print("at exit", was_closed and bool(osprotocol.start(doubled, 0)))


import threading  # noqa: E402

import osprotocol  # noqa: E402
from tests.blocking.flows import doubled  # noqa: E402

runs = osprotocol.blocking()


def in_child(work, after_fork=lambda: None) -> int:
    sys.stdout.flush()
    if pid := os.fork():
        after_fork()
        return os.waitpid(pid, 0)[1]
    work()
    sys.exit(0)  # with all that Python does at its exit


def fork_during_calls(started: list) -> int:
    """The first time, the other thread is still connecting."""
    begun, stop, inherited = threading.Event(), threading.Event(), started[-1:]

    def keep_starting() -> None:
        begun.set()
        while not stop.is_set():
            started.append(runs.start(doubled, 1))

    def use() -> None:
        assert {run.status for run in [*inherited, runs.get(osprotocol.start(doubled, 2))]} == {"pending"}

    thread = threading.Thread(target=keep_starting)
    thread.start()
    begun.wait()
    return in_child(use, lambda: (stop.set(), thread.join()))


def start_late() -> None:
    threading.main_thread().join()
    print("late", bool(runs.start(doubled, 4)))


def forks() -> None:
    started = []
    print("children", [fork_during_calls(started) for _ in range(int(os.environ.get("FORKS", "3")))])
    started.append(runs.start(doubled, 3))
    print("all stored", {run.id for run in runs.runs()} >= {run.id for run in started})
    threading.Thread(target=start_late).start()


def greenlets() -> None:
    import gevent
    from gevent import monkey

    if MODE == "preloaded":
        monkey.patch_all(ssl=False)
    from django.utils.asyncio import async_unsafe  # what guards the ORM

    run = runs.start(doubled, 1)
    waiting = gevent.spawn(run.wait)
    views = [gevent.spawn(async_unsafe(osprotocol.start), doubled, number) for number in range(24)]
    gevent.joinall(views, raise_error=True)
    with gevent.Timeout(0.01, False):
        run.result()
    run.cancel()
    print("greenlets", len({view.value for view in views}), waiting.get())


if MODE == "never":
    forks()
elif MODE == "first":
    greenlets()
    print("child", in_child(greenlets))
else:
    osprotocol.start(doubled, 1)
    print("child", in_child(greenlets))
