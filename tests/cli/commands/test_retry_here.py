"""`osp retry RUN --run TARGET`."""

import pytest

from osprotocol.workflow import known_workflows

CODE = """
from pathlib import Path
from pydantic import BaseModel
from osprotocol import Context, step, workflow

class Total(BaseModel):
    value: float

@step
async def parse(path: str) -> float:
    with open("effects", "a") as file:
        file.write(path + " ")
    return float(Path(path).read_text())

@workflow
async def load(ctx: Context) -> Total:
    return Total(value=sum(await ctx.map(parse, ["a", "b"], max_concurrency=1)))

@workflow(queue="gpu")
async def train(ctx: Context) -> float:
    return await ctx.step(parse, "b")

@workflow
async def booking(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(abs, 1)
        await ctx.step(parse, "missing")
"""
REPEATS_SAGA = "a saga was rolled back, so all steps of the saga run again"


@pytest.fixture
def failed(osp, folder):
    """The id of a run that has failed at its second file, which is repaired."""
    (folder / "batch.py").write_text(CODE)
    (folder / "a").write_text("1")
    run_id = osp("run", "batch.py:load", "--json").json["id"]
    (folder / "b").write_text("2")
    return run_id


def count_runs(osp):
    return len(osp("list", "--json").lines)


@pytest.mark.parametrize("target", ["batch.py:load", "batch.py"])
def test_the_retry_executes_only_what_had_failed_and_prints_the_result(osp, folder, failed, target):
    said = osp("retry", failed, "--run", target)
    assert (said.code, said.json) == (0, {"value": 3})
    assert (folder / "effects").read_text().split() == ["a", "b", "b"]


def test_the_hint_after_a_rollback_says_that_the_saga_runs_again(osp, failed):
    assert f"({REPEATS_SAGA}" in osp("run", "batch.py:booking").err


@pytest.mark.parametrize("options", [(), ("--run", "batch.py")])
def test_the_retry_of_a_rollback_says_that_the_saga_runs_again(osp, failed, options):
    run_id = osp("run", "batch.py:booking", "--json").json["id"]
    said = osp("retry", run_id, *options).err.partition("has failed")[0]
    assert REPEATS_SAGA in said


def test_the_retry_of_a_run_without_a_saga_does_not_speak_of_one(osp, failed):
    assert "saga" not in osp("retry", failed).err


def test_json_is_that_of_osp_run(osp, failed):
    said = osp("retry", failed, "--run", "batch.py", "--json")
    assert (said.json["origin"]["runId"], said.json["result"], said.err) == (failed, {"value": 3}, "")


def test_a_retry_that_fails_names_the_next_retry(osp, folder, failed):
    (folder / "b").unlink()
    said = osp("retry", failed, "--run", "batch.py")
    assert said.code == 1
    assert f"osp retry {osp('list', '--json').lines[0]['id']} --run batch.py\n" in said.err


def test_the_advice_of_a_plain_retry_executes_that_retry(osp, failed):
    assert f"osp retry {failed} --run TARGET" in osp("retry", failed).err
    assert osp("retry", failed, "--run", "batch.py").code == 0
    assert count_runs(osp) == 2


def test_a_retry_that_has_ended_is_repeated_only_with_again(osp, failed):
    osp("retry", failed, "--run", "batch.py")
    assert osp("retry", failed, "--run", "batch.py").code == 5
    assert osp("retry", failed, "--run", "batch.py", "--again").code == 0
    assert count_runs(osp) == 3


def test_this_process_serves_the_queue_of_the_run(osp, folder):
    (folder / "batch.py").write_text(CODE)
    failed = osp("run", "batch.py:train", "--queue", "gpu", "--json").json["id"]
    (folder / "b").write_text("2")
    assert osp("retry", failed, "--run", "batch.py").out == "2.0\n"


def test_the_key_then_belongs_to_the_retry(osp, folder):
    (folder / "batch.py").write_text(CODE)
    failed = osp("run", "batch.py:load", "--key", "monday", "--json").json["id"]
    for name in "ab":
        (folder / name).write_text("1")
    osp("retry", failed, "--run", "batch.py")
    assert osp("run", "batch.py:load", "--key", "monday").json == {"value": 2}


def test_a_target_without_the_workflow_retries_nothing(osp, failed):
    known_workflows().clear()  # as in a new process
    said = osp("retry", failed, "--run", "flow.py")
    assert (said.code, count_runs(osp)) == (4, 1)
    assert "flow.py does not have workflow 'load'" in said.err


def test_an_unfinished_run_is_rejected_and_not_executed(osp):
    pending = osp("run", "flow.py:echo", "--detach").out.strip()
    said = osp("retry", pending, "--run", "flow.py")
    assert (said.code, osp("list", "--json").json["status"]) == (5, "pending")
    assert "osp worker flow.py" in said.err


@pytest.mark.parametrize("words", [("RUN", "RUN"), ("--workflow", "load"), ("RUN", "--now"), ()], ids=str)
def test_it_follows_exactly_one_retry(osp, failed, words):
    said = osp("retry", *(failed if word == "RUN" else word for word in words), "--run", "batch.py")
    assert (said.code, count_runs(osp)) == (2, 1)
    assert "--run" in said.err
