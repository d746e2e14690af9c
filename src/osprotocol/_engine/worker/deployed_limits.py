"""Applies a change of a workflow's ``limit=`` to the runs that already exist.

During a deploy, workers with old and new code run side by side, so they must agree on one limit for each workflow. A
limit is *declared* in the code of one process, *published* in that worker's row, and *deployed* once it is stored as
the setting that every process reads when it admits runs. `Membership` calls `DeployedLimits.update` in each periodic
check:

1. `_publish` publishes the worker's limits, and deploys those for which its code is the newest among the live workers.
   Code is as old as the first worker that had it, so an old worker that restarts changes nothing.
2. `_move_batch` moves the unfinished runs to their new queues.
3. `_admit_batch` gives slots to the runs for which there is room, and marks the setting as *applied*.

`requeue_if_outdated` catches the runs that still have another limit when they are claimed.

A limit has a *quota* (how many runs at once, and how many starts per period) and a *source* (a digest of the code that
chooses a run's queue). A *queue* here is the queue of a limit, stored as `RunState.line`, and not a queue of workers. A
run whose start passed its own limit has the source `OWN_LIMIT`, and is never changed.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.runs import admission, overflow
from osprotocol._engine.runs.admission import LIMIT_SETTING_PREFIX, DeployedLimit
from osprotocol._engine.worker.newest_code import newest_live_declaration
from osprotocol._legacy.own_limits import is_old_run_with_own_limit
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota, parse_policy
from osprotocol._lifecycle.state import OWN_LIMIT
from osprotocol._store.operations import FunctionOperation
from osprotocol._store.reader import input_in, read_input
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.json import decode_or, encode
from osprotocol.errors import CorruptDatabaseError, RunNotFoundError
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow, known_workflows

_BATCH_SIZE = 250


class _WorkerLimits(NamedTuple):
    """A decoded row of the query ``limits_of_workers``: the code and the limits of one live or ended worker."""

    status: str
    code_by_workflow: dict[str, Any]
    limit_by_workflow: dict[str, Any]


def declared_limit(workflow: Workflow[..., Any]) -> DeployedLimit:
    """Return the limit that a workflow declares in this process; an empty `DeployedLimit` if it declares none."""
    limit = workflow.options.limit
    if limit is None:
        return DeployedLimit()
    return DeployedLimit(admission.limit_source_of(workflow, limit), Quota(limit.runs, limit.starts, limit.per_ms))


class DeployedLimits:
    """Keeps the limits in the database up to date with the code of a worker."""

    def __init__(self, writer: Writer) -> None:
        self._writer = writer
        self._published: dict[str, Limit] = {}
        """The limits that this worker last published, by workflow."""
        self._applied_inputs: object = None
        """The inputs of the last successful `update`, kept only to detect a change; None forces the next update."""

    def is_outdated(self, workflow: str) -> bool:
        """Return whether a workflow was defined with another limit since this process published its limits.

        `Membership` asks this before each start, and calls `publish` if so.
        """
        definition = known_workflows().get(workflow)
        return definition is not None and definition.options.limit is not self._published.get(workflow)

    def publish(self, worker_key: int) -> None:
        """Queue the publication of this process's limits, so that they apply to whatever it commits next.

        Existing runs are not moved until the next `update`.
        """
        self._published = _own_limits()
        self._applied_inputs = None
        self._writer.put(FunctionOperation(partial(_publish, worker_key=worker_key, workflows=dict(known_workflows()))))

    async def update(self, worker_key: int, live_workers: Sequence[object]) -> None:
        """Publish this process's limits, and apply to existing runs each changed limit for which its code is newest.

        Nothing happens unless the limits or the live workers have changed since the last call. `live_workers` is used
        only for that comparison.
        """
        workflows = dict(known_workflows())
        self._published = _own_limits()
        inputs = worker_key, live_workers, self._published
        if inputs != self._applied_inputs:
            changed = await self._writer.execute(partial(_publish, worker_key=worker_key, workflows=workflows))
            if changed:
                await self._apply({name: workflows[name] for name in changed})
            self._applied_inputs = inputs

    async def _apply(self, workflows: Mapping[str, Workflow[..., Any]]) -> None:
        """Move existing runs to their new queues, and then admit the runs for which the new limits have room.

        All workflows are handled together, because they may share a queue. Runs that have begun move first, and then
        the others by age.
        """
        # Each batch returns where the next one begins, or None after the last. 0 and "" are before all keys and queues.
        for has_begun in (True, False):
            key: int | None = 0
            while key is not None:
                move_batch = partial(_move_batch, workflows=workflows, has_begun=has_begun, after=key)
                key = await self._writer.execute(move_batch)
        for workflow in workflows.values():
            queue: str | None = ""
            while queue is not None:
                queue = await self._writer.execute(partial(_admit_batch, workflow=workflow, after=queue))


def _own_limits() -> dict[str, Limit]:
    return {
        name: workflow.options.limit
        for name, workflow in known_workflows().items()
        if workflow.options.limit is not None
    }


def _publish(transaction: Transaction, worker_key: int, workflows: Mapping[str, Workflow[..., Any]]) -> list[str]:
    """Store a worker's limits in its row, and deploy each changed limit for which its code is the newest.

    Returns:
        The names of the workflows whose runs this worker must now bring up to date.
    """
    own_limits = {
        name: declared_limit(workflow) for name, workflow in workflows.items() if workflow.options.limit is not None
    }
    transaction.lock("deployed limits")
    transaction.execute("put_worker_limits", worker_key, encode(own_limits))
    settings = {name.removeprefix(LIMIT_SETTING_PREFIX): value for name, value in transaction.rows("deployed_limits")}
    # These workflows have queued runs but no setting. Their limit may have been removed from the code.
    limited_without_setting = [name for (name,) in transaction.rows("workflows_in_line") if name not in settings]
    # A workflow counts as changed until its setting has this process's limit and is marked as applied.
    changed = [
        name
        for name in dict.fromkeys((*own_limits, *settings, *limited_without_setting))
        if name in workflows and settings.get(name) != _encode_setting(declared_limit(workflows[name]), is_applied=True)
    ]
    workers = [
        _WorkerLimits(status, decode_or(code, dict, {}), decode_or(limits, dict, {}))
        for status, code, limits in (transaction.rows("limits_of_workers") if changed else ())
    ]
    # Old code leaves the setting alone, so that it never undoes a deploy.
    # Limits are compared as JSON, in which "no limit" is ``null`` on both sides.
    to_deploy = [name for name in changed if _newest_limit(workers, name) == encode(own_limits.get(name))]
    for name in to_deploy:
        transaction.execute(
            "put_setting",
            LIMIT_SETTING_PREFIX + name,
            _encode_setting(declared_limit(workflows[name]), is_applied=False),
        )
    return to_deploy


def _encode_setting(limit: DeployedLimit, *, is_applied: bool) -> str:
    """Return the JSON of the setting that stores a deployed limit.

    `is_applied` becomes True once all existing runs are up to date. Until then, each worker that joins with this limit
    continues that work, so it survives a crash.
    """
    return encode({"source": limit.source, "quota": list(limit.quota), "applied": is_applied})


def _newest_limit(workers: list[_WorkerLimits], workflow: str) -> str | None:
    """Return the JSON of the limit in a workflow's newest live code; None if no live worker has the workflow.

    `workers` must be in the order of joining. Code without a limit yields the JSON ``null``.
    """
    return newest_live_declaration(
        (encode(code_by_workflow[workflow]), encode(limit_by_workflow.get(workflow)), status == "alive")
        for status, code_by_workflow, limit_by_workflow in workers
        if workflow in code_by_workflow
    )


def _is_deployed(transaction: Transaction, workflow: Workflow[..., Any]) -> bool:
    """Return whether the limit that a workflow declares in this process is the deployed one."""
    return admission.deployed_limit(admission.rows_in(transaction), workflow.name) == declared_limit(workflow)


def _move_batch(
    transaction: Transaction, workflows: Mapping[str, Workflow[..., Any]], has_begun: bool, after: int
) -> int | None:
    """Move a batch of unfinished runs to the queues of their workflow's deployed limit.

    Args:
        transaction: the transaction to write in.
        workflows: the workflows whose limits have changed, by name.
        has_begun: whether to handle the runs that have begun, or those that have not.
        after: the run key after which the batch begins.

    Returns:
        The value of `after` for the next batch; None after the last batch.
    """
    rows = transaction.rows("limits_of_unfinished", after, int(has_begun), _BATCH_SIZE)
    names = workflows.keys() & {name for _, name, *_ in rows}
    limit_by_name = {
        name: declared_limit(workflows[name]) for name in names if _is_deployed(transaction, workflows[name])
    }
    for key, name, source, policy in rows:
        limit = limit_by_name.get(name)
        if limit is None or source == OWN_LIMIT:
            continue
        # Admission reads the deployed quota, so a run is rarely rewritten for a new quota alone.
        needs_quota = has_begun and _gains_or_loses_slot(policy, limit.quota)
        if source != limit.source or needs_quota:
            _move(transaction, workflows[name], key, for_quota=needs_quota)
    return max(key for key, *_ in rows) if len(rows) == _BATCH_SIZE else None


def _gains_or_loses_slot(policy: str, deployed: Quota) -> bool:
    """Return whether exactly one of a run's stored quota and the deployed quota limits concurrency.

    The run must then be rewritten, because its stored quota decides whether it keeps a slot for stopped work that is
    still executing.
    """
    try:
        return (parse_policy(policy).quota.runs is None) != (deployed.runs is None)
    except CorruptDatabaseError:
        return True  # `_move` reports the damage, and the other runs continue.


def _admit_batch(transaction: Transaction, workflow: Workflow[..., Any], after: str) -> str | None:
    """Make this commit admit runs from a batch of a workflow's queues. The last batch marks the limit as applied.

    Returns:
        The queue to continue after; None after the last batch, or if another limit has been deployed meanwhile.
    """
    transaction.lock("deployed limits")
    if not _is_deployed(transaction, workflow):
        return None
    queues = [queue for (queue,) in transaction.rows("lines_of_workflow", after, workflow.name, _BATCH_SIZE)]
    # Before the commit, the engine admits runs from each queue in this dict. True says that a slot may be free.
    transaction.changed_queues.update(dict.fromkeys(queues, True))
    if len(queues) == _BATCH_SIZE:
        return str(queues[-1])
    transaction.execute(
        "put_setting", LIMIT_SETTING_PREFIX + workflow.name, _encode_setting(declared_limit(workflow), is_applied=True)
    )
    return None


def requeue_if_outdated(transaction: Transaction, workflow: Workflow[..., Any], key: int) -> bool:
    """Queue a run again before it begins, if it was admitted under another limit than the deployed one.

    This is a stage of each claim; see `claim_stages.py`. Old code may have started the run, or it may be the retry of
    an old run.

    Returns:
        Whether the run was queued again, and so must not be claimed now. If it is still ready, the next commit claims
        it, after older runs.
    """
    state = transaction.state(key)
    if state.attempt:
        return False  # The run has begun.
    if state.line is None and workflow.options.limit is None:
        return False
    admitted_under = DeployedLimit(state.limit_source, parse_policy(state.policy).quota)
    if state.limit_source == OWN_LIMIT or admitted_under == declared_limit(workflow):
        return False
    if _is_deployed(transaction, workflow):
        _move(transaction, workflow, key, for_quota=True)
        overflow.admit_queued_runs(transaction)
    return transaction.state(key).event != state.event  # A move adds an event to the run.


def _move(transaction: Transaction, workflow: Workflow[..., Any], key: int, *, for_quota: bool = False) -> None:
    """Put a run under the limit that its workflow declares.

    The run keeps its old limit if that fails, as the user's key function may. A run that is already in the right queue
    is left alone, unless `for_quota` is set and its quota is outdated.
    """
    with transaction.isolated(f"a run of workflow {workflow.name} keeps its old limit"):
        state, limit, deployed = transaction.state(key), workflow.options.limit, declared_limit(workflow)
        main_queue = None
        if limit is not None:
            main_queue = admission.queue_of(workflow, _input_for_key(transaction, key, limit), limit)
        has_own_limit = is_old_run_with_own_limit(state, main_queue)
        # `main_queue` is what the limit itself gives this run, or None. A child run may need another queue instead.
        queue = admission.queue_of_child(transaction, main_queue, state.parent)
        is_in_right_queue = state.limit_source is not None and state.line == queue
        is_outdated = for_quota and parse_policy(state.policy).quota != deployed.quota
        if state.is_final or has_own_limit:
            return
        if is_in_right_queue and not is_outdated:
            return
        admission.lock_all(transaction, filter(None, (state.line, queue)))
        # `deployed` unpacks to the source and the quota.
        transaction.apply(key, c.ChangeLimit(queue, *deployed))


def _input_for_key(transaction: Transaction, run_key: int, limit: Limit) -> bytes:
    """Return a run's input for the limit's key function, or JSON ``null`` if the limit has no such function.

    That function, `Limit.key_of`, chooses the run's queue from its input.
    """
    if limit.key_of is None:
        return b"null"
    # A run that this transaction starts is not stored yet, so its input comes from its first event.
    start_event = next(
        (
            dirty_run.events[0]
            for dirty_run in transaction.dirty_runs
            if dirty_run.is_new and dirty_run.state.key == run_key
        ),
        None,
    )
    rows = admission.rows_in(transaction)
    data = read_input(rows, run_key) if start_event is None else input_in(rows, start_event)
    if data is None:
        raise RunNotFoundError(str(run_key))
    return data
