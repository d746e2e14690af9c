"""`osp run --each` and `--at`: many runs, and runs that begin later."""

from pathlib import Path

import pytest

from osprotocol._foundation import limits
from tests.cli.conftest import Osp


def test_each_line_of_a_file_starts_a_run(osp: Osp, folder: Path) -> None:
    """Values where one argument is enough, else named fields; with a key a second call starts nothing."""
    (folder / "rows.jsonl").write_text('"a"\n{"word": "b\u2028c"}\n\n"d"\n', encoding="utf-8")
    words = ("run", "flow.py:echo", "--each", "rows.jsonl", "--key", "import", "--label", "kind=import")
    ids = osp(*words).out.split()
    assert osp(*words, "--json").json == {"runIds": ids}
    assert {run["status"] for run in osp("list", "--label", "kind=import", "--json").lines} == {"pending"}
    assert [osp("show", one, "--json").json["input"]["word"] for one in ids] == ["a", "b\u2028c", "d"]


@pytest.mark.parametrize(
    ("text", "words", "told"),
    [
        ('"a"\n{"wrd": "b"}\n', (), "line 2 of rows.jsonl"),
        ('"a"\nb\n', (), "line 2 of rows.jsonl"),
        ('"a"\n', ("x",), "remove 'x'"),
        ("1\n" * limits.MANY_STARTS, (), "line 1 of rows.jsonl"),
        ('"a"\n' * (limits.MANY_STARTS + 1), (), "MANY_STARTS"),
    ],
)
def test_where_one_line_is_wrong_nothing_starts(
    osp: Osp, folder: Path, text: str, words: tuple[str, ...], told: str
) -> None:
    """One line says which."""
    (folder / "rows.jsonl").write_text(text, encoding="utf-8")
    said = osp("run", "flow.py:echo", *words, "--each", "rows.jsonl")
    assert (said.code, said.out, len(said.err.splitlines()), told in said.err) == (2, "", 1, True)
    assert not (folder / ".osp").exists()


def test_a_run_begins_at_its_time(osp: Osp) -> None:
    """A duration counts from now; the command waits for the run's end as ever."""
    assert osp("run", "flow.py:echo", "--at", "20ms").out == "hello\n"
    run_id = osp("run", "flow.py:echo", "--at", "2999-01-01T09:00+01:00", "--detach").out.strip()
    assert osp("show", run_id, "--json").json["startAt"] == "2999-01-01T08:00:00.000Z"
    assert "2999-01-01T08:00:00.000Z" in osp("show", run_id).out


@pytest.mark.parametrize("when", ["soon", "2999-01-01T09:00"])
def test_a_time_that_is_none_is_refused(osp: Osp, when: str) -> None:
    """Nor is one without a time zone taken."""
    said = osp("run", "flow.py:echo", "--at", when)
    assert (said.code, "--at" in said.err, len(said.err.splitlines())) == (2, True, 1)
