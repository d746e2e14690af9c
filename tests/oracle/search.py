"""Looks for a program that an engine runs differently from plain Python, and makes it as small as it can."""

import itertools
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field, replace
from unittest import mock

from hypothesis import HealthCheck, Phase, Verbosity, given, seed, settings
from hypothesis import strategies as st
from hypothesis.errors import Flaky
from hypothesis.internal.conjecture.providers import HypothesisProvider

from tests.lab.memory_disk import folder_in_memory
from tests.oracle.cases import Case, Program, Stop
from tests.oracle.driver import History, Work, history_of, work
from tests.oracle.programs import FOCUSES, programs
from tests.oracle.reference import Expected, expected_of
from tests.oracle.verdict import difference

Databases = Callable[[], AbstractContextManager[str]]
"""Gives the path or URL of an empty database."""

_DOWNTIMES = (1_000, 4, 0)
_PLACES = st.integers(0, 99)
# After ten examples, Hypothesis mostly varies those that it has made. New seeds reach more kinds of programs.
_BATCH = settings(
    max_examples=10,
    database=None,
    deadline=None,
    phases=(Phase.generate, Phase.shrink),
    suppress_health_check=list(HealthCheck),
    report_multiple_bugs=False,
    verbosity=Verbosity.quiet,
)


class Departure(AssertionError):
    """An engine has departed from plain Python. The text has the program and the difference."""


@contextmanager
def sqlite() -> Iterator[str]:
    """A new SQLite file."""
    with folder_in_memory() as folder:
        yield str(folder / "runs.db")


@dataclass(frozen=True)
class Trial:
    """A program, and how it is disturbed. Places are percentages of the commits or waits of an undisturbed run.

    Attributes:
        kills: for each, its place and whether the commit reaches the database.
        absence: the place of the wait at which the worker leaves, and the seconds until the next one comes.
    """

    program: Program
    callers: int
    parks: bool
    kills: list[tuple[int, bool]]
    absence: tuple[int, int]

    @property
    def case(self) -> Case:
        """The program, undisturbed and in memory."""
        return Case(self.program, 1 if self.program.ends_outage else self.callers)


def trials(focus: str) -> st.SearchStrategy[Trial]:
    return st.builds(
        Trial,
        programs(FOCUSES[focus]),
        callers=st.sampled_from((1, 1, 1, 3)),
        parks=st.booleans(),
        kills=st.lists(st.tuples(_PLACES, st.booleans()), min_size=1, max_size=2),
        absence=st.tuples(_PLACES, st.sampled_from(_DOWNTIMES)),
    )


@dataclass
class Oracle:
    """Checks cases on one engine.

    Attributes:
        databases: where runs are stored.
        work: where workers live. Default: in this process.
        reached: how often each thing has happened in the cases that held.
    """

    databases: Databases = sqlite
    work: Work = work
    reached: Counter[str] = field(default_factory=Counter)

    def check(self, case: Case, expected: Expected | None = None) -> History:
        """Run one case.

        Raises:
            Departure: the engine did not do what plain Python does.
        """
        expected = expected or expected_of(case)
        with self.databases() as database:
            history = history_of(case, database, self.work)
        if (found := difference(case.program, expected, history)) is not None:
            raise Departure(f"{case}\n\n{found}")
        self.reached.update(ending.status for ending in history.endings)
        self.reached.update(cases=1, effects=len(history.ledger), kills=len(history.killed))
        self.reached.update(retries=history.is_retried)
        self.reached["late workers"] += any(stop.downtime for stop in case.stops) and history.workers > 1
        return history

    def check_trial(self, trial: Trial) -> None:
        """Run a program in memory, parked at every wait, with kills, and with a worker that comes late."""
        case = trial.case
        expected = expected_of(case)
        histories = [self.check(case, expected)]
        waits = histories[0].waits
        histories.append(self.check(replace(case, parks=True), expected) if waits else histories[0])
        case, commits = replace(case, parks=trial.parks), histories[trial.parks].commits
        kills = [Stop(_kill(after), 1 + commits * place // 100) for place, after in trial.kills]
        self.check(replace(case, stops=tuple(kills)), expected)
        if waits:
            place, downtime = trial.absence
            stop = Stop("at wait", 1 + waits * place // 100, 0 if trial.program.needs_worker else downtime)
            self.check(replace(case, stops=(stop,)), expected)
        self.reached["programs"] += 1

    def check_every_commit(self, trial: Trial) -> None:
        """Run a program with a kill before each commit in turn, and with one after each."""
        case = replace(trial.case, parks=trial.parks)
        expected = expected_of(case)
        for after in (False, True):
            for number in itertools.count(1):
                if not self.check(replace(case, stops=(Stop(_kill(after), number),)), expected).killed:
                    break
        self.reached["programs"] += 1


def _kill(after: bool) -> str:
    return "after commit" if after else "before commit"


class _Enough(BaseException):
    """Ends a search. Hypothesis would go on shrinking for minutes."""


def _no_constant(*args: object, **kwargs: object) -> None:
    return None


def search(check: Callable[[Trial], None], focus: str, examples: int, *, number: int = 0, shrinks: int = 400) -> None:
    """Check generated programs. The same `number` gives the same ones.

    Args:
        check: a method of `Oracle`.
        focus: one of `FOCUSES`.
        examples: how many programs.
        number: the seed.
        shrinks: how many smaller programs are tried after a departure.

    Raises:
        Departure: for the smallest program found. Any other error of `check` counts as one.
    """
    checked: list[Trial] = []
    departures: list[str] = []
    tries = itertools.count(1)

    def holds(trial: Trial) -> None:
        if next(tries) > shrinks if departures else len(checked) == examples:
            raise _Enough
        if not departures:
            if trial in checked:
                return
            checked.append(trial)
        try:
            check(trial)
        except Departure as departure:
            departures.append(str(departure))
            raise
        except Exception as error:
            departures.append(f"{trial.case}\n\n{traceback.format_exc()}")
            raise Departure from error

    # Hypothesis also draws the constants of all imported modules, so any change of the code would change the programs.
    without_constants = mock.patch.object(HypothesisProvider, "_maybe_draw_constant", _no_constant)
    with without_constants, suppress(Departure, Flaky, _Enough):
        for batch in itertools.count():
            seed(f"{focus} {number} {batch}")(_BATCH(given(trials(focus))(holds)))()
    if departures:
        raise Departure(f"# example {len(checked)} of {focus!r}, seed {number}\n{min(departures, key=len)}")
