"""`osp check` rehearses unfinished runs with changed code; `osp respond --alike` answers them all if they stopped."""

import asyncio
from pathlib import Path

import apsw
import pytest

from osprotocol import connect, testing
from osprotocol.cli.target import load_workflows
from osprotocol.workflow import known_workflows
from tests.cli.conftest import Osp

pytestmark = pytest.mark.slow


def _change(folder: Path, old: str, new: str) -> str:
    """The workflows of `flow.py` with changed code, as the next deployment has them."""
    code = (folder / "flow.py").read_text(encoding="utf-8")
    assert old in code
    (folder / "new.py").write_text(code.replace(old, new), encoding="utf-8")
    known_workflows().clear()
    return "new.py"


def test_code_that_fits_is_told_so(osp: Osp, folder: Path, waiting: str) -> None:
    """Exit code 0, with how many runs go on."""
    said = osp("check", _change(folder, "ctx.step(post, title", "ctx.step(post, title.title()"))
    assert (said.code, said.out) == (0, "publish: 1 of 1 runs would continue\n")


def test_a_run_that_would_stop_is_named_with_both_sides(osp: Osp, folder: Path, waiting: str) -> None:
    """Exit code 1."""
    said = osp("check", _change(folder, "ctx.step(write_draft", "ctx.step(fail_on"))
    assert said.code == 1
    assert "1 would stop: At position 1, the journal has step write_draft, but the code has step fail_on" in said.out
    assert waiting in said.out


def test_the_wire_form_has_every_run_that_would_stop(osp: Osp, folder: Path, waiting: str) -> None:
    """One object for each workflow."""
    (told,) = osp("check", "--json", _change(folder, "ctx.step(write_draft", "ctx.step(fail_on")).lines
    (stopped,) = told.pop("stop")
    assert told == {"workflow": "publish", "runs": 1, "goOn": 0, "askAnew": 0}
    assert (stopped["runId"], stopped["key"], stopped["asked"]) == (waiting, "1", "step fail_on")


def test_a_question_that_would_be_asked_anew_is_counted(osp: Osp, folder: Path, waiting: str) -> None:
    """The run goes on, but somebody may have to answer twice."""
    said = osp("check", _change(folder, "Publish {text", "Really publish {text"))
    assert (said.code, said.out) == (0, "publish: 1 of 1 runs would continue, 1 of them after a new question\n")


def test_a_renamed_workflow_is_told_how_to_keep_its_runs(osp: Osp, folder: Path, waiting: str) -> None:
    """No code has the name that the run is stored under."""
    said = osp("check", _change(folder, "def publish(", "def publish_text("))
    assert said.code == 1
    assert "@workflow(name='publish')" in said.out


def test_code_that_would_end_a_run_failed_is_told(osp: Osp, folder: Path) -> None:
    """An error in the new code is no disagreement with the journal, and worse."""
    osp("run", "flow.py:publish", "Kyoto", "--detach")
    said = osp(
        "check", _change(folder, "    text = await ctx.step(write", "    1 / 0\n    text = await ctx.step(write")
    )
    assert said.code == 1
    assert "It would fail: it raised ZeroDivisionError" in said.out


def test_code_that_raises_before_an_open_request_is_told(osp: Osp, folder: Path, waiting: str) -> None:
    """The request is unclaimed, so a worker would stop the run."""
    said = osp("check", _change(folder, "    ctx.report_progress(1, 3", "    1 / 0\n    ctx.report_progress(1, 3"))
    assert said.code == 1
    assert "but the code does not: it raised ZeroDivisionError" in said.out


@pytest.mark.parametrize("backup", [False, True], ids=["the database", "a backup"])
def test_nothing_is_changed(osp: Osp, folder: Path, waiting: str, backup: bool) -> None:
    """Neither in the database nor in a backup that is named."""
    path = folder / ".osp" / "runs.db"
    if backup:
        assert osp("backup", "copy.db").code == 0
        path = folder / "copy.db"
    before = path.read_bytes()
    assert osp("check", "--db", str(path), _change(folder, "Publish {text", "Really publish {text")).code == 0
    assert path.read_bytes() == before


def test_no_step_is_executed(osp: Osp, folder: Path) -> None:
    """Neither the first one of a run that nobody has taken yet, nor those behind it."""
    (folder / "pays.py").write_text(
        "from osprotocol import Context, step, workflow\n"
        "@step\n"
        "def pay(amount: int) -> None:\n"
        "    open('ledger.txt', 'a').write(str(amount))\n"
        "@workflow\n"
        "async def bill(ctx: Context) -> None:\n"
        "    await ctx.step(pay, 1)\n"
        "    await ctx.map(pay, [2, 3])\n",
        encoding="utf-8",
    )
    osp("run", "pays.py:bill", "--detach")
    assert osp("check", "pays.py").out == "bill: 1 of 1 runs would continue\n"
    assert not (folder / "ledger.txt").exists()


@pytest.mark.parametrize("limit", ["Limit(starts=1, per=3600)", "Limit(2, name='other')", "None"])
def test_a_run_that_waits_for_a_limit_continues_under_any_limit(osp: Osp, folder: Path, limit: str) -> None:
    """The check neither takes a slot nor executes the step."""
    (folder / "flow.py").write_text(
        "from osprotocol import Context, Limit, step, workflow\n"
        "@step(limit=Limit(starts=1, per=3600))\n"
        "def pay(amount: int) -> None:\n"
        "    with open('ledger.txt', 'a') as ledger: ledger.write(str(amount))\n"
        "@workflow\n"
        "async def bill(ctx: Context) -> None:\n"
        "    await ctx.map(pay, [1, 2, 3])\n",
        encoding="utf-8",
    )

    async def run_until_parked() -> None:
        load_workflows(["flow.py"])
        async with testing.connect(path=folder / "runs.db", autojump=False, always_park=True):
            async for event in (await known_workflows()["bill"].start()).events():
                if event.type == "run.parked":
                    return

    asyncio.run(run_until_parked())
    said = osp("check", "--db", "runs.db", _change(folder, "Limit(starts=1, per=3600)", limit))
    assert (said.out, (folder / "ledger.txt").read_text(encoding="utf-8")) == (
        "bill: 1 of 1 runs would continue\n",
        "1",
    )


def test_only_one_workflow_can_be_meant(osp: Osp, folder: Path, waiting: str) -> None:
    """Runs of others on the same database do not count."""
    said = osp("check", "--workflow", "order", _change(folder, "def publish(", "def publish_text("))
    assert (said.code, said.out) == (0, "no unfinished runs\n")


def test_all_runs_that_stopped_alike_are_answered_at_once(osp: Osp, folder: Path, waiting: str) -> None:
    """With one request and --alike."""
    osp("run", "flow.py:publish", "Oslo", "--no-wait", "--quiet")
    assert osp("inbox", "--json").lines
    for asked in osp("inbox", "--json").lines:
        assert osp("approve", asked["id"]).code == 0
    load_workflows([_change(folder, "ctx.step(write_draft", "ctx.step(fail_on")])

    async def work() -> None:
        async with connect() as client:
            while len((await client.requests(kind="attention")).items) < 2:  # noqa: ASYNC110 - the worker asks
                await asyncio.sleep(0.01)

    asyncio.run(work())
    first, second = osp("inbox", "--json").lines
    said = osp("respond", first["id"], "accept", "--alike")
    assert said.out == f"{first['id']} answered\n{second['id']} answered\n"


def test_a_damaged_run_is_told_and_hides_no_other(osp: Osp, folder: Path, waiting: str) -> None:
    """It counts as one that would stop."""
    other = osp("run", "flow.py:publish", "Oslo", "--no-wait", "--quiet", "--json").json["id"]
    database = apsw.Connection(str(folder / ".osp" / "runs.db"))
    damage = "UPDATE journal SET value = '{' WHERE type = 'run.claimed' AND run = (SELECT key FROM runs WHERE id = ?)"
    database.execute(damage, (other,))
    database.close()
    (told,) = osp("check", "--json", "flow.py").lines
    assert (told["goOn"], [one["runId"] for one in told["stop"]]) == (1, [other])
