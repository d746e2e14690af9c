"""osprotocol: the blocking client, and `osp worker`."""

import sys
from pathlib import Path

import osprotocol
from tasks.body import body

PACKAGE = "osprotocol"
WORKER = [Path(sys.executable).with_name("osp"), "worker", __name__]


@osprotocol.task
def job(number: int) -> int:
    return body(number)


def client():
    runs = osprotocol.blocking()
    return lambda number: runs.start(job, number), lambda run: run.result()
