"""pytest's options `--set`, `--slice` and `--celery`. Without them, what you name runs whole."""

import inspect
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.celery.versions import NEWEST, VERSIONS, version_of_slice
from tests.gate.listing import case_of, write_cases
from tests.gate.rotation import NoHistoryError, changed_files
from tests.gate.selection import select
from tests.gate.sets import MARK_BY_FOLDER, QUICK_STRIDE, SETS, may_have_tests_of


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
    """Of an async test's parameter sets, only a sample is quick, since nearly each one creates a database."""
    items = yield
    if inspect.iscoroutinefunction(obj) and isinstance(items, list):
        for index, item in enumerate([one for one in items if not one.get_closest_marker("slow")]):
            if index % QUICK_STRIDE:
                item.add_marker("slow")
    return items


def pytest_itemcollected(item: pytest.Item) -> None:
    """Gives each test the mark of its folder."""
    for folder in item.listchain():
        if mark := MARK_BY_FOLDER.get(folder.path):
            item.add_marker(mark)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = _wanted_set(config)
    cases = [case for case in map(case_of, items) if wanted in (None, case.set_name)]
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
    if not is_asked_for and case_of(item).set_name == "long":
        pytest.skip("a long test, which can take minutes; add --set long to run it")


def pytest_collection_finish(session: pytest.Session) -> None:
    if file := session.config.option.list_cases:
        write_cases(session.items, file)
