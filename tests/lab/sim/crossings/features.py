"""Every feature that a world can draw, what each needs, and the parts of the public API that none draws.

| Feature | Drawn in | Counts for a run when |
|---|---|---|
| option of a workflow or task | `options.py` | a worker picks the run up |
| option of a start | `options.py` | the start has created the run |
| option of a step, `current_step` | `options.py`, `release.py` | a try of the step begins |
| limit of a step or task | `limited_steps.py` | a try of the step begins |
| checkpoint | `imports.py`, `long_imports.py` | a try of an import begins |
| long cleanup, final timeout | `long_cleanups.py` | the start has created the run |
| operation of `ctx`, and its options | `operations.py`, `blocks.py` | the run's code calls it |
| use of an approval | `uses.py`, `orders.py` | the run's code reaches it |
| action | `actions.py`, `office.py` | the engine has accepted it for the run |
| event | `story.py` | it strikes the run's worker or database before the run's end |
"""

import random

from tests.lab.sim.crossings.actions import ACTIONS
from tests.lab.sim.crossings.blocks import SAGA
from tests.lab.sim.crossings.imports import IDLE_STEP, IDLE_TASK, SAVES
from tests.lab.sim.crossings.limited_steps import CHANGE, CROWD, OF_STEP, OF_TASK, PAUSE
from tests.lab.sim.crossings.long_cleanups import FINAL_TIMEOUT, LONG_CLEANUP
from tests.lab.sim.crossings.long_imports import LONG_IMPORT
from tests.lab.sim.crossings.office import SLOW_WORK
from tests.lab.sim.crossings.operations import FINALLY, KINDS
from tests.lab.sim.crossings.options import OPTIONS
from tests.lab.sim.crossings.release import BUSY_LOOP, HOOKS, IN_STEPS, WATCHFUL
from tests.lab.sim.crossings.uses import APPROVAL_USES

_ALWAYS = ("client.start", "ctx.step")
_EVENTS = ("event.deploy", "event.clean_stop", "event.kill", "event.failed_commits", "client.evict", BUSY_LOOP)
_OWNER_NEEDS = {
    "ApprovalConfig": ("ctx.wait_for_approval.config",),
    "Retry": ("workflow.retry", "step.retry", "task.retry", "start.retry"),
    **{kind: (f"workflow.{kind.lower()}",) for kind in ("Timeout", "Cancel", "Limit", "Budget")},
    **{owner: (owner,) for owner in OPTIONS if owner.startswith("ctx.")},
}
_NEEDS: dict[str, tuple[str, ...]] = {
    **{f"{owner}.{name}": _OWNER_NEEDS.get(owner, ()) for owner, names in OPTIONS.items() for name in names},
    **dict.fromkeys((*(f"ctx.{kind}" for kind in KINDS), *IN_STEPS, *HOOKS, *ACTIONS, *_EVENTS, *_ALWAYS), ()),
    **dict.fromkeys(("run.approve", "run.reject"), ("ctx.wait_for_approval",)),
    **dict.fromkeys(("run.delegate", "run.reassign"), ("ctx.wait_for_approval.approvers",)),
    **dict.fromkeys(("run.retry_now", "bulk.retry_now", "run.retry.again", "client.retry_many"), ("event.failure",)),
    **dict.fromkeys(("schedule.backfill", "schedule.resume", "schedule.delete"), ("client.schedule",)),
    "schedule.trigger": ("client.schedule",),
    "schedule.pause": ("schedule.resume",),
    "run.respond": ("ctx.wait_for_input",),
    "run.send": ("ctx.wait_for_message",),
    "run.call": ("ctx.wait_for_call",),
    "run.resume": ("run.pause",),
    "client.send": ("ctx.wait_for_message.key",),
    "client.resume_many": ("client.pause_many",),
    "client.resume_queue": ("client.pause_queue",),
    "client.resume_workflow": ("client.pause_workflow",),
    "client.backup": (),
    "event.restore": ("client.backup",),
    "event.rollback": ("event.deploy",),
    WATCHFUL: (),
    FINALLY: (),
    APPROVAL_USES: ("ctx.wait_for_approval",),
    SLOW_WORK: (WATCHFUL,),  # only then do threads take virtual time
    "event.fix": (),
    OF_STEP: (),
    OF_TASK: (),
    PAUSE: (OF_STEP, OF_TASK),
    CROWD: (OF_STEP,),
    CHANGE: ("event.deploy",),
    SAVES: (WATCHFUL,),
    LONG_IMPORT: (SAVES,),
    LONG_CLEANUP: (),
    FINAL_TIMEOUT: (),
}
"""Each feature, with those of which it needs one in order to happen."""
FEATURES = (*_NEEDS, SAGA)
"""Every pair of them can meet: options that exclude each other do so only within one step or operation."""
MISHAPS = (APPROVAL_USES, "event.outage", SLOW_WORK, "event.fix", "event.cancel_at_end")
"""A world draws these last, so that it is otherwise the same with and without them."""
STEP_LIMITS = (OF_STEP, OF_TASK, PAUSE, CROWD, CHANGE)
"""It draws these later still."""
CHECKPOINTS = (SAVES, LONG_IMPORT, IDLE_STEP, IDLE_TASK)
"""Then these."""
CLEANUPS = (LONG_CLEANUP, FINAL_TIMEOUT)
"""And these after all others."""
ORDINARY = tuple(feature for feature in FEATURES if feature not in (*MISHAPS, *STEP_LIMITS, *CHECKPOINTS, *CLEANUPS))

_REAL = "virtual time cannot hold it; tests/processes/test_pairs.py has it"
EXCUSES = {
    **dict.fromkeys(("step.process", "task.process"), f"needs a process: {_REAL}"),
    **dict.fromkeys(("step.transaction", "task.transaction"), f"needs the application's database: {_REAL}"),
    "start.connection": f"needs PostgreSQL: {_REAL}",
    "task.delay": "is a start through the blocking client, whose thread virtual time cannot hold",
    "current_step.callback_url": "needs a server; what arrives there is a message, which is drawn",
    "run.attend": "is a loop in the caller around approve, reject and respond, which are drawn",
    **dict.fromkeys(("step.name", "task.name", "workflow.name"), "is set in every definition"),
}
"""Why no world draws these."""

_SHARES = (0.08, 0.35, 0.6, 0.85)
"""Worlds with few features let runs get far; those with many make many pairs meet."""
_THEMES = (
    ("ctx.run", "client.cancel_many", "hook.on_start"),
    ("ctx.run", "run.wait_for_approval", "run.wait_for_input"),
    ("ctx.run", "ApprovalConfig.auto_approve_on_timeout", "run.fork", "run.reject", "run.retry.again"),
    ("ctx.run", "event.deploy", "run.cancel", "Timeout.ms", "Timeout.on_timeout"),
    ("Limit.name", "task.limit", "client.pause_workflow", "client.pause_queue", "client.start_many"),
    ("Limit.runs", "task.limit", "event.restore", "task.schedule", "ApprovalConfig.auto_approve_on_timeout"),
    ("ctx.map", "task.expires", "client.start_many"),
    ("step.at_most_once", "task.at_most_once", "event.clean_stop", "run.pause", "client.pause_many"),
    ("ctx.continue_with", "ctx.first", "ctx.wait_for_call", "ctx.wait_for_approval", "client.pause_workflow"),
    (WATCHFUL, "event.step_timeout", "event.hang", "task.at_most_once", "event.clean_stop", "client.retry_many"),
    (FINALLY, "ctx.gather", "run.cancel", "event.cancel_at_finally", "event.kill", "Cancel.graceful_timeout_ms"),
)
"""Some rules need three features or more. The worlds with the fewest take turns to have these together."""


def features_of(number: int) -> frozenset[str]:
    """Return the features that a world may use. They follow from its number alone, whatever the product does."""
    chance = random.Random(f"features {number}")
    share = _SHARES[number % len(_SHARES)]
    ordinary = (feature for feature in ORDINARY if feature != SAGA)
    drawn = [feature for feature in ordinary if feature in _ALWAYS or chance.random() < share]
    if number % len(_SHARES) == 0:
        drawn += _THEMES[number // len(_SHARES) % len(_THEMES)]
    features = with_needs(drawn, chance)
    has_sagas = chance.random() < share / 2  # they also have worlds of their own, in `rollbacks.py`
    features = with_mishaps(features | {SAGA} if has_sagas else features, chance, share / 2)
    features = with_checkpoints(with_step_limits(features, chance, share / 2), chance, share / 2)
    return with_cleanups(features, chance, share / 2)


def with_mishaps(features: frozenset[str], chance: random.Random, share: float) -> frozenset[str]:
    """Return these features, and about that share of the `MISHAPS`."""
    return features | with_needs([mishap for mishap in MISHAPS if chance.random() < share], chance)


def with_step_limits(features: frozenset[str], chance: random.Random, share: float) -> frozenset[str]:
    """Return these features, in about that share of the worlds with most of the `STEP_LIMITS`."""
    if chance.random() >= share:
        return features
    return features | with_needs([feature for feature in STEP_LIMITS if chance.random() < 0.8], chance)


def with_checkpoints(features: frozenset[str], chance: random.Random, share: float) -> frozenset[str]:
    """Return these features, in about that share of the worlds with most of the `CHECKPOINTS`."""
    if chance.random() >= share:
        return features
    return features | with_needs([feature for feature in CHECKPOINTS if chance.random() < 0.8], chance)


def with_cleanups(features: frozenset[str], chance: random.Random, share: float) -> frozenset[str]:
    """Return these features, and about that share of the `CLEANUPS`."""
    return features | {feature for feature in CLEANUPS if chance.random() < share}


def with_needs(features: list[str], chance: random.Random) -> frozenset[str]:
    """Return these features, and those that they need in order to happen."""
    drawn = list(features)
    for feature in drawn:
        needs = _NEEDS.get(feature)
        if needs and not any(needed in drawn for needed in needs):
            drawn.append(chance.choice(needs))
    return frozenset(drawn)
