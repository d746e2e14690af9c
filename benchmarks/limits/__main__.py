"""One measurement, printed as JSON: python -m limits URL limit|retries RUNS."""

import asyncio
import json
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from subprocess import PIPE, Popen

from limits.mock_api import Quota, serving
from limits.worker import job
from osprotocol import connect

WORKERS = 2


@contextmanager
def workers(url: str) -> Iterator[None]:
    """Execute runs in other processes during the block."""
    with ExitStack() as stack:
        command = [sys.executable, "-m", "limits.worker", url]
        processes = [stack.enter_context(Popen(command, stdin=PIPE, stdout=PIPE)) for _ in range(WORKERS)]
        if not all(process.stdout.readline() for process in processes):
            raise RuntimeError("a worker ended before it was ready")
        yield


async def count_failed_runs(url: str, port: int, has_limit: bool, runs: int) -> int:
    async with connect(url, worker=False):
        executions = await asyncio.gather(*(job.start(port, has_limit) for _ in range(runs)))
        statuses = await asyncio.gather(*(execution.wait() for execution in executions))
    return sum(status != "completed" for status in statuses)


def main(url: str, mode: str, runs: str) -> None:
    quota = Quota()
    with serving(quota) as port, workers(url):
        failed_runs = asyncio.run(count_failed_runs(url, port, mode == "limit", int(runs)))
    print(json.dumps([failed_runs, quota.over_rate, quota.during_outage, quota.duration_s]))


if __name__ == "__main__":
    main(*sys.argv[1:])
