"""Which tests of a set a slice runs."""

from collections import defaultdict
from collections.abc import Collection, Iterable
from fnmatch import fnmatch
from zlib import crc32

from tests.gate.core import CORE
from tests.gate.listing import Case
from tests.gate.rotation import SLICES

_COSTLY = frozenset(
    f"tests/{name}"
    for name in (
        "blocking", "browser", "celery", "cli", "crash", "deploy", "deploys", "django", "docs", "examples", "lab",
        "model", "processes", "releases", "oracle/test_plain_python.py", "server/routes/test_schemathesis.py",
    )
)  # fmt: skip
"""Most of their slow tests start processes, or search for many seconds."""
_MIGRATIONS = "src/osprotocol/*/sql/version_*.sql"


def select(cases: Collection[Case], number: int, changed: Collection[str] = ()) -> set[str]:
    """Return the ids of the core, of changed tests, of the slice's own share, and of a sample of the cheap tests."""
    required = {*CORE, *changed}
    if any(fnmatch(path, _MIGRATIONS) for path in changed):
        required.add("tests/releases")
    selected = {case.id for case in cases if case.is_in(required) or _has_its_turn(case, number)}
    for ids in _cheap_functions(cases):
        if selected.isdisjoint(ids):
            selected.add(ids[number % len(ids)])
    return selected


def _has_its_turn(case: Case, number: int) -> bool:
    # A hash, so that adding a test moves no other one to a slice that has just run.
    return crc32(case.id.encode()) % SLICES == number % SLICES


def _cheap_functions(cases: Iterable[Case]) -> list[list[str]]:
    """Return the parameter sets of each slow function outside the costly folders."""
    ids_by_function = defaultdict(list)
    for case in cases:
        if case.set_name == "slow" and not case.is_in(_COSTLY):
            ids_by_function[case.function].append(case.id)
    return [sorted(ids) for ids in ids_by_function.values()]
