"""The Django example, as `make expenses` starts it."""

import contextlib
import sqlite3
from uuid import uuid4

from tests.examples.expenses import RECEIPT, Person, running, until
from tests.postgres.server import free_port, wait_for_port


def test_an_expense_is_booked_once_after_somebody_else_in_finance_has_approved_it(tmp_path):
    port, log, (taxi, lunch) = free_port(), tmp_path / "log", (str(uuid4()), str(uuid4()))
    with (
        running(["manage.py", "demo", f"--port={port}"], log, DATA_DIR=str(tmp_path)) as demo,
        Person(port) as ann,
        Person(port) as bob,
        Person(port) as cy,
    ):
        wait_for_port(port)
        for name, person in {"ann": ann, "bob": bob, "cy": cy}.items():
            person.sign_in(name)
        for key, amount in ((taxi, "12.50"), (taxi, "12.50"), (lunch, "99")):
            assert ann.submit(key, amount).status_code == 302
        until(lambda: sorted(bob.inbox()) == sorted([taxi, lunch]), log)
        assert bob.get(f"/expenses/{taxi}/receipt").content == RECEIPT
        assert cy.get(f"/expenses/{taxi}/receipt").status_code == 403
        for person in (ann, cy):
            assert person.inbox() == []
            person.decide(taxi)
            assert 'role="alert"' in person.get("/").text

        bob.decide(taxi)
        bob.decide(lunch, "reject")
        until(lambda: all(f"Your expense is {one}" in log.read_text() for one in ("booked", "rejected")), log)
        with running(
            ["manage.py", "osp", "run", "remind_finance", "--queue=mail"], log, DATA_DIR=str(tmp_path)
        ) as nightly:
            assert nightly.wait() == 0

    assert demo.returncode == 0
    with contextlib.closing(sqlite3.connect(tmp_path / "expenses.db")) as database:
        assert database.execute("SELECT amount, approved_by FROM claims_booking").fetchall() == [(12.5, "bob")]
