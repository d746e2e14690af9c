"""A WSGI application that uses the blocking client while it loads."""

import json
import sys

import osprotocol
from tests.blocking.flows import doubled

runs = osprotocol.blocking()
runs.schedule("nightly", "0 3 * * *", runs.create_run(doubled, 0))
early = runs.start(doubled, 1)
threads = len(sys._current_frames())


def application(environ, respond):
    run = runs.start(doubled, 2)
    respond("200 OK", [])
    return [json.dumps([threads, early.status, run.status, len(sys._current_frames()) > 1]).encode()]
