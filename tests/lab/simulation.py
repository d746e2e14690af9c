"""Simulation: the real engine on seeded event loops with virtual time.

Several processes share one file in one thread. Which of them goes on, when time passes, what fails, who dies, is
stopped or has a wrong clock, and what people do, follows from the number of the case. What a number does changes with
the story; so each bug that was found here has a plain test of its scenario as well, in tests/engine.

Of every 400 cases, the first 300 put a few features under many faults, the last 100 of them with limits on steps. The
others are crossings: they draw from every feature, and count which pairs of them met.
"""

import asyncio
import gc
from collections import Counter
from collections.abc import Callable

from tests.lab.harness import Harness, Tally, Violation, main
from tests.lab.sim.crossings.features import FEATURES, features_of
from tests.lab.sim.crossings.pairs import Coverage
from tests.lab.sim.crossings.story import Crossing
from tests.lab.sim.story import Story

_STORIES, _CROSSINGS = 300, 100
_FIRST_WITH_STEP_LIMITS = 200
_BLOCK = _STORIES + _CROSSINGS
_MOST_EXTRA = 40
_coverage = Coverage(FEATURES)


def case_of_crossing(number: int) -> int:
    """Return the case that is the crossing of that number."""
    return number // _CROSSINGS * _BLOCK + _STORIES + number % _CROSSINGS


def _story_of(number: int) -> Story | Crossing:
    block, place = divmod(number, _BLOCK)
    if place < _STORIES:
        return Story(f"simulation {block * _STORIES + place}", has_step_limits=place >= _FIRST_WITH_STEP_LIMITS)
    crossing = block * _CROSSINGS + place - _STORIES
    return Crossing(f"crossing {crossing}", features_of(crossing))


def case(number: int, tally: Tally) -> None:
    """One schedule."""
    trace(number, tally)


def trace(number: int, tally: Tally) -> int:
    """One schedule; gives a number that stands for everything that was committed in it, in order."""
    story = _story_of(number)
    try:
        play(story, tally)
    finally:
        if isinstance(story, Crossing):
            tally.count("crossings")
            _coverage.add(story.ledger.meetings)
    return story.world.trace


def play(story: Story | Crossing, tally: Tally) -> None:
    """Tell a story, check it, and count what it reached."""
    gc.disable()  # when an object goes is not to depend on what else this process did
    try:
        story.tell()
        story.check()
    finally:
        world = story.world
        tally.count("schedules")
        tally.count("turns", world.turns)
        tally.count("commits", world.commits)
        tally.count("deaths", world.deaths)
        tally.marks.update(world.reached)
        # Closing a dead worker's coroutines may create a future. In a process that has had no loop yet, asyncio would
        # create one for it, which nobody closes.
        asyncio.set_event_loop(None)
        story.end()
        gc.enable()


def play_worlds(world_of: Callable[[int], Crossing], count: int) -> Tally:
    """Play the first worlds of a kind, and return what they reached. A violation names its world."""
    tally = Tally()
    for number in range(count):
        try:
            play(world_of(number), tally)
        except Violation as violation:
            violation.add_note(f"in world {number}")
            raise
    return tally


def _cover_pairs(tally: Tally) -> None:
    """Report the pairs of a share. With a whole block of crossings, all of them have to meet.

    Whether a feature that was drawn also happens depends on the product's timing. So for the last few pairs, this
    runs the later crossings that draw most of them.
    """
    if not tally.counts["crossings"]:
        return
    is_whole = tally.counts["crossings"] >= _CROSSINGS
    drawn = {number: features_of(number) for number in range(_CROSSINGS, 5 * _CROSSINGS)} if is_whole else {}
    for _ in range(_MOST_EXTRA * is_whole):
        if not (missing := _coverage.missing()):
            break
        scores = {
            number: (sum(map(features.issuperset, missing)), -len(features)) for number, features in drawn.items()
        }
        best = max(scores, key=scores.__getitem__)
        del drawn[best]
        try:
            case(case_of_crossing(best), tally)
        except Violation as violation:
            raise Violation(f"in the extra case {case_of_crossing(best)}: {violation}") from None
    for scope, pairs in Counter(_coverage.closest().values()).items():
        tally.gauge(f"pairs that met in one {scope}" if scope else "pairs that did not meet", pairs)
    if is_whole and (missing := _coverage.missing()):
        raise Violation(f"{len(missing)} pairs of features never met: {missing[:20]}")
    tally.mark("every pair of features met", is_whole)


_OFTEN = (
    "a message came before its wait",
    "a message came to a run that waited",
    "a place was passed on",
    "a run stood in line",
    "a schedule started a run",
    "a tick was missed",
    "starts were counted",
    "a caller gave up in the middle",
    "a clock was set back",
    "a clock was set forward",
    "a commit of unknown outcome had happened",
    "a deadline came before its vote",
    "a run was started twice with one key",
    "an answer came too late",
    "an effect was had again",
    "cancel: cancelled",
    "cancel: cancelling",
    "commit: busy",
    "commit: die after",
    "commit: die before",
    "commit: refused",
    "evicted",
    "killed",
    "paused",
    "stopped for a while",
)
_CROSSED = (
    *("attention: interrupted", "attention: mismatch", "attention: restored", "a run waited behind a held one"),
    *("a step returned when told to stop", "a step raised when told to stop"),
    *("a retry met a cut-off at-most-once step", "a cleanup did not finish"),
    *("a cleanup was parked", "a cleanup lost its worker", "a cleanup took over ten seconds"),
    "a run failed for its timeout after its cleanup",
)

HARNESS = Harness(
    name="simulation",
    title="Simulation of processes, people, faults and clocks",
    case=case,
    full=134 * _BLOCK,  # 40,200 stories of some 43 commits, and 13,400 crossings of 270: up to five hours of one core
    small=_BLOCK,
    prepare=lambda tally: _coverage.clear(),
    finish=_cover_pairs,
    share=4_000,
    quotas={
        **dict.fromkeys(_OFTEN, 500),
        "a caller was told of trouble": 130,
        "a tick was skipped": 130,
        "a vote came before its deadline": 130,
        "killed during an effect": 130,
        "a record of an old epoch was refused": 250,
        "an effect overlapped with its successor": 12,
        "an effect began while a pause was on its way": 6,
        **dict.fromkeys(_CROSSED, 500),
    },
    small_marks=(
        *("commit: unknown", "commit: die after", "killed", "evicted", "an effect was had again", "paused"),
        *("a message came before its wait", "a message came to a run that waited"),
        *("a place was passed on", "a schedule started a run"),
        *(*_CROSSED, "every pair of features met"),
    ),
)

if __name__ == "__main__":
    main(HARNESS)
