"""Bugs made by hand, each with the test that has to catch it."""

from tests.lab.bugs.automating import BUGS as _AUTOMATING
from tests.lab.bugs.checkpoints import BUGS as _CHECKPOINTS
from tests.lab.bugs.crossings import BUGS as _CROSSINGS
from tests.lab.bugs.integrations import BUGS as _INTEGRATIONS
from tests.lab.bugs.results import BUGS as _RESULTS
from tests.lab.bugs.rules import BUGS as _RULES
from tests.lab.bugs.running import BUGS as _RUNNING
from tests.lab.bugs.sagas import BUGS as _SAGAS
from tests.lab.bugs.serving import BUGS as _SERVING
from tests.lab.bugs.shape import Bug, Cases, Node
from tests.lab.bugs.step_limits import BUGS as _STEP_LIMITS
from tests.lab.bugs.storing import BUGS as _STORING

BUGS: tuple[Bug, ...] = (
    *_RULES,
    *_RUNNING,
    *_STORING,
    *_SERVING,
    *_AUTOMATING,
    *_RESULTS,
    *_CROSSINGS,
    *_INTEGRATIONS,
    *_SAGAS,
    *_STEP_LIMITS,
    *_CHECKPOINTS,
)

__all__ = ["BUGS", "Bug", "Cases", "Node"]


def pinned_beyond_the_share(harness):
    """The ranges of cases that mutants name, and that the small share lacks."""
    named = {bug.caught_by for bug in BUGS if isinstance(bug.caught_by, Cases)}
    own = sorted((cases.first, cases.count) for cases in named if cases.harness == harness.name)
    ranges = [range(max(first, harness.small), first + count) for first, count in own]
    return [numbers for numbers in ranges if numbers]
