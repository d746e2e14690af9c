"""Starts inside ``atomic()`` under gevent, where a greenlet that waits for SQLite's lock stops all others."""

import subprocess
import sys

import pytest

PROGRAM = """
from gevent import monkey

monkey.patch_all()

import django, gevent, osprotocol
from django.conf import settings
from django.db import connection, transaction

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db", "OPTIONS": {"timeout": 0}}
settings.configure(INSTALLED_APPS=["osprotocol.django"], OSP_URL="runs.db", DATABASES={"default": database})
django.setup()
connection.cursor().execute("CREATE TABLE orders (number)")


@osprotocol.task
def pack(number: int) -> None: ...


@transaction.atomic
def checkout(number):
    connection.cursor().execute("INSERT INTO orders VALUES (1)")
    osprotocol.start(pack, number)
    osprotocol.blocking().runs()


gevent.joinall([gevent.spawn(checkout, number) for number in range(4)], raise_error=True)
print(len(osprotocol.blocking().runs().items))
"""


@pytest.mark.slow
def test_a_call_inside_a_block_on_sqlite_does_not_lock_other_requests_out(tmp_path):
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=tmp_path, text=True) == "4\n"
