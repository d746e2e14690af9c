"""pytest's options `--set`, `--slice` and `--celery`. Without them, what you name runs whole."""

import inspect
from collections import Counter
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.celery.versions import NEWEST, VERSIONS, version_of_slice
from tests.gate.listing import case_of, set_of_item, write_cases
from tests.gate.rotation import NoHistoryError, changed_files
from tests.gate.selection import select
from tests.gate.sets import ALWAYS_QUICK, MARK_BY_FOLDER, SETS, STRIDE, may_have_tests_of

_UNMARKED_BY_FILE = pytest.StashKey[Counter[Path]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("osprotocol's suite")
    group.addoption("--set", choices=SETS, help="run only this set; the default is quick, unless you name tests")
    group.addoption("--slice", type=int, metavar="NUMBER", help="run only what the gate runs in this slice")
    group.addoption(
        "--celery", choices=VERSIONS, help="run tests/celery on this version, not the slice's or the newest"
    )
    group.addoption("--list-cases", type=Path, metavar="FILE", help="write the selected tests to a file, as JSON")


def _wanted_set(config: pytest.Config) -> str | None:
    names_tests = config.option.file_or_dir or config.option.keyword or config.option.markexpr
    return config.option.set or (None if names_tests else "quick")


def _celery_version(config: pytest.Config) -> str:
    if config.option.celery:
        return config.option.celery
    return NEWEST if config.option.slice is None else version_of_slice(config.option.slice)


@pytest.fixture(scope="session")
def celery_version(pytestconfig: pytest.Config) -> str:
    """The version on which the scenarios of the bridge run, such as "5.4"."""
    return _celery_version(pytestconfig)


def pytest_report_header(config: pytest.Config) -> list[str]:
    lines = []
    if wanted := _wanted_set(config):
        lines.append(f"Only the {wanted} tests. To run all tests of a file, name it without --set.")
    if config.option.slice is not None:
        lines.append(f"Only slice {config.option.slice}, the core and changed tests.")
    if (version := _celery_version(config)) != NEWEST:
        lines.append(f"The bridge's scenarios run with --celery={version}.")
    return lines


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    wanted = _wanted_set(config)
    if wanted and not may_have_tests_of(wanted, collection_path):
        return True
    return None  # False would overrule pytest's own reasons to ignore it


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem(obj: object) -> Generator[None, object, object]:
    """Of an async test's parameter sets, all but a sample are slow, since nearly each one creates a database."""
    items = yield
    if inspect.iscoroutinefunction(obj) and isinstance(items, list):
        for index, item in enumerate([one for one in items if not one.get_closest_marker("slow")]):
            if index % STRIDE:
                item.add_marker("slow")
    return items


def pytest_itemcollected(item: pytest.Item) -> None:
    """Gives each test the mark of its folder. Of a file's tests that are then in no set, only a sample stays quick."""
    for folder in item.listchain():
        if mark := MARK_BY_FOLDER.get(folder.path):
            item.add_marker(mark)
    if set_of_item(item) == "quick" and item.path not in ALWAYS_QUICK:
        unmarked_by_file = item.config.stash.setdefault(_UNMARKED_BY_FILE, Counter())
        if unmarked_by_file[item.path] % STRIDE:
            item.add_marker("medium")
        unmarked_by_file[item.path] += 1


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = _wanted_set(config)
    cases = [case_of(item) for item in items if wanted in (None, set_of_item(item))]
    if config.option.slice is None:
        selected = {case.id for case in cases}
    else:
        selected = select(cases, config.option.slice, _known_changes())
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in selected])
    items[:] = [item for item in items if item.nodeid in selected]


def _known_changes() -> frozenset[str]:
    try:
        return changed_files()
    except NoHistoryError:
        return frozenset()  # the gate says so, at its start and in its summary


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    options = item.config.option
    is_asked_for = options.set or options.markexpr
    if not is_asked_for and set_of_item(item) == "long":
        pytest.skip("a long test, which can take minutes; add --set long to run it")


def pytest_collection_finish(session: pytest.Session) -> None:
    if file := session.config.option.list_cases:
        write_cases(session.items, file)
