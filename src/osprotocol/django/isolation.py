"""Keeps the runs of Django's tests out of the real database, as Django does with their rows and their mail."""

from __future__ import annotations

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
    """From now on, blocking calls in tests go to a temporary database, unless a test connects or sets ``OSP_URL``."""
    if routes.redirect is None:
        routes.redirect = partial(_redirect, os.environ.get("OSP_URL"))


def _redirect(real_url: str | None, target: Target) -> Target:
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    is_in_test = hasattr(state, "saved_data")  # from `setup_test_environment`, which every test runner calls
    return _temporary() if is_in_test and os.environ.get("OSP_URL") == real_url else target


@cache
def _temporary() -> Target:
    folder, process = tempfile.mkdtemp(prefix="osprotocol-test-"), os.getpid()

    @atexit.register
    def remove() -> None:
        if os.getpid() == process:
            close_clients()
            shutil.rmtree(folder, ignore_errors=True)

    return Target(f"sqlite:{folder}/runs.db")
