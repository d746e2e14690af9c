"""Busy workers and a long history, for upgrades of PostgreSQL.

``python -m tests.releases.under_load RELEASE RUNS`` prints the longest start during an upgrade beside four workers.
"""

# ruff: noqa: T201 - it is also a command

import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg

from tests.postgres.server import Server, find_binaries
from tests.releases import catalog, databases

EVENTS_PER_RUN = 10


def session_on(url, **options):
    address, _, schema = url.partition("?schema=")
    return psycopg.connect(address, options=f"-c search_path={schema}", **options)


@contextmanager
def busy_workers(checkout, url, count):
    """Yields a function that waits until each has made progress, and returns the longest start since its last call."""
    command = [sys.executable, Path(__file__).with_name("rolling") / "busy.py", url]
    options = {"env": catalog.environment_of(checkout), "stdin": subprocess.PIPE, "stdout": subprocess.PIPE}

    def longest_start_s():
        for worker in workers:
            worker.stdin.write(b"\n")
        answers = [worker.stdout.readline() for worker in workers]
        assert all(answers), "a worker has failed"
        return max(map(float, answers))

    if checkout != catalog.ROOT:  # old processes may fail if several create the schema at once
        databases.osp(checkout, "migrate", "--db", url)
    with ExitStack() as stack:
        workers = [stack.enter_context(subprocess.Popen(command, bufsize=0, **options)) for _ in range(count)]
        for worker in workers:
            stack.callback(worker.kill)
        yield longest_start_s


def add_history(url, runs):
    """Copy a completed run, and an event."""
    run = {"key": "-n", "id": "'old' || n", "seed": "'old' || n"}
    event = {"id": "-n", "run": f"-1 - n / {EVENTS_PER_RUN}", "number": f"1 + n % {EVENTS_PER_RUN}"}
    with session_on(url, autocommit=True) as session:
        for table, changed, count in (("runs", run, runs), ("journal", event, runs * EVENTS_PER_RUN)):
            original = f"SELECT * FROM {table} WHERE status = 'completed' LIMIT 1"
            values = ", ".join(changed.get(one.name, one.name) for one in session.execute(original).description)
            copy = f"INSERT INTO {table} SELECT {values} FROM ({original}) one, generate_series(1, {count}) n"
            assert session.execute(copy).rowcount == count
        session.execute("VACUUM ANALYZE runs, journal")


def main(release, runs):
    with Server(find_binaries()) as server, tempfile.TemporaryDirectory() as folder:
        url = f"{server.url}?schema=osp"
        with busy_workers(catalog.check_out(release, Path(folder)), url, 4) as old:
            old()
            add_history(url, int(runs))
            old()
            time.sleep(3)
            print(f"longest start before the upgrade: {old():.2f} s")
            began = time.monotonic()
            with busy_workers(catalog.ROOT, url, 1) as new:
                first_s = new()
                print(f"the new worker has finished a run after {time.monotonic() - began:.1f} s")
                databases.osp(catalog.ROOT, "migrate", "--db", url)
                print(f"the indexes are built after {time.monotonic() - began:.1f} s")
                print(f"longest start: {old():.2f} s in the old workers, {max(first_s, new()):.2f} s in the new one")


if __name__ == "__main__":
    main(*sys.argv[1:])
