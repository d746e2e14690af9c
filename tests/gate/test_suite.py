"""The slices of the real suite: together they are all of it, and each has the core."""

import fcntl
import pickle

import pytest

from tests.agents.conftest import skip_without_frameworks
from tests.files import ROOT, own_files
from tests.gate.core import CORE, SMOKE_TEST_BY_AREA, catcher_of
from tests.gate.listing import collect
from tests.gate.rotation import SLICES
from tests.gate.selection import select
from tests.gate.sets import may_have_tests_of
from tests.gate.stages import STAGES, stages_of_gate
from tests.lab import golden
from tests.lab.bugs import BUGS
from tests.releases import dumps
from tests.releases.catalog import RECORDED, RELEASES, require_recordings
from tests.releases.upgrades import UPGRADES

pytestmark = pytest.mark.agents  # the whole suite cannot be collected without the frameworks

STORED_RUNS = "tests/releases/test_databases.py::test_stored_runs_finish_with_the_results_and_effects_of_their_release"
STORED_AGENTS = "tests/agents/test_recorded_runs.py::test_stored_agents_finish_as_they_do_with_their_release"
STORED_TASKS = "tests/celery/test_recorded_tasks.py::test_stored_tasks_finish_as_they_do_with_their_release"


@pytest.fixture(scope="module")
def suite(tmp_path_factory, worker_id):
    """Collecting takes many seconds, so the first worker does it for all."""
    skip_without_frameworks()
    require_recordings()
    if worker_id == "master":
        return collect("tests")
    shared = tmp_path_factory.getbasetemp().parent / "suite.pickle"
    with shared.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not shared.exists():
            shared.write_bytes(pickle.dumps(collect("tests")))
    return pickle.loads(shared.read_bytes())


def ids_run_by(stage, number, suite):
    cases = [case for case in suite if case.set_name == stage.set_name]
    return select(cases, number) if stage.is_sliced else {case.id for case in cases}


@pytest.fixture(scope="module")
def slices(suite):
    return [
        set().union(*(ids_run_by(stage, number, suite) for stage in stages_of_gate(number))) for number in range(SLICES)
    ]


@pytest.fixture(scope="module")
def in_every_slice(suite, slices):
    ids = set.intersection(*slices)
    return {name for case in suite if case.id in ids for name in case.names}


def test_the_slices_together_are_the_whole_suite(suite, slices):
    assert set.union(*slices) == {case.id for case in suite if case.set_name not in {"long", "windows"}}


def test_the_full_run_has_every_test(suite):
    assert {case.set_name for case in suite} <= {stage.set_name for stage in STAGES}


def test_every_slice_has_all_quick_and_medium_tests(suite, in_every_slice):
    assert {case.id for case in suite if case.set_name in {"quick", "medium"}} <= in_every_slice


def test_each_file_with_a_medium_test_has_a_quick_one(suite):
    quick, medium = ({case.file for case in suite if case.set_name == name} for name in ("quick", "medium"))
    assert medium <= quick


def test_the_quick_tests_stay_few(suite):
    assert sum(case.set_name == "quick" for case in suite) <= 1_500, "make the sample of tests/gate/plugin.py smaller"


def test_every_test_file_is_collected(suite):
    files = {path.relative_to(ROOT).as_posix() for path in own_files(ROOT / "tests", "**/test_*.py")}
    assert files == {case.file for case in suite}


def test_each_set_imports_all_files_that_have_its_tests(suite):
    pairs = {(case.set_name, case.file) for case in suite}
    assert [(name, file) for name, file in pairs if not may_have_tests_of(name, ROOT / file)] == []


def test_every_slice_has_each_entry_of_the_core(in_every_slice):
    assert sorted(CORE - in_every_slice) == []


def test_every_slice_has_the_catcher_of_each_mutant(in_every_slice):
    assert [bug.name for bug in BUGS if catcher_of(bug.caught_by) not in in_every_slice] == []


def test_every_slice_finishes_the_stored_runs_of_each_release(in_every_slice):
    finished = " ".join(
        name for name in in_every_slice if name.startswith("tests/releases/test_databases.py::test_stored")
    )
    dumps = [f"sqlite-{release} stored by {release}" for release in RELEASES]
    dumps += [f"postgres-{release} stored by {release}" for release in RELEASES[1:]]  # the first had only SQLite
    assert [dump for dump in dumps if dump not in finished] == []


def is_opened(dump, ids):
    """Whether one of the cases finishes the runs of a recorded database."""
    release, kind, name = *dump.relative_to(RECORDED).parts[:2], dumps.name_of(dump)
    if kind == "stages":  # the small share of the harness goes through the list of stages, each with its schema
        replayed = {(version, f"{stage.name}.sql") for version, stage in golden.kept()[: golden.HARNESS.small]}
        replayed |= {(version, "schema.sql") for version, _ in replayed}
        has_case = "tests/lab/test_small_shares.py::test_a_small_share_of_a_harness_holds[golden]" in ids
        return has_case and (release, name) in replayed
    id_by_kind = {
        "databases": f"{STORED_RUNS}[{name} stored by {release}]",
        "agents": f"{STORED_AGENTS}[{release}]" if name == "sqlite" else None,
        "celery": f"{STORED_TASKS}[{release}-{name}]",
    }
    return id_by_kind.get(kind) in ids


def test_every_recorded_database_is_opened(suite):
    ids, recorded = {case.id for case in suite}, own_files(RECORDED, "**/*.sql*")
    assert recorded
    assert [dump for dump in recorded if not is_opened(dump, ids)] == []


def test_every_upgrade_between_two_releases_is_opened(suite):
    ids = {case.id for case in suite}
    assert [upgrade for upgrade in UPGRADES if not is_opened(upgrade.dump, ids)] == []


def test_each_agent_adapter_has_a_smoke_test():
    adapters = {path.stem for path in own_files(ROOT / "src/osprotocol/agents", "[a-z]*.py")} - {"consent", "policy"}
    files = {test.partition("::")[0] for test in SMOKE_TEST_BY_AREA.values()}
    assert [name for name in adapters if f"tests/agents/test_{name}.py" not in files] == []


@pytest.mark.parametrize(
    ("changed", "file"),
    [
        ("tests/conformance/scenarios/hosting.py", "tests/postgres/test_conformance.py"),
        ("docs/tasks.md", "tests/docs/test_blocks.py"),
    ],
)
def test_a_scenario_or_a_page_counts_as_a_test_file(suite, changed, file):
    cases = [case for case in suite if case.file == file]
    assert select(cases, 0, [changed]) > select(cases, 0)
