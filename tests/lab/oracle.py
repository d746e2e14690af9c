"""Generated workflows have the result and the effects of plain Python: the long search of `tests.oracle`.

A case is one seed of the generator. Its number also chooses what the programs are made of, and where they run.
"""

from contextlib import ExitStack
from functools import cache

from tests.lab.harness import Harness, Tally, Violation, main
from tests.oracle.driver import Work
from tests.oracle.elsewhere import other_processes
from tests.oracle.programs import FOCUSES
from tests.oracle.search import Databases, Departure, Oracle, search
from tests.postgres.harness import empty_databases
from tests.postgres.server import Server, find_binaries

_SHRINKS = 150
_ON_SQLITE, _ELSEWHERE, _ON_POSTGRES = "on SQLite", "with another hash seed", "on PostgreSQL"
_EVERY_COMMIT = "with a kill at every commit"
_WAYS = (_ON_SQLITE, _ON_SQLITE, _ON_SQLITE, _ELSEWHERE, _ON_POSTGRES, _EVERY_COMMIT)
_PROGRAMS = {_ON_SQLITE: 25, _ELSEWHERE: 25, _ON_POSTGRES: 12, _EVERY_COMMIT: 4}
_COUNTS = ("programs", "effects")
_resources = ExitStack()


@cache
def _postgres() -> Databases:
    binaries = find_binaries()
    if binaries is None:
        raise Violation("there is no PostgreSQL here; install the system's, or run make setup-postgres")
    return empty_databases(_resources.enter_context(Server(binaries)).url)


@cache
def _elsewhere() -> Work:
    return _resources.enter_context(other_processes())


def case(number: int, tally: Tally) -> None:
    """Programs of one focus, run in one way."""
    focus, way = list(FOCUSES)[number // len(_WAYS) % len(FOCUSES)], _WAYS[number % len(_WAYS)]
    oracle = Oracle()
    if way == _ON_POSTGRES:
        oracle.databases = _postgres()
    elif way == _ELSEWHERE:
        oracle.work = _elsewhere()
    check = oracle.check_every_commit if way == _EVERY_COMMIT else oracle.check_trial
    try:
        search(check, focus, _PROGRAMS[way], number=number, shrinks=_SHRINKS)
    except Departure as departure:
        raise Violation(f"# {way}\n{departure}") from None
    tally.count("executions", oracle.reached.pop("cases"))
    tally.mark(way, oracle.reached["programs"])
    for name, times in oracle.reached.items():
        (tally.count if name in _COUNTS else tally.mark)(name, times)


def _finish(tally: Tally) -> None:
    _resources.close()
    _postgres.cache_clear()
    _elsewhere.cache_clear()


HARNESS = Harness(
    name="oracle",
    title="generated workflows do what plain Python does",
    case=case,
    full=60,
    small=1,
    share=15,
    quotas={
        _ON_SQLITE: 700,
        _ELSEWHERE: 200,
        _ON_POSTGRES: 100,
        _EVERY_COMMIT: 30,
        "completed": 3_000,
        "kills": 1_000,
        "retries": 500,
        "late workers": 100,
        "attention": 10,
        "failed": 10,
    },
    small_marks=("completed", "kills"),
    finish=_finish,
)

if __name__ == "__main__":
    main(HARNESS)
