"""Stores the schedules that workflows declare with ``schedule=``, each under the name of its workflow.

`Membership` calls `DeclaredSchedules.update` in each periodic check. During a deploy, workers with old and new code run
side by side, and must not undo each other's changes. So each worker lists its declarations in its row, and for each
workflow that it has, a worker does this:

- If the stored schedule of that name was made by hand, it changes nothing. `Schedule.set_by` is then the name of a
  person, and otherwise `DECLARED`.
- If it declares a rule, it stores that rule only if the newest live code declares the same.
- If it declares none, it deletes the stored schedule once no live worker declares one.

Code is as old as the first worker that had it, so an old worker that restarts changes nothing; see `newest_code.py`. A
*rule* in the code below is a pair of the rule's text and its time zone.
"""

import logging
from collections.abc import Mapping, Sequence
from functools import partial

from osprotocol._engine.runs import schedules
from osprotocol._engine.worker.newest_code import newest_live_declaration
from osprotocol._engine.worker.worker import Worker
from osprotocol._lifecycle.schedules import DECLARED, Schedule
from osprotocol._runtime.peers import Definition, imported_definitions_in
from osprotocol._store.transaction import Transaction
from osprotocol.engine import NewSchedule
from osprotocol.protocol.run import no_options
from osprotocol.workflow import find_workflow

_log = logging.getLogger("osprotocol")


class DeclaredSchedules:
    """Keeps the declared schedules in the database up to date with the code of a worker."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._applied_inputs: object = None
        """The inputs of the last successful `update`, kept only to detect a change."""
        self._reported_shadowed: set[str] = set()
        """The workflows about which a warning was logged, because a schedule made by hand has their name."""

    async def update(self, definitions: Mapping[str, Definition], live_workers: Sequence[object]) -> bool:
        """Store and remove schedules, if the workflows or the live workers have changed since the last call.

        Args:
            definitions: this worker's workflows, by name.
            live_workers: any description of the live workers. It is only compared with that of the last call.

        Returns:
            Whether a schedule was created or changed, so that its next tick needs a timer.
        """
        inputs = self._worker.key, live_workers, definitions
        if not self._worker.stores_schedules or inputs == self._applied_inputs:
            return False
        has_stored, shadowed = await self._worker.writer.execute(partial(_reconcile, definitions=definitions))
        self._applied_inputs = inputs
        for name in sorted(shadowed - self._reported_shadowed):
            _log.warning(
                "the schedule= of workflow %r has no effect, because a schedule of that name was made by hand; "
                "delete it with 'osp schedule delete %s', and restart a worker",
                name,
                name,
            )
        self._reported_shadowed = shadowed
        return has_stored


def _reconcile(transaction: Transaction, definitions: Mapping[str, Definition]) -> tuple[bool, set[str]]:
    """Bring the declared schedules of this worker's workflows up to date.

    Returns:
        Whether a schedule was created or changed, and the names of the declarations that have no effect because a
        schedule made by hand has the same name.
    """
    # First the stored schedules that may have to be deleted, and then those that this worker declares.
    names = {name for (name,) in transaction.rows("schedules_set_by", DECLARED) if name in definitions}
    names |= {name for name, definition in definitions.items() if definition.schedule is not None}
    if not names:
        return False, set()
    # Every worker locks in sorted order, so that none deadlock.
    transaction.lock(*(f"schedule {name}" for name in sorted(names)))
    transaction.prefetch("find_schedule", ((name,) for name in names))
    # ``accepts`` is the column in which a worker lists the definitions of its workflows.
    workers = [
        (status == "alive", imported_definitions_in(accepts)) for status, accepts in transaction.rows("code_of_workers")
    ]
    has_stored, shadowed = False, set()
    for name in sorted(names):
        stored = next(map(Schedule._make, transaction.rows("find_schedule", name)), None)
        own_rule = definitions[name].schedule
        newest_rule = _newest_rule(workers, name)
        is_made_by_hand = stored is not None and stored.set_by != DECLARED
        with transaction.isolated(f"cannot store the declared schedule of workflow {name}"):
            if is_made_by_hand:
                if own_rule is not None:
                    shadowed.add(name)
            elif own_rule is not None:
                # Only a worker with the newest rule stores it, so that old code never undoes a deploy.
                if tuple(own_rule) == newest_rule:
                    has_stored |= _store_if_changed(transaction, name, own_rule, stored)
            elif newest_rule is None and stored is not None:  # No live worker declares the schedule any longer.
                # `actor` is None because no person makes this change.
                schedules.change(transaction, name, "delete", by=DECLARED, actor=None)
    return has_stored, shadowed


def _newest_rule(workers: list[tuple[bool, dict[str, Definition]]], workflow: str) -> tuple[str, ...] | None:
    """Return the rule and zone of the newest live code that declares a schedule for a workflow, or None.

    `workers` has whether each worker is alive, and its definitions. It includes ended workers, in the order of joining.
    """
    return newest_live_declaration(
        (definition.code, tuple(definition.schedule), is_alive)
        for is_alive, definitions in workers
        if (definition := definitions.get(workflow)) is not None and definition.schedule is not None
    )


def _store_if_changed(transaction: Transaction, name: str, rule: Sequence[str], stored: Schedule | None) -> bool:
    """Store a schedule unless it has this rule and zone already, and return whether it was stored."""
    text, zone = rule
    if stored is not None and (stored.rule, stored.zone) == (text, zone):
        return False
    # If the workflow's default arguments cannot be stored, this raises now, and not at each tick.
    find_workflow(name).parameters.dump((), {})
    # The data ``{}`` means no arguments, so each run uses the workflow's defaults.
    new = NewSchedule(name, rule=text, zone=zone, overlap="skip", workflow=name, data=b"{}", options=no_options())
    schedules.put(transaction, schedules.new_schedule(new, transaction.now), by=DECLARED, actor=None)
    return True
