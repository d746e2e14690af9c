"""The guide's saga with real workers, of which one is killed or replaced in each step and each undo."""

import asyncio
import signal
from contextlib import closing, nullcontext

import pytest

from tests.docs.recipes.databases import evict_the_dead
from tests.docs.recipes.pages import EXAMPLES, loaded
from tests.docs.recipes.shop import ALL, EXAMPLE, NOTHING, balance
from tests.files import ROOT
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import empty_databases
from tests.processes.site import Site, exit_code

pytestmark = pytest.mark.slow

# Each call has its effect, and then waits for the test.
PROVIDERS = f"""
sys.path.append({str(ROOT)!r})
from tests.docs.recipes.shop import providers

def receive(name, key):
    with open("calls", "a", encoding="utf-8") as calls:
        print(name, key, file=calls)
    Path(f"in {{name}}").touch()
    wait_for(f"end {{name}}")
    if name == "ship" and not Path("repaired").exists():
        raise ConnectionError("no answer")

globals().update(providers(receive))
"""


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def site(request, tmp_path):
    if request.param == "sqlite":
        database = nullcontext(str(tmp_path / "runs.db"))
    else:
        database = empty_databases(request.getfixturevalue("server").url)()
    with database as url, closing(Site(tmp_path, url)) as made:
        yield made


def balance_of(site):
    return balance(line.split() for line in (site.folder / "calls").read_text(encoding="utf-8").splitlines())


@pytest.mark.parametrize(
    ("ending", "signal_by_step"),
    [
        ("failed", {"charge": signal.SIGKILL, "recall": signal.SIGTERM, "refund": signal.SIGKILL}),
        ("cancelled", {"ship": signal.SIGTERM, "recall": signal.SIGKILL, "refund": signal.SIGTERM}),
    ],
    ids=["failed", "cancelled"],
)
async def test_an_order_is_undone_across_workers_and_its_retry_completes_it(site, ending, signal_by_step):
    file = site.write(PROVIDERS + EXAMPLES[EXAMPLE].code)
    async with site.client() as client:
        with loaded(EXAMPLE, site.folder, {}) as page:
            run = await client.start(page.order, 7)
        worker = site.osp("worker", file)
        for name in ("charge", "ship", "recall", "refund"):
            await site.has(f"in {name}")
            if name == "ship" and ending == "cancelled":
                await run.cancel()
            if name in signal_by_step:
                worker.send_signal(signal_by_step[name])
            site.touch(f"end {name}")
            if name in signal_by_step:
                await exit_code(worker)
                await evict_the_dead(client)
                worker = site.osp("worker", file)
        assert await asyncio.wait_for(run.wait(), PATIENCE_S) == ending
        assert balance_of(site) == NOTHING
        site.touch("repaired")
        assert await asyncio.wait_for((await run.retry()).wait(), PATIENCE_S) == "completed"
        assert balance_of(site) == ALL
