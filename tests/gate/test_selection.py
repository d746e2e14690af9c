"""Which tests and stages a slice has."""

from collections import Counter

import pytest

from tests.files import ROOT
from tests.gate.listing import Case
from tests.gate.rotation import SLICES
from tests.gate.selection import select
from tests.gate.stages import STAGES, UnknownAreaError, stages_of_area, stages_of_gate


def cases_in(file, count=80):
    return [Case(f"{file}::test_it[{number}]", "slow") for number in range(count)]


def targets(stages):
    return [stage.target for stage in stages]


@pytest.mark.parametrize("first", [0, 13])
def test_a_costly_test_runs_once_in_a_round(first):
    cases = cases_in("tests/celery/test_any.py")
    runs = Counter(test for number in range(first, first + SLICES) for test in select(cases, number))
    assert runs == Counter(case.id for case in cases)


def test_a_new_test_moves_no_other_to_another_slice():
    cases = cases_in("tests/celery/test_any.py")
    assert select(cases, 3) - {cases[0].id} == select(cases[1:], 3)


def test_a_cheap_function_runs_in_every_slice():
    cases = cases_in("tests/values/test_any.py", 2)
    assert all(select(cases, number) for number in range(SLICES))


def test_a_changed_test_file_runs_whole():
    changed, other = cases_in("tests/cli/test_a.py"), cases_in("tests/cli/test_b.py")
    assert select(changed + other, 0, ["tests/cli/test_a.py"]) == {case.id for case in changed} | select(other, 0)


@pytest.mark.parametrize("engine", ["_sqlite", "_postgres"])
def test_a_new_migration_runs_all_tests_of_releases(engine):
    migration = next(ROOT.glob(f"src/osprotocol/{engine}/sql/version_*.sql")).relative_to(ROOT).as_posix()
    cases = cases_in("tests/releases/test_any.py")
    assert len(select(cases, 0, [migration])) == len(cases)


@pytest.mark.parametrize("number", range(SLICES))
def test_every_gate_begins_with_the_quick_tests_types_and_the_wheel(number):
    assert targets(stages_of_gate(number))[:3] == ["test", "check", "test-wheel"]


def test_every_stage_but_the_long_tests_older_celery_and_windows_has_a_turn():
    in_a_round = {target for number in range(SLICES) for target in targets(stages_of_gate(number))}
    assert set(targets(STAGES)) - in_a_round == {"test-long", "test-celery-older", "test-windows"}


def test_no_changed_file_brings_windows_into_the_gate():
    changed = [".ci/wine", "src/osprotocol/_foundation/systems/windows.py", "tests/platforms/windows/conftest.py"]
    assert not any("test-windows" in targets(stages_of_gate(number, changed)) for number in range(SLICES))


def test_every_gate_runs_its_slice_of_the_last_releases_scenarios():
    stages = [stage for number in range(SLICES) for stage in stages_of_gate(number)]
    selections = [stage.selection for stage in stages if stage.target == "test-last-release"]
    assert selections == [(f"--slice={number}",) for number in range(SLICES)]


def test_one_slice_uses_the_newest_agent_frameworks():
    assert sum("test-agents-newest" in targets(stages_of_gate(number)) for number in range(SLICES)) == 1


def test_the_newest_frameworks_get_another_slice_in_each_round():
    stages = [stage for number in range(2 * SLICES) for stage in stages_of_gate(number)]
    selections = [stage.selection for stage in stages if stage.target == "test-agents-newest"]
    assert selections == [("--slice=0",), ("--slice=1",)]


def test_a_stage_runs_out_of_turn_if_its_files_change():
    assert all("test-image" in targets(stages_of_gate(number, ["deploy/Dockerfile"])) for number in range(SLICES))


def test_every_stage_is_a_make_target():
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    assert [target for target in targets(STAGES) if f"\n{target}:" not in makefile] == []


@pytest.mark.slow
def test_an_area_has_its_folder_its_namesakes_and_its_own_stages():
    selection_by_target = {stage.target: stage.selection for stage in stages_of_area("django")}
    assert "tests/django/test_app.py" in selection_by_target["test-slow"]
    assert "tests/postgres/test_django_connections.py" in selection_by_target["test-postgres"]
    assert "test-django-newest" in selection_by_target
    assert "test-agents" not in selection_by_target


def test_an_unknown_area_is_rejected_with_the_known_ones():
    with pytest.raises(UnknownAreaError, match=r"no area 'cellery'.* celery, "):
        stages_of_area("cellery")
