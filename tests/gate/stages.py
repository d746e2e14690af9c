"""The stages of `make gate` and `make test-full`. Each is a make target."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from fnmatch import fnmatch

from tests.files import ROOT, own_files
from tests.gate.listing import collect
from tests.gate.rotation import SLICES


class UnknownAreaError(Exception):
    """No folder of tests has that name."""


@dataclass(frozen=True)
class Stage:
    """A make target, and when it runs.

    Attributes:
        target: its name in the Makefile.
        set_name: the set of tests that it runs, if any.
        is_sliced: the gate runs a slice of it, instead of all of it.
        turns: the slices in which the gate runs it, modulo `SLICES`.
        watches: patterns of paths. If one has changed, the gate runs the stage out of turn.
        areas: `make test-full` runs all of the stage for these.
        selection: the arguments with which pytest narrows it.
    """

    target: str
    set_name: str | None = None
    is_sliced: bool = False
    turns: Collection[int] = range(SLICES)
    watches: tuple[str, ...] = ()
    areas: tuple[str, ...] = ()
    selection: tuple[str, ...] = ()


STAGES = (
    Stage("test", "quick"),
    Stage("check"),
    Stage("test-wheel"),
    Stage("test-counts", "counts"),
    Stage("test-slow", "slow", is_sliced=True),
    Stage("test-postgres", "postgres", is_sliced=True, areas=("postgres",)),
    # This installs the agent frameworks, so the stages above show that nothing else needs them.
    Stage("test-agents", "agents", is_sliced=True, areas=("agents",)),
    Stage("test-search", turns=[1], watches=("*.md", "docs/site/*", "tests/docs/search.py"), areas=("docs",)),
    Stage("check-workflow", turns=[1], watches=(".github/*",)),
    Stage(
        "test-environments", turns=[2], watches=(".ci/environments", "tests/environments/*"), areas=("environments",)
    ),
    Stage("test-django-newest", turns=[3], watches=(".ci/newest-django",), areas=("django",)),
    Stage("test-agent-protocols", turns=[4], watches=("tests/server/agents/suite*",), areas=("agents", "server")),
    Stage("test-sign-in", "provider", turns=[5], watches=("tests/browser/test_company.py", "src/*/sso/*")),
    Stage("test-agents-newest", turns=[6], watches=(".ci/newest-agents",), areas=("agents",)),
    Stage("test-image", "image", turns=[7], watches=("tests/deploy/test_image.py", "deploy/*")),
    Stage("test-psycopg-oldest", turns=[0], areas=("postgres",)),
    Stage("check-macos", turns=[0], areas=("platforms",)),
    Stage("test-long", "long", turns=[]),
)


def stages_of_gate(number: int, changed: Collection[str] = ()) -> list[Stage]:
    due = [stage for stage in STAGES if number % SLICES in stage.turns or _is_affected(stage, changed)]
    return [replace(stage, selection=(f"--slice={number}",)) if stage.is_sliced else stage for stage in due]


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
