"""On SQLite, a run has the result and the effects of plain Python, or says why it cannot."""

from collections.abc import Iterator

import pytest

from tests.oracle.cases import Case
from tests.oracle.driver import Work
from tests.oracle.elsewhere import other_processes
from tests.oracle.programs import FOCUSES
from tests.oracle.search import Oracle, search
from tests.oracle.table import USES
from tests.oracle.values import GROUPS
from tests.warm import keep_all_warm

TABLE = {
    f"{use.__name__}-{number}-{kind.annotation}": programs
    for number, kind in enumerate(kind for group in GROUPS for kind in group)
    for use in USES
    if (programs := list(use(kind)))
}


@pytest.fixture(scope="module")
def elsewhere() -> Iterator[Work]:
    with other_processes() as work:
        yield work


@pytest.mark.parametrize("focus", FOCUSES)
@pytest.mark.slow
def test_generated_programs_do_what_plain_python_does(focus: str) -> None:
    oracle = Oracle()
    search(oracle.check_trial, focus, 10)
    assert oracle.reached["completed"] > oracle.reached["cases"] / 2


@pytest.mark.slow
def test_warm_runs_do_what_plain_python_does(monkeypatch: pytest.MonkeyPatch) -> None:
    reclaimed = keep_all_warm(monkeypatch)
    search(Oracle().check_trial, "races", 10)
    assert reclaimed


@pytest.mark.slow
def test_a_kill_at_each_commit_in_turn_changes_nothing() -> None:
    oracle = Oracle()
    search(oracle.check_every_commit, "anything", 4)
    assert oracle.reached["kills"] > oracle.reached["programs"]


@pytest.mark.slow
def test_a_process_with_another_hash_seed_continues_a_run(elsewhere: Work) -> None:
    oracle = Oracle(work=elsewhere)
    search(oracle.check_trial, "sets", 25)
    assert oracle.reached["kills"]


@pytest.mark.slow
@pytest.mark.parametrize("cell", TABLE)
def test_a_kind_of_value_behaves_as_in_plain_python(cell: str) -> None:
    assert all(Oracle().check(Case(program, parks=True)).endings for program in TABLE[cell])
