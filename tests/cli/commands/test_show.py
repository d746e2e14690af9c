"""`osp show` of long runs, and of requests with records."""

import re

import pytest

from tests.cli.terminal import OnTerminal

BATCH = """
from osprotocol import Context, task, workflow

def parse(path: str) -> str:
    if "bad" in path:
        raise ValueError("no header")
    return path

@task
def parse_task(path: str) -> str:
    return parse(path)

def files(bad):
    return [f"{'bad' if number in bad else 'part'}{number}.csv" for number in range(100)]

@workflow
async def good(ctx: Context, paths: list[str] = files(())):
    return await ctx.map(parse, paths)

@workflow
async def one_bad(ctx: Context):
    return await ctx.map(parse, files([97]), max_concurrency=1)

@workflow
async def many_bad(ctx: Context):
    return await ctx.map(parse, files(range(0, 100, 2)), finish=True)

@workflow
async def one_other(ctx: Context):
    return await ctx.map(parse, [*files(range(50)), None], finish=True)

@workflow
async def collected(ctx: Context):
    await ctx.map(parse_task, files([97]), return_exceptions=True)

@workflow
async def loop(ctx: Context):
    for path in files([97]):
        await ctx.step(parse, path)

@workflow
async def many_names(ctx: Context):
    from osprotocol import step
    for path in files(()):
        await ctx.step(step(name=path)(parse), path)

@workflow
async def many_requests(ctx: Context):
    await ctx.gather(*(ctx.wait_for_approval(path) for path in files(())))

@workflow
async def records(ctx: Context):
    await ctx.wait_for_approval("Pay?", payload={"rows": [{"id": number, "to": "ann"} for number in range(60)]})
"""
TWO_SCREENS = 50

pytestmark = pytest.mark.slow


@pytest.fixture
def run(osp, folder):
    (folder / "batch.py").write_text(BATCH, encoding="utf-8")
    return lambda name: osp("run", f"batch.py:{name}", "--json", "--quiet", "--no-wait").json["id"]


@pytest.fixture
def show_in_terminal(osp, monkeypatch):
    def show(*words):
        monkeypatch.setattr("sys.stdout.isatty", lambda: True)
        monkeypatch.setenv("COLUMNS", "120")
        return osp("show", *words).out

    return show


@pytest.mark.parametrize("name", ["good", "one_bad", "many_bad", "collected", "loop", "many_names", "many_requests"])
def test_a_long_run_fits_two_screens_and_says_how_to_see_the_rest(run, show_in_terminal, name):
    run_id = run(name)
    shown = show_in_terminal(run_id)
    assert len(shown.splitlines()) <= TWO_SCREENS
    assert f"'osp show {run_id} --all' lists all" in shown


def test_completed_items_are_summed_up_and_a_failed_one_keeps_its_row(run, show_in_terminal):
    shown = show_in_terminal(run("one_bad"))
    assert re.search(r"^1\.1\.1 … +step +parse +97 completed", shown, re.MULTILINE)
    assert re.search(r"^1\.98\.1 +step +parse +failed", shown, re.MULTILINE)


def test_a_long_input_and_result_say_how_to_see_them(run, show_in_terminal):
    shown = show_in_terminal(run("good"))
    assert ("--value input' prints all" in shown, "--value result' prints all" in shown) == (True, True)


def test_a_frequent_error_does_not_hide_a_rare_one(run, show_in_terminal):
    assert "item [100] (parse: TypeError" in show_in_terminal(run("one_other"))


def test_all_lists_every_step_and_failed_item(run, show_in_terminal):
    shown = show_in_terminal(run("many_bad"), "--all")
    assert len(re.findall(r"^1\.\d+\.1 ", shown, re.MULTILINE)) == 100
    assert len(re.findall(r"^  item \[", shown, re.MULTILINE)) == 50


def test_a_pipe_gets_status_error_and_failed_items_first_and_then_every_row(run, osp):
    lines = osp("show", run("one_bad")).out.splitlines()
    assert [line.partition(":")[0] for line in lines[:4]] == ["Run", "Workflow", "Status", "Error"]
    assert "  item [97]: path=bad97.csv (parse: ValueError: no header)" in lines[:7]
    assert [line.count("\t") for line in lines if "\t" in line] == [6] * 98


@pytest.mark.parametrize(("name", "item"), [("collected", "item [97]"), ("loop", "step 98")])
def test_collected_failures_and_those_of_a_loop_are_listed(run, osp, name, item):
    assert f"Failed items (1):\n  {item}: path=bad97.csv (" in osp("show", run(name)).out


def test_a_request_has_its_records_in_a_table(run, osp):
    run("records")
    shown = osp("show", osp("inbox", "--json").json["id"]).out
    assert re.findall(r"^  (\d+) +ann$", shown, re.MULTILINE) == [str(number) for number in range(60)]


def test_the_prompt_has_every_record_in_a_real_terminal(run, folder):
    with OnTerminal(folder, "run", "batch.py:records") as terminal:
        terminal.expect("  |   59  ann\n")
        terminal.expect("Approve?")
        terminal.type("y\n")
        assert terminal.end() == 0
