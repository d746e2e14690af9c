"""The stages of `make gate` and `make test-full`. Each is a make target."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from fnmatch import fnmatch
from functools import partial
from typing import Literal

from tests.files import ROOT, own_files
from tests.gate.listing import collect
from tests.gate.rotation import SLICES
from tests.releases.catalog import missing_history


class UnknownAreaError(Exception):
    """No folder of tests has that name."""


@dataclass(frozen=True)
class Stage:
    """A make target, and when it runs.

    Attributes:
        target: its name in the Makefile.
        set_name: the set of tests that it runs, if any.
        lane: stages that use one core run one by one in the background, beside those in the foreground. A stage that
            runs alone waits for them.
        is_sliced: the gate runs a slice of it, instead of all of it.
        turns: the slices in which the gate runs it, modulo `SLICES`.
        watches: patterns of paths. If one has changed, the gate runs the stage out of turn.
        areas: `make test-full` runs all of the stage for these.
        selection: the arguments with which pytest narrows it.
        reason_to_skip: returns why the stage cannot run in this checkout, or None.
    """

    target: str
    set_name: str | None = None
    lane: Literal["alone", "foreground", "background"] = "alone"
    is_sliced: bool = False
    turns: Collection[int] = range(SLICES)
    watches: tuple[str, ...] = ()
    areas: tuple[str, ...] = ()
    selection: tuple[str, ...] = ()
    reason_to_skip: Callable[[], str | None] = lambda: None


_background = partial(Stage, lane="background")

STAGES = (
    Stage("test", "quick"),
    _background("check"),
    _background("test-wheel"),
    _background("test-counts", "counts"),
    _background("check-macos", turns=[0], areas=("platforms",)),
    _background("check-workflow", turns=[1], watches=(".github/*",)),
    _background("test-search", turns=[1], watches=("*.md", "docgen/site/*", "tests/docs/search.py"), areas=("docs",)),
    _background("test-environments", turns=[2], watches=("*/environments*",), areas=("environments",)),
    _background("test-sign-in", "provider", turns=[5], watches=("tests/browser/test_company.py", "src/*/sso/*")),
    _background("test-image", "image", turns=[7], watches=("tests/deploy/test_image.py", "deploy/*")),
    Stage("test-medium", "medium", lane="foreground"),
    # The tests on PostgreSQL wait the most, so they leave room for the background.
    Stage("test-postgres", "postgres", lane="foreground", is_sliced=True, areas=("postgres",)),
    Stage("test-slow", "slow", lane="foreground", is_sliced=True),
    Stage(
        "test-last-release",
        lane="foreground",
        is_sliced=True,
        areas=("conformance", "releases"),
        reason_to_skip=missing_history,
    ),
    # This installs the agent frameworks, so the stages above show that nothing else needs them.
    Stage("test-agents", "agents", is_sliced=True, areas=("agents",)),
    Stage("test-psycopg-oldest", turns=[0], areas=("postgres",)),
    Stage("test-django-newest", turns=[3], watches=(".ci/newest-django",), areas=("django",)),
    Stage("test-agent-protocols", turns=[4], watches=("tests/server/agents/suite*",), areas=("agents", "server")),
    Stage("test-agents-newest", is_sliced=True, turns=[6], areas=("agents",)),
    Stage("test-windows", "windows", turns=[], areas=("platforms",)),  # not in the gate: Wine fails at random
    Stage("test-celery-older", turns=[], areas=("celery",)),  # in the gate, the slice chooses one version
    Stage("test-long", "long", turns=[]),
)


def stages_of_gate(number: int, changed: Collection[str] = ()) -> list[Stage]:
    due = [stage for stage in STAGES if number % SLICES in stage.turns or _is_affected(stage, changed)]
    return [_sliced(stage, number) if stage.is_sliced else stage for stage in due]


def _sliced(stage: Stage, number: int) -> Stage:
    if len(stage.turns) == 1:
        number //= SLICES  # or it would run the same slice in every round
    return replace(stage, selection=(f"--slice={number}",))


def _is_affected(stage: Stage, changed: Collection[str]) -> bool:
    return any(fnmatch(path, pattern) for path in changed for pattern in stage.watches)


def stages_of_area(area: str) -> list[Stage]:
    """Return the stages that belong to an area, and the others narrowed to the files that it has in their sets."""
    cases = collect(*_paths_of(area))
    stages = []
    for stage in STAGES:
        if area in stage.areas:
            stages.append(stage)
        elif files := {case.file for case in cases if case.set_name == stage.set_name}:
            stages.append(replace(stage, selection=tuple(sorted(files))))
    return stages


def _paths_of(area: str) -> list[str]:
    """An area is a folder of tests, with the files elsewhere that are named for it."""
    tests = ROOT / "tests"
    areas = sorted({path.relative_to(tests).parts[0] for path in own_files(tests, "*/**/*.py")})
    if area not in areas:
        raise UnknownAreaError(f"there is no area {area!r}; choose one of {', '.join(areas)}")
    namesakes = [path for path in own_files(tests, "**/test_*.py") if area in path.stem.split("_")]
    return [str(path) for path in (tests / area, *namesakes)]
