"""What is looked at while a simulated world goes on, and what its tables have to say at the end."""

import json
from datetime import datetime
from typing import TYPE_CHECKING

from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Change
from osprotocol.errors import FencedError
from tests.crash.checks import problems_in
from tests.lab.sim.account import NOTICED_US
from tests.lab.sim.automation import look_at_places

if TYPE_CHECKING:
    from tests.lab.sim.node import Node
    from tests.lab.sim.world import World

# Events that only the worker that owns the run may add.
_OWNERS = {
    "step.started",
    "step.completed",
    "step.failed",
    "step.retrying",
    "sleep.started",
    "sleep.completed",
    "request.completed",
    "run.progress",
    "run.completed",
}
# Events by which code goes on, which no run does in a pause that is settled.
# (What came for it in the pause may be recorded, and is handed out later; so may what was running.)
_MOVES = _OWNERS - {"run.progress", "step.completed", "step.failed", "step.retrying", "request.completed"}
_EARLY_SLEEPS = """
SELECT r.id, j.position FROM journal j JOIN runs r ON r.key = j.run
JOIN journal begun ON begun.run = j.run AND begun.number = (
  SELECT max(number) FROM journal known
  WHERE known.run = j.run AND known.position = j.position AND known.type = 'sleep.started' AND known.number < j.number)
WHERE j.type = 'sleep.completed' AND j.at < json_extract(begun.value, '$.until')
"""
_QUEUED_STEPS = """
SELECT r.id FROM runs r JOIN step_waits w ON w.run = r.key JOIN step_limits l ON l.line = w.line
WHERE w.reserved_until IS NULL AND (l.due_at IS NOT NULL OR l.line IN (SELECT line FROM step_slots))
"""
_CAN_BE_WOKEN = """
SELECT 1 FROM runs r WHERE key = ? AND (ready_at IS NOT NULL OR open_requests > 0
  OR (due_at IS NOT NULL AND due_at <= coalesce(wake_at, retry_at))
  OR EXISTS (SELECT 1 FROM runs child WHERE child.parent = r.key AND child.ended_at IS NULL)
  OR EXISTS (SELECT 1 FROM step_waits w WHERE w.run = r.key))
"""
_LOOK_EVERY = 40


def problems_of(world: World) -> list[str]:
    """Return what is wrong in the file. A run may also wait in the queue of a step, for a timer or another's slot."""
    problems = problems_in(world.reader)
    queued = tuple(f"run {run_id} " for (run_id,) in world.rows(_QUEUED_STEPS)) if problems else ()
    return [problem for problem in problems if not (problem.startswith(queued) and "waits for nothing" in problem)]


class Watcher:
    """Sees every commit of a world."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._owners: dict[int, int | None] = {}
        self._epochs: dict[int, int] = {}
        self._settled: dict[int, int] = {}

    def committed(self, node: Node, group: CommitBatch) -> None:
        """Only the owner of a run writes its journal, ownership changes with the epoch, and no run is in limbo."""
        world = self._world
        worker = None if node.engine is None else node.engine.worker.key
        for key, change in group.changes.items():
            types = {event.type for event in change.events}
            owner, epoch = self._owners.get(key), self._epochs.get(key, 0)
            claimed = "run.claimed" in types
            is_copy = "run.started" in types  # a retry or fork begins with the records of its source
            if not claimed and not is_copy and types & _OWNERS and owner != worker:
                world.wrong(f"{node} (worker {worker}) added {types & _OWNERS} to run {key}, which {owner} owns")
            if change.state.epoch < epoch or (claimed and change.state.epoch == epoch):
                world.wrong(f"run {key} was claimed with epoch {change.state.epoch} after {epoch}")
            self._check_pause(node, key, change, types)
            self._check_cancel(key, change)
            self._owners[key], self._epochs[key] = change.state.owner, change.state.epoch
        self.look_at_places(group)
        if any(_is_fenced(operation) for operation in group.operations):
            world.mark("a record of an old epoch was refused")
        if world.commits % _LOOK_EVERY == 0:
            self.look()

    def look_at_places(self, group: CommitBatch) -> None:
        """No place is given twice."""
        look_at_places(self._world, group)

    def forget(self, key: int) -> None:
        """The run with this key was deleted, or replaced by its backup."""
        for known in (self._owners, self._epochs, self._settled):
            known.pop(key, None)

    def _check_pause(self, node: Node, key: int, change: Change, types: set[str]) -> None:
        """Nothing goes on in a pause that is settled, once its worker has heard of it."""
        world, since = self._world, self._settled.pop(key, None)
        if change.state.pause_settled_at is None:
            return
        self._settled[key] = world.now_us if since is None else since
        heard_us = max(self._settled[key], node.stopped_us) + NOTICED_US
        if since is not None and world.now_us > heard_us and types & _MOVES:
            world.wrong(f"run {key} went on in its pause: {types & _MOVES}")

    def _check_cancel(self, key: int, change: Change) -> None:
        """A cancelling run without a worker is ready, or waits for its own timer, a person, a child or a limit."""
        state = change.state
        is_parked = state.cancel == "cancelling" and state.owner is None and not state.is_final
        if is_parked and not self._world.rows(_CAN_BE_WOKEN, key):
            self._world.wrong(f"run {state.id} is cancelling and parked, and nothing will wake it")

    def look(self) -> None:
        """The file as it is now."""
        for problem in problems_of(self._world):
            self._world.wrong(problem)


def _is_fenced(operation: Operation) -> bool:
    told = operation.error if operation.error is not None else getattr(operation.result, "error", None)
    return isinstance(told, FencedError)


def wrong_counts(world: World) -> list[str]:
    """Approvals whose outcome is not what their votes say."""
    wrong = []
    sql = "SELECT id, status, responses, required, threshold, approvers FROM requests WHERE kind = 'approval'"
    for name, status, told, required, threshold, named in world.rows(sql):
        responses, approvers = json.loads(told), {one.casefold() for one in json.loads(named)}
        people = [one["by"].casefold() for one in responses]
        yes = sum(one["approved"] for one in responses)
        no = len(responses) - yes
        is_lost = no >= threshold or (approvers and len(approvers) - no < required)
        should = "approved" if yes >= required else "rejected" if is_lost else None
        if len(people) != len(set(people)) or (approvers and not set(people) <= approvers):
            wrong.append(f"{name} counts {people}, of {approvers or 'anybody'}")
        if (status in ("approved", "rejected")) != (should is not None) or (should is not None and status != should):
            wrong.append(f"{name} is {status} with {yes} for and {no} against; {required} for or {threshold} against")
    return wrong


def late_votes(world: World) -> list[str]:
    """Votes that count although they came at or after the deadline, and deadlines that came early."""
    wrong = []
    sql = "SELECT id, status, responses, expires_at, closed_at FROM requests WHERE expires_at IS NOT NULL"
    for name, status, responses, expires_at, closed_at in world.rows(sql):
        for response in json.loads(responses):
            at = int(datetime.fromisoformat(response["at"]).timestamp() * 1_000) * 1_000
            if at >= expires_at:
                wrong.append(f"{name}: the answer of {response['by']} counts although it came after the deadline")
        if status == "expired" and closed_at < expires_at:
            wrong.append(f"{name} expired {expires_at - closed_at} us before its deadline")
    return wrong


def early_timers(world: World) -> list[str]:
    """Sleeps that ended before their time; unless a clock was set back between the timer and its record."""
    if world.reached["a clock was set back"]:
        return []
    return [f"the sleep {position} of run {name} ended early" for name, position in world.rows(_EARLY_SLEEPS)]
