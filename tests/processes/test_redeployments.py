"""Code that is deployed anew while 500 runs wait for a person: another process with changed code on the same file."""

import asyncio
import shutil
import subprocess
from pathlib import Path

import pytest

from osprotocol import Client
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from tests.cli.terminal import COMMAND
from tests.crash.checks import problems
from tests.processes.nursery import Child, Nursery
from tests.processes.waiting import terminal, until_it

pytestmark = pytest.mark.slow

_RUNS = 500
_EVENTS = 20
"""More than a run has that is tried once by each worker."""
_MODELS = """
from pydantic import BaseModel

class Order(BaseModel):
    number: int
    amount: int
    note: str = ""
"""
_SHOP = """
from models import Order
from osprotocol import Context, step, workflow

@step
async def reserve(order: Order) -> int:
    return order.number

@step
async def ship(order: Order) -> str:
    return "shipped"

@step
async def check(order: Order) -> str:
    return "checked"

@workflow
async def sell(ctx: Context, order: Order) -> str:
    await ctx.step(reserve, order)
    approval = await ctx.wait_for_approval(f"Ship {order.number}?", payload={"order": order})
    return await ctx.step(ship, order)
"""


class Shop:
    """A database with waiting runs, and the code that is deployed on it."""

    def __init__(self, folder: Path, nursery: Nursery) -> None:
        self.path = folder / "runs.db"
        self._folder = folder
        self._nursery = nursery
        self._deployed = 0

    def write(self, *edits: tuple[str, str]) -> Path:
        """The file with changed code, and its neighbour with the types."""
        self._deployed += 1
        folder = self._folder / f"shop_{self._deployed}"
        folder.mkdir()
        for name, code in (("models.py", _MODELS), ("shop.py", _SHOP)):
            for old, new in edits:
                assert old in _MODELS + _SHOP, f"{old!r} is not in the code"
                code = code.replace(old, new)
            (folder / name).write_text(code, encoding="utf-8")
        return folder / "shop.py"

    def deploy(self, *edits: tuple[str, str]) -> Child:
        """A worker with changed code."""
        return self._nursery.fork("deploy", self.path, self.write(*edits))


@pytest.fixture(scope="module")
def waiting(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A database in which every run waits for its approval, with nobody at work."""
    folder = tmp_path_factory.mktemp("waiting")
    with Nursery() as nursery:
        shop = Shop(folder, nursery)
        assert nursery.fork("order", shop.path, shop.write(), _RUNS).wait() == 0
    return shop.path


@pytest.fixture
def shop(waiting: Path, tmp_path: Path, nursery: Nursery) -> Shop:
    shutil.copy(waiting, tmp_path / "runs.db")
    return Shop(tmp_path, nursery)


async def _requests(client: Client, kind: str) -> list[Request]:
    found: list[Request] = []
    cursor: str | None = None
    while True:
        page = await client.requests(kind=kind, limit=200, cursor=cursor)
        found += page.items
        cursor = page.next_cursor
        if cursor is None:
            return found


async def _approve_all(client: Client) -> None:
    asked = await _requests(client, "approval")
    assert len(asked) == _RUNS
    runs = [await client.get(one.run_id) for one in asked]
    await asyncio.gather(*(run.approve(request_id=one.id, by="ann") for run, one in zip(runs, asked, strict=True)))


async def _are_complete(client: Client) -> bool:
    """Whether all are; no run may end otherwise."""
    assert not (await client.runs(status=("failed", "cancelled"), limit=1)).items
    return not (await client.runs(status=("pending", "in-progress", "awaiting"), limit=1)).items


async def _all_ask(client: Client, kind: str) -> list[Request]:
    await until_it(lambda: _is_asked(client, kind))
    return await _requests(client, kind)


async def _is_asked(client: Client, kind: str) -> bool:
    return len(await _requests(client, kind)) == _RUNS


_RESERVES = "    await ctx.step(reserve, order)\n"
_SHIPS = "    return await ctx.step(ship, order)\n"
_CHECKS = "    await ctx.step(check, order)\n"
_GOES_ON = {
    "a field with a default": (('note: str = ""', 'note: str = ""\n    region: str = "eu"'),),
    "a field less": (('    note: str = ""\n', ""),),
    "a step after the wait": ((_SHIPS, _CHECKS + _SHIPS),),
    "a patched step before the wait": ((_RESERVES, f'    if ctx.patched("check"):\n    {_CHECKS}{_RESERVES}'),),
}


@pytest.mark.parametrize("change", _GOES_ON)
async def test_every_run_goes_on_with_the_changed_code(change: str, shop: Shop) -> None:
    """Nobody is asked for anything but the approvals that runs wait for."""
    async with terminal(shop.path) as client:
        shop.deploy(*_GOES_ON[change])
        await _approve_all(client)
        await until_it(lambda: _are_complete(client))
        assert not (await client.requests(kind="attention", open=False)).items
    assert problems(shop.path) == []


_ANOTHER_QUESTION = (('f"Ship {order.number}?"', 'f"Ship {order.number} for {order.amount} EUR?"'),)
_STOPS = {
    "a new required field": (
        (('note: str = ""', 'note: str = ""\n    region: str'),),
        "The stored input of the run no longer fits its type: $.order.region: Field required",
    ),
    "a step before the wait": (
        ((_RESERVES, _CHECKS + _RESERVES),),
        "At position 1, the journal has step reserve, but the code has step check",
    ),
    "a changed result": (
        (("async def reserve(order: Order) -> int", "async def reserve(order: Order) -> Order"),),
        "The stored result of step reserve no longer fits its type: $: Input should be an object",
    ),
}


@pytest.mark.parametrize("change", _STOPS)
async def test_code_that_does_not_fit_asks_and_a_rollback_heals_without_an_answer(change: str, shop: Shop) -> None:
    """Every run says what does not fit, none ends, and all go on by themselves once the old code is back."""
    edits, told = _STOPS[change]
    async with terminal(shop.path) as client:
        broken = shop.deploy(*edits)
        await _approve_all(client)
        asked = await _all_ask(client, "attention")
        assert {one.prompt.partition(". Nothing new was executed")[0] for one in asked} == {told}
        broken.terminate()
        shop.deploy()
        await until_it(lambda: _are_complete(client))
    assert problems(shop.path) == []


async def test_check_tells_it_beforehand(shop: Shop) -> None:
    """While the old code works on the file, every run is rehearsed with the new one."""
    async with terminal(shop.path) as client:
        shop.deploy()
        await until_it(client.workers)
        for edits, told in (_STOPS["a step before the wait"], ((), "500 of 500 runs would continue")):
            command = (*COMMAND, "check", str(shop.write(*edits)), "--db", str(shop.path))
            said = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=False)
            assert (said.returncode, told in said.stdout) == (1 if edits else 0, True), said


async def test_a_renamed_step_is_accepted(shop: Shop) -> None:
    """The answer accept lets what is recorded stand for the step with its new name, and nobody is asked again."""
    async with terminal(shop.path) as client:
        shop.deploy(("def reserve(", "def hold("), ("step(reserve,", "step(hold,"))
        await _approve_all(client)
        for one in await _all_ask(client, "attention"):
            await (await client.get(one.run_id)).respond("accept", request_id=one.id, by="dev")
        await until_it(lambda: _are_complete(client))
        assert len((await client.requests(kind="attention", open=False, limit=1)).items) == 1
    assert problems(shop.path) == []


async def test_a_changed_question_is_asked_anew(shop: Shop) -> None:
    """A yes to the old words counts for nothing; the run asks in its new ones, and goes on with the answer to them."""
    async with terminal(shop.path) as client:
        shop.deploy(*_ANOTHER_QUESTION)
        await _approve_all(client)
        await until_it(lambda: _is_asked(client, "approval"))
        assert all("EUR" in one.prompt for one in await _requests(client, "approval"))
        await _approve_all(client)
        await until_it(lambda: _are_complete(client))
    assert problems(shop.path) == []


async def test_a_renamed_workflow_loses_no_run(shop: Shop) -> None:
    """Its runs say that no worker knows them and what to do, and go on with code that keeps their name."""
    async with terminal(shop.path) as client:
        renamed = shop.deploy(("def sell(", "def sell_order("))
        await _approve_all(client)
        (stuck,) = (await client.runs(limit=1)).items
        assert stuck.status is RunStatus.IN_PROGRESS
        assert "@workflow(name='sell')" in (stuck.stuck or "")
        renamed.terminate()
        shop.deploy(("def sell(", "def sell_order("), ("@workflow", '@workflow(name="sell")'))
        await until_it(lambda: _are_complete(client))
    assert problems(shop.path) == []


@pytest.mark.parametrize(
    "edits", [_STOPS["a step before the wait"][0], _ANOTHER_QUESTION], ids=["another step", "another question"]
)
async def test_old_and_new_workers_side_by_side_ask_nobody(edits: tuple[tuple[str, str], ...], shop: Shop) -> None:
    """Runs that the new code does not fit are left to the old one as long as it works, and are tried once."""
    async with terminal(shop.path) as client:
        shop.deploy()
        shop.deploy(*edits)
        await until_it(lambda: _two_work(client))
        await _approve_all(client)
        await until_it(lambda: _are_complete(client))
        assert not (await client.requests(kind="attention", open=False)).items
        assert max(run.event for run in (await client.runs(limit=200)).items) < _EVENTS
    assert problems(shop.path) == []


async def test_a_person_is_asked_when_none_of_several_fits(shop: Shop) -> None:
    """Two workers whose code does not fit try each run once, and then leave it to a person."""
    async with terminal(shop.path) as client:
        shop.deploy(*_STOPS["a step before the wait"][0])
        shop.deploy(*_STOPS["a changed result"][0])
        await until_it(lambda: _two_work(client))
        await _approve_all(client)
        asked = await _all_ask(client, "attention")
        assert {len(one.payload["triedCodes"]) for one in asked} == {2}
        assert max(run.event for run in (await client.runs(limit=200)).items) < _EVENTS
    assert problems(shop.path) == []


async def _two_work(client: Client) -> bool:
    return sum(worker.status == "alive" for worker in await client.workers()) == 2
