"""Declared schedules: workers store the `schedule=` of their workflows, each under the name of its workflow.

Each worker lists its declarations in its row. As with deployed limits, the newest code among the living workers that
declare a schedule decides on its rule, and code is as old as the first worker that had it. A schedule is removed by a
worker that has its workflow without it, once no living worker declares it. So old and new code never undo each other.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from functools import partial

from osprotocol._engine.runs import schedules
from osprotocol._engine.worker.worker import Worker
from osprotocol._lifecycle.schedules import DECLARED, Schedule
from osprotocol._runtime.versions import Definition, known_in
from osprotocol._store.transaction import Transaction
from osprotocol.engine import NewSchedule
from osprotocol.protocol.run import no_options
from osprotocol.workflow import find_workflow

_log = logging.getLogger("osprotocol")


class DeclaredSchedules:
    """Keeps the declared schedules in the database up to date with the code of a worker."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._applied: object = None
        self._reported: set[str] = set()

    async def update(self, definitions: Mapping[str, Definition], living: Sequence[object]) -> bool:
        """Store and remove schedules, if the workflows or the living workers have changed. Returns whether it did."""
        situation = self._worker.key, living, definitions
        if not self._worker.stores_schedules or situation == self._applied:
            return False
        has_changed, shadowed = await self._worker.writer.execute(partial(_reconcile, own=definitions))
        self._applied = situation
        for name in sorted(shadowed - self._reported):
            _log.warning(
                "the schedule= of workflow %r has no effect, because a schedule of that name was made by hand; "
                "delete it with 'osp schedule delete %s', and restart a worker",
                name,
                name,
            )
        self._reported = shadowed
        return has_changed


def _reconcile(transaction: Transaction, own: Mapping[str, Definition]) -> tuple[bool, set[str]]:
    """Return whether a schedule has changed, and the declared names that belong to schedules made by hand."""
    names = {name for (name,) in transaction.rows("schedules_set_by", DECLARED) if name in own}
    names |= {name for name, one in own.items() if one.schedule is not None}
    if not names:
        return False, set()
    transaction.lock(*(f"schedule {name}" for name in sorted(names)))
    transaction.prefetch("find_schedule", ((name,) for name in names))
    workers = [(status == "alive", known_in(accepts)) for status, accepts in transaction.rows("code_of_workers")]
    has_changed, shadowed = False, set()
    for name in sorted(names):
        stored = next(map(Schedule._make, transaction.rows("find_schedule", name)), None)
        rule, newest = own[name].schedule, _newest_rule(workers, name)
        with transaction.isolated(f"cannot store the declared schedule of workflow {name}"):
            if stored is not None and stored.set_by != DECLARED:
                shadowed |= set() if rule is None else {name}
            elif rule is not None and tuple(rule) == newest:
                has_changed |= _put(transaction, name, rule, stored)
            elif rule is None and newest is None and stored is not None:
                schedules.change(transaction, name, "delete", DECLARED, None)
    return has_changed, shadowed


def _newest_rule(workers: list[tuple[bool, dict[str, Definition]]], workflow: str) -> tuple[str, ...] | None:
    """Return the rule and zone in the newest living code that declares one. `workers` are in the order of joining."""
    is_alive: dict[tuple[str, tuple[str, ...]], bool] = {}
    for alive, definitions in workers:
        one = definitions.get(workflow)
        if one is not None and one.schedule is not None:
            version = one.code, tuple(one.schedule)
            is_alive[version] = is_alive.get(version, False) or alive
    return next((rule for (_, rule), alive in reversed(is_alive.items()) if alive), None)


def _put(transaction: Transaction, name: str, rule: Sequence[str], stored: Schedule | None) -> bool:
    """Store a schedule unless it is there already. Returns whether it did."""
    text, zone = rule
    if stored is not None and (stored.rule, stored.zone) == (text, zone):
        return False
    find_workflow(name).parameters.dump((), {})  # defaults that cannot be stored are an error now, not at each tick
    new = NewSchedule(name, text, zone, "skip", name, b"{}", no_options())
    schedules.put(transaction, schedules.new_schedule(new, transaction.now), DECLARED, None)
    return True
