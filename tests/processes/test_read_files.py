"""Steps and libraries that read the database's own files: nothing is lost by it, and the database stays whole."""

from pathlib import Path

import apsw
import pytest

from tests.crash.checks import problems
from tests.processes.nursery import Nursery
from tests.processes.programs import Ledger, pair, searching
from tests.processes.waiting import terminal, until_it, worker_of

_RUNS = 40


def _is_whole(path: Path) -> bool:
    connection = apsw.Connection(str(path))
    try:
        return connection.execute("PRAGMA integrity_check").get == "ok" and problems(path) == []
    finally:
        connection.close()


@pytest.mark.slow
async def test_runs_go_on_after_a_step_has_archived_the_project(nursery: Nursery, path: Path, tmp_path: Path) -> None:
    """Each time somebody looks from another terminal and leaves, which is when the log was removed."""
    worker = nursery.fork("work", path)
    archive = tmp_path.parent / f"{tmp_path.name}-archive"
    for _ in range(4):
        async with terminal(path) as client:
            await until_it(lambda: worker_of(client, worker.pid))
            assert await (await client.create_run(searching, [str(tmp_path), str(archive)]).start()).result
    assert worker.terminate() < 0
    assert _is_whole(path)


@pytest.mark.slow
async def test_two_workers_whose_files_are_read_all_the_time_lose_nothing(
    nursery: Nursery, path: Path, ledger: Ledger
) -> None:
    """C code closes the files thousands of times a second, whatever the processes write meanwhile."""
    async with terminal(path) as client:
        workers = [nursery.fork("work_while_files_are_read", path) for _ in range(2)]
        for worker in workers:
            await until_it(lambda: worker_of(client, worker.pid))  # noqa: B023 - called before the next one is there
        started = [await client.create_run(pair, str(ledger.path)).start() for _ in range(_RUNS)]
        for execution in started:
            assert set(await execution.result) <= {worker.pid for worker in workers}
    assert set(ledger.effects().values()) == {1}
    assert len(ledger.effects()) == 2 * _RUNS
    for worker in workers:
        worker.terminate()
    assert _is_whole(path)
