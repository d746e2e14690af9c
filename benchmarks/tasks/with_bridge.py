"""The application of `with_celery` on the bridge. A last argument names the Redis for its results."""

import os
import sys
from pathlib import Path

from tasks.with_celery import app
from tasks.with_celery import client as client

PACKAGE = "osprotocol"
WORKER = [Path(sys.executable).with_name("osp"), "worker", "--celery", f"{__name__}:app", "-c", str(os.cpu_count())]
RESULTS = os.environ.setdefault("BENCH_RESULTS", sys.argv[-1])  # the worker inherits it

app.conf.update(broker_url="", broker_transport="osprotocol.celery:Transport", result_backend=RESULTS)
