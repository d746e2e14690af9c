"""Deployed limits: a change of a workflow's limit also applies to its existing runs.

Each worker lists its limits in its row. The newest code among the living workers decides, and code is as old as the
first worker that had it, so an old worker that restarts changes nothing. The result is a setting, which every process
reads when it admits runs. Runs are rewritten only if they move to another queue, or gain or lose a slot while running.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.runs import admission, overflow
from osprotocol._engine.runs.admission import SETTING, Deployed
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota, parse_policy
from osprotocol._lifecycle.state import OWN_LIMIT
from osprotocol._store.reader import input_in, read_input
from osprotocol._store.transaction import FunctionOperation, Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.json import decode_or, encode
from osprotocol.errors import CorruptDatabaseError, RunNotFoundError
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow, known_workflows

_AT_ONCE = 250


class _WorkerLimits(NamedTuple):
    """A decoded row of the query ``limits_of_workers``."""

    status: str
    code_by_workflow: dict[str, Any]
    limit_by_workflow: dict[str, Any]


def declared(workflow: Workflow[..., Any]) -> Deployed:
    """Return the limit that the code of a workflow declares."""
    limit = workflow.options.limit
    if limit is None:
        return Deployed()
    return Deployed(admission.source_of(workflow, limit), Quota(limit.runs, limit.starts, limit.per_ms))


class DeployedLimits:
    """Keeps the limits in the database up to date with the code of a worker."""

    def __init__(self, writer: Writer) -> None:
        self._writer = writer
        self._published: dict[str, Limit] = {}
        self._applied: object = None

    def is_outdated(self, workflow: str) -> bool:
        """Return whether a workflow was defined with another limit since this process published its limits."""
        known = known_workflows().get(workflow)
        return known is not None and known.options.limit is not self._published.get(workflow)

    def publish(self, worker: int) -> None:
        """Publish the limits of this process ahead of what it commits next. The next `update` applies them."""
        self._published, self._applied = _own_limits(), None
        self._writer.put(FunctionOperation(partial(_publish, worker=worker, workflows=dict(known_workflows()))))

    async def update(self, worker: int, living: Sequence[object]) -> None:
        """Publish the limits of this process and apply the newest, if they or the living workers have changed."""
        workflows, self._published = dict(known_workflows()), _own_limits()
        situation = worker, living, self._published
        if situation != self._applied:
            changed = await self._writer.execute(partial(_publish, worker=worker, workflows=workflows))
            if changed:
                await self._apply({name: workflows[name] for name in changed})
            self._applied = situation

    async def _apply(self, workflows: Mapping[str, Workflow[..., Any]]) -> None:
        """Move the runs of all workflows together, as they may share a queue: running runs first, then by age."""
        for has_begun in (True, False):
            key: int | None = 0
            while key is not None:
                some = partial(_move_some, workflows=workflows, has_begun=has_begun, after=key)
                key = await self._writer.execute(some)
        for workflow in workflows.values():
            queue: str | None = ""
            while queue is not None:
                queue = await self._writer.execute(partial(_fill_some, workflow=workflow, after=queue))


def _own_limits() -> dict[str, Limit]:
    return {name: one.options.limit for name, one in known_workflows().items() if one.options.limit is not None}


def _publish(transaction: Transaction, worker: int, workflows: Mapping[str, Workflow[..., Any]]) -> list[str]:
    """Store the limits of a worker. Returns the workflows whose runs it has to bring up to date."""
    own = {name: declared(one) for name, one in workflows.items() if one.options.limit is not None}
    transaction.lock("deployed limits")
    transaction.execute("put_worker_limits", worker, encode(own))
    settings = {name.removeprefix(SETTING): value for name, value in transaction.rows("deployed_limits")}
    queued = [name for (name,) in transaction.rows("workflows_in_line") if name not in settings]
    changed = [
        name
        for name in dict.fromkeys((*own, *settings, *queued))
        if name in workflows and settings.get(name) != _setting(declared(workflows[name]), is_applied=True)
    ]
    workers = [
        _WorkerLimits(status, decode_or(code, dict, {}), decode_or(limits, dict, {}))
        for status, code, limits in (transaction.rows("limits_of_workers") if changed else ())
    ]
    newest = [name for name in changed if _newest(workers, name) == encode(own.get(name))]
    for name in newest:
        transaction.execute("put_setting", SETTING + name, _setting(declared(workflows[name]), is_applied=False))
    return newest


def _setting(limit: Deployed, *, is_applied: bool) -> str:
    """Return the JSON of a limit's setting. Until it is marked as applied, each worker that joins continues that."""
    return encode({"source": limit.source, "quota": list(limit.quota), "applied": is_applied})


def _newest(workers: list[_WorkerLimits], workflow: str) -> str | None:
    """Return the JSON of the limit in a workflow's newest living code. `workers` are in the order of joining."""
    is_alive: dict[tuple[str, str], bool] = {}
    for worker in workers:
        if workflow in worker.code_by_workflow:
            version = encode(worker.code_by_workflow[workflow]), encode(worker.limit_by_workflow.get(workflow))
            is_alive[version] = is_alive.get(version, False) or worker.status == "alive"
    return next((limit for (_, limit), alive in reversed(is_alive.items()) if alive), None)


def _is_deployed(transaction: Transaction, workflow: Workflow[..., Any]) -> bool:
    return admission.deployed_limit(admission.rows_in(transaction), workflow.name) == declared(workflow)


def _move_some(
    transaction: Transaction, workflows: Mapping[str, Workflow[..., Any]], has_begun: bool, after: int
) -> int | None:
    """Move a batch of unfinished runs to the queues of their workflow's limit. Returns the key to continue after."""
    rows = transaction.rows("limits_of_unfinished", after, int(has_begun), _AT_ONCE)
    names = workflows.keys() & {name for _, name, *_ in rows}
    limit_by_name = {name: declared(workflows[name]) for name in names if _is_deployed(transaction, workflows[name])}
    for key, name, source, policy in rows:
        limit = limit_by_name.get(name)
        if limit is None or source == OWN_LIMIT:
            continue
        needs_quota = has_begun and _gains_or_loses_slot(policy, limit.quota)
        if source != limit.source or needs_quota:
            _move(transaction, workflows[name], key, for_quota=needs_quota)
    return max(key for key, *_ in rows) if len(rows) == _AT_ONCE else None


def _gains_or_loses_slot(policy: str, deployed: Quota) -> bool:
    """Return whether only one of the quotas has slots. A run's own says if it keeps one for its stopped work."""
    try:
        return (parse_policy(policy).quota.runs is None) != (deployed.runs is None)
    except CorruptDatabaseError:
        return True  # `_move` reports the damage, and the other runs continue


def _fill_some(transaction: Transaction, workflow: Workflow[..., Any], after: str) -> str | None:
    """Make this commit admit the runs of a batch of queues. Returns the queue to continue after."""
    transaction.lock("deployed limits")
    if not _is_deployed(transaction, workflow):
        return None
    queues = [queue for (queue,) in transaction.rows("lines_of_workflow", after, workflow.name, _AT_ONCE)]
    transaction.changed_queues.update(dict.fromkeys(queues, True))
    if len(queues) == _AT_ONCE:
        return str(queues[-1])
    transaction.execute("put_setting", SETTING + workflow.name, _setting(declared(workflow), is_applied=True))
    return None


def requeue(transaction: Transaction, workflow: Workflow[..., Any], key: int) -> bool:
    """Queue a run again, before it begins, if it was admitted under another limit than the deployed one.

    Old code may have started it, or it is the retry of an old run. Returns whether it was queued again. If it is still
    ready, the next commit claims it, after older runs.
    """
    state = transaction.state(key)
    if state.attempt or (state.line is None and workflow.options.limit is None):
        return False
    admitted_under = Deployed(state.limit_source, parse_policy(state.policy).quota)
    if state.limit_source == OWN_LIMIT or admitted_under == declared(workflow):
        return False
    if _is_deployed(transaction, workflow):
        _move(transaction, workflow, key, for_quota=True)
        overflow.admit_queued_runs(transaction)
    return transaction.state(key).event != state.event


def _move(transaction: Transaction, workflow: Workflow[..., Any], key: int, *, for_quota: bool = False) -> None:
    """Put a run under the limit of its workflow. It keeps its limit if that fails, as the user's key function may.

    A run that is in the right queue is left alone, unless `for_quota` is set and its quota is outdated.
    """
    with transaction.isolated(f"a run of workflow {workflow.name} keeps its old limit"):
        state, limit, deployed = transaction.state(key), workflow.options.limit, declared(workflow)
        queue = None if limit is None else admission.queue_of(workflow, _input_for_key(transaction, key, limit), limit)
        # Earlier releases stored no source. A limit outside the workflow's queue came with the start.
        is_respelled = "{" in (queue or "") and sorted(queue or "") == sorted(state.line or "")  # an unsorted set
        is_own = state.limit_source is None and state.line not in (None, queue) and not is_respelled
        queue = admission.queue_of_child(transaction, queue, state.parent)
        stays = state.limit_source is not None and state.line == queue
        is_outdated = for_quota and parse_policy(state.policy).quota != deployed.quota
        if state.is_final or is_own or (stays and not is_outdated):
            return
        admission.lock_all(transaction, filter(None, (state.line, queue)))
        transaction.apply(key, c.ChangeLimit(queue, *deployed))


def _input_for_key(transaction: Transaction, key: int, limit: Limit) -> bytes:
    """Return the input of a run if the limit's key needs it. A run that this commit starts is not stored yet."""
    if limit.key_of is None:
        return b"null"
    fresh = next((one.events[0] for one in transaction.altered if one.is_new and one.state.key == key), None)
    rows = admission.rows_in(transaction)
    data = read_input(rows, key) if fresh is None else input_in(rows, fresh)
    if data is None:
        raise RunNotFoundError(str(key))
    return data
