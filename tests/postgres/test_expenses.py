"""The Django example under gunicorn, through a deploy of its worker and a restart of its database."""

import contextlib
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import httpx2
import psycopg

from tests.examples.expenses import Person, running, until
from tests.postgres.server import free_port, wait_for_port

EXPENSES = 250
"""Each is one request that submits it, and one that approves it."""
MOST_CONNECTIONS = 29
GUNICORN = ("--workers=2", "--threads=2", "--timeout=0", "--no-control-socket")
PREPARE = """
from django.contrib.auth.models import Group, User
from django.core.management import call_command
call_command("migrate", verbosity=0)
finance = Group.objects.create(name="finance")
for name in ("ann", "bob"):
    User.objects.create_user(name, f"{name}@example.com", name).groups.add(finance)
"""


class Observer:
    """The test's own connection, which is not among those of the application."""

    def __init__(self, url):
        self._url, self._connection, self._lock = url, None, threading.Lock()
        self.peak = 0

    def rows(self, text, *parameters):
        """Return the rows of a query; none while the server is down."""
        with self._lock:
            try:
                self._connection = self._connection or psycopg.connect(self._url, autocommit=True)
                self.peak = max(self.peak, self._count())
                return self._connection.execute(text, parameters).fetchall()
            except psycopg.OperationalError:
                self.close()
                return []

    def _count(self):
        return self._connection.execute("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'").fetchone()[0]

    def close(self):
        if self._connection is not None:
            self._connection.close()
        self._connection = None


def test_every_expense_is_booked_once_with_under_30_connections(primary, tmp_path):
    with psycopg.connect(primary.url, autocommit=True) as owner:
        # The server rejects and logs a connection too many, so no peak can hide between two looks.
        owner.execute(f"CREATE ROLE app LOGIN CONNECTION LIMIT {MOST_CONNECTIONS}")
        owner.execute("GRANT CREATE ON DATABASE postgres TO app")
        owner.execute("GRANT CREATE ON SCHEMA public TO app")
    port, log, began = free_port(), tmp_path / "log", time.monotonic()
    keys, statuses = [str(uuid4()) for _ in range(EXPENSES)], []

    def start(*arguments):
        return stack.enter_context(running(arguments, log, DATABASE_URL=primary.url.replace("osp@", "app@")))

    def start_worker():
        before = log.read_text().count("executing runs of")
        worker = start("manage.py", "osp", "worker", "--queue=default,mail")
        until(lambda: log.read_text().count("executing runs of") > before, log)
        return worker

    def persist(request, *arguments):
        """Send a form again after an error of the server, as a person would."""

        def succeeds():
            assert not is_over.is_set()
            with contextlib.suppress(httpx2.TransportError):
                statuses.append(status := request(*arguments).status_code)
                return status == 302

        until(succeeds, log)

    def approve(key):
        """A vote before the request has opened would be rejected, so Bob waits for it as for his inbox."""
        query = """SELECT FROM claims_expense e JOIN osp.requests_view r ON r.run_id = e.run_id
                   WHERE e.id = %s"""
        until(lambda: is_over.is_set() or observer.rows(query, key), log)
        persist(bob.decide, key)

    def booked(count):
        until(lambda: observer.rows("SELECT FROM claims_booking HAVING count(*) >= %s", count), log)

    with contextlib.ExitStack() as stack:
        observer, is_over = stack.enter_context(contextlib.closing(Observer(primary.url))), threading.Event()
        assert start("manage.py", "shell", "-c", PREPARE).wait() == 0, log.read_text()
        start("-m", "gunicorn", "config.wsgi", f"--bind=127.0.0.1:{port}", *GUNICORN)
        old = start_worker()
        wait_for_port(port)
        ann, bob = stack.enter_context(Person(port)), stack.enter_context(Person(port))
        ann.sign_in("ann")
        bob.sign_in("bob")
        submitting, approving = (stack.enter_context(ThreadPoolExecutor(3)) for _ in range(2))
        stack.callback(is_over.set)

        def send(some):
            sent.extend(submitting.submit(persist, ann.submit, key, "12.50") for key in some)
            sent.extend(approving.submit(approve, key) for key in some)

        sent, third = [], EXPENSES // 3
        send(keys[:third])
        booked(third // 2)
        old.terminate()
        send(keys[third : 2 * third])
        start_worker()
        booked(2 * third - 20)
        send(keys[2 * third :])
        booked(2 * third + 5)
        primary.stop()
        primary.start()
        for one in sent:
            one.result()
        assert old.wait() == 0
        ended = "SELECT FROM osp.runs_view WHERE status = 'completed' AND workflow = 'tell_owner' HAVING count(*) >= %s"
        until(lambda: observer.rows(ended, EXPENSES), log)
        bookings = observer.rows("SELECT expense_id::text FROM claims_booking")
        failed = observer.rows("SELECT error FROM osp.runs_view WHERE status = 'failed'")

    assert sorted(key for (key,) in bookings) == sorted(keys)
    assert failed == []
    assert "too many connections" not in (primary._folder / "log").read_text()
    assert 0 < observer.peak <= MOST_CONNECTIONS
    figures = f"{dict(Counter(statuses))}, at most {observer.peak} connections, {time.monotonic() - began:.0f} s"
    print(f"responses: {figures}")  # noqa: T201 - `pytest -s` shows it
