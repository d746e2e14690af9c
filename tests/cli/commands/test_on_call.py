"""Pauses, searches and prunes in the terminal, and input that would silently mean something else."""

import pytest

from osprotocol._foundation import limits
from tests.cli.conftest import Osp

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _task(folder):
    (folder / "oncall.py").write_text("from osprotocol import task\n@task\ndef ship(order: int) -> None: ...\n")


@pytest.fixture
def run_id(osp: Osp) -> str:
    return osp("run", "oncall.py:ship", "4711", "--detach", "-l", "c=acme").out.strip()


@pytest.mark.parametrize(("kind", "name"), [("queue", "default"), ("workflow", "ship")])
def test_one_command_pauses_and_one_resumes(osp: Osp, run_id: str, kind: str, name: str) -> None:
    assert osp(kind, "pause", name).out == f"{kind} {name} paused\n"
    assert f"osp {kind} resume {name}" in osp("show", run_id).out
    assert "is paused" in osp("run", "oncall.py:ship", "1", "--detach").err
    osp(kind, "resume", name)
    assert "is paused" not in osp("show", run_id).out


def test_a_search_of_arguments_states_its_period(osp: Osp, run_id: str) -> None:
    said = osp("list", "--arguments", "4711")
    assert (said.out.split()[0], said.out.split()[-1]) == (run_id, "order=4711")
    assert "last 24 hours" in said.err


def test_a_prune_names_what_remains_beside_its_usual_output(osp: Osp, run_id: str) -> None:
    said = osp("prune", "--older-than", "0s", "-l", "c=acme")
    assert (said.code, said.out, run_id in said.err) == (0, "0 runs deleted\n", True)


def test_no_command_drops_a_repeated_value(osp: Osp, run_id: str) -> None:
    both = ("list", "watch", "pause", "resume", "cancel", "retry", "failures", "prune --older-than 0s")
    lines = [f"{one} -w a --workflow=b" for one in (*both, "check oncall.py")]
    lines += [f"{one} -l c=a -l c=b" for one in (*both, "run oncall.py:ship 1")]
    for line in lines:
        said = osp(*line.split())
        assert (said.code, "one value" in said.err or "two values" in said.err) == (2, True), (line, said.err)
    assert run_id in osp("list", "-w", "ship", "-wship", "-l", "c=acme", "-l", "c=acme").out


def test_lines_are_counted_before_one_is_parsed(osp: Osp, folder) -> None:
    (folder / "many").write_text("not json\n\n" * (limits.MANY_STARTS + 1))
    assert "10,001, over the limit MANY_STARTS" in osp("run", "oncall.py:ship", "--each", "many").err


def test_an_oversized_file_is_not_parsed(osp: Osp, folder) -> None:
    with (folder / "big.json").open("wb") as file:
        file.write(b"not json " * 1_000)
        file.truncate(100 * limits.VALUE_BYTES)
    assert "over the limit of 64 MiB" in osp("run", "oncall.py:ship", "@big.json").err


@pytest.mark.parametrize("url", ["${DATABASE_URL}", "$db", "$(DB_URL)", "%DB_URL%", "{{ url }}", "sqlite:$DATA/x.db"])
def test_an_unexpanded_variable_is_no_database(osp: Osp, url: str) -> None:
    said = osp("run", "oncall.py:ship", "1", "--db", url)
    assert (said.code, "was not expanded" in said.err) == (2, True)


def test_an_existing_folder_may_look_like_a_variable(osp: Osp, folder) -> None:
    (folder / "$DATA").mkdir()
    assert osp("run", "oncall.py:ship", "1", "--db", "$DATA/5$.db").code == 0
