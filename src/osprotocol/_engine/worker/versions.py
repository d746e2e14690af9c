"""Old and new code on one database: a run that does not fit the code here is left to other workers, or waits for one.

Each worker lists its workflows and their code in its row. If one code cannot continue a run, every other code tries it
once: before a person is asked, and whenever a worker joins with code that has not tried.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple

from osprotocol._definition.callables import origin_of
from osprotocol._engine.runs import new_code
from osprotocol._engine.views.arguments import SECRETS_OF, secret_schema
from osprotocol._engine.worker.worker import Worker
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import tried_codes
from osprotocol._runtime.calls.compare import INPUT
from osprotocol._runtime.versions import STARVED, Definition, is_selected
from osprotocol._store.pauses import CONFIRMED
from osprotocol._store.transaction import FunctionOperation, Operation, Transaction
from osprotocol._values.json import decode, encode
from osprotocol.workflow import Workflow, known_workflows

_AT_ONCE = 500


def own_definitions(worker: Worker) -> dict[str, Definition]:
    """Return the definitions of this process's workflows."""
    return {name: _definition_of(worker, known) for name, known in sorted(known_workflows().items())}


def _definition_of(worker: Worker, workflow: Workflow[..., Any]) -> Definition:
    schedule = workflow.schedule if worker.stores_schedules else None
    is_served, selected = worker.serves(workflow), worker.claimer.selected
    is_target = selected is None or workflow.name in selected
    name, package = origin_of(workflow.function)
    module = f"{package}.{name.partition('.')[0]}".lstrip(".")
    codes, source = (workflow.code, workflow._input_code), workflow._source_version if workflow.version else ""
    return Definition(
        *codes,
        workflow.version,
        workflow.queue,
        is_served,
        schedule,
        is_target,
        module,
        source,
        workflow.options.has_functions,
    )


def columns_for(
    definitions: dict[str, Definition],
    selected: Collection[str] | None,
    jammed: dict[str, str] | None = None,
    pauses: str | None = None,
) -> tuple[str, str]:
    """Return the columns ``workflows`` and ``accepts`` of a worker that executes the `selected` workflows, or all."""
    served = {name: one.code for name, one in definitions.items() if one.is_served}
    codes = {name: code for name, code in served.items() if selected is None or name in selected}
    accepts = {name: list(one) for name, one in definitions.items()}
    notes = {key: note for key, note in ((STARVED, jammed), (CONFIRMED, pauses)) if note}
    return encode(codes), encode({**accepts, **notes})


def publish_secrets(worker: Worker) -> None:
    """Store which arguments are declared secret, for the lists of processes that lack the workflows."""
    schemas = ((SECRETS_OF + name, secret_schema(known)) for name, known in sorted(known_workflows().items()))
    if rows := [(name, schema) for name, schema in schemas if schema]:
        worker.writer.put_quietly(lambda transaction: transaction.change_many("put_setting", rows))


class _UntriedRun(NamedTuple):
    """A stopped run, with the code of this worker that has not been tried on it."""

    key: int
    code: str


def reconsider(worker: Worker) -> None:
    """Resume, in batches, the stopped runs that no code has fitted and that the code here has not tried."""
    known, selected, queues = own_definitions(worker), worker.claimer.selected, worker.queues

    def resume(transaction: Transaction, untried: _UntriedRun) -> bool:
        key, code = untried
        with transaction.isolated(f"cannot continue the stopped run in row {key}"):
            if selected is None or is_selected(transaction.state(key), selected, transaction.state_if_any):
                transaction.apply(key, c.Reconsider(code))
                return True
        return False

    def resume_some(transaction: Transaction) -> bool:
        untried = []
        for key, workflow, queue, payload in transaction.rows("stopped_runs"):
            if workflow not in known or not (queues is None or (queue or known[workflow].queue) in queues):
                continue
            with transaction.isolated(f"cannot continue the stopped run in row {key}"):
                detail = decode(payload)
                code = known[workflow].input_code if detail.get("key") == INPUT else known[workflow].code
                if code not in (tried_codes(detail) or (code,)):
                    untried.append(_UntriedRun(key, code))
        for first in range(0, len(untried), _AT_ONCE):
            if any(transaction.for_each(resume, untried[first : first + _AT_ONCE])):
                return first + _AT_ONCE < len(untried)
        return False

    def on_done(operation: Operation) -> None:
        if operation.error is None and operation.result:
            reconsider(worker)

    if worker.accepts:
        worker.writer.put(FunctionOperation(resume_some, on_done))


def wake_for_messages(worker: Worker, after: int = 0) -> None:
    """Wake, in batches, the runs that older code has parked and that have unread messages."""

    def wake_some(transaction: Transaction) -> int | None:
        rows = transaction.rows("oldest_message") and transaction.rows("parked_with_messages", after, _AT_ONCE)
        new_code.wake(transaction, (key for key, may_have_one in rows if may_have_one))
        return max(key for key, _ in rows) if len(rows) == _AT_ONCE else None

    def on_done(operation: Operation) -> None:
        if operation.error is None and operation.result:
            wake_for_messages(worker, operation.result)

    if worker.accepts:
        worker.writer.put(FunctionOperation(wake_some, on_done))
