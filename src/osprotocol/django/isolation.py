"""Keeps the runs of Django's tests out of the real database, as Django does with their rows and their mail.

Without this, a test of a view that starts a run would store that run where real workers execute it. The module sets the
hook `redirect` in `_blocking/routes.py`, which applies to blocking calls while no client is connected.
"""

import atexit
import os
import shutil
import sys
import tempfile
from functools import cache, partial

from osprotocol._blocking import routes
from osprotocol._blocking.background import close_clients
from osprotocol._client.current import Target


def keep_tests_away() -> None:
    """Send the blocking calls of tests to a temporary database.

    This does not apply to a test that connects a client or changes ``OSP_URL``.
    """
    if routes.redirect is None:
        routes.redirect = partial(_redirect, os.environ.get("OSP_URL"))


def _redirect(real_url: str | None, target: Target) -> Target:
    """Return the temporary database during a test that has left ``OSP_URL`` at `real_url`, and otherwise `target`."""
    test_state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    # Django's `setup_test_environment`, which every test runner calls, sets this attribute.
    is_in_test = hasattr(test_state, "saved_data")
    return _temporary_target() if is_in_test and os.environ.get("OSP_URL") == real_url else target


@cache
def _temporary_target() -> Target:
    """Return a temporary SQLite database, which is the same for all calls and is deleted at exit."""
    folder, creator_pid = tempfile.mkdtemp(prefix="osprotocol-test-"), os.getpid()

    @atexit.register
    def remove() -> None:
        # A forked child inherits this function, and must not delete its parent's database.
        if os.getpid() == creator_pid:
            close_clients()
            shutil.rmtree(folder, ignore_errors=True)

    return Target(f"sqlite:{folder}/runs.db")
