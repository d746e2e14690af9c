"""Publishes which code a worker has, and resumes the runs that were waiting for new code.

During a deploy, old and new code share one database. A workflow's *code* is its declared version, or else a digest of
its source. `Membership` calls these functions when the worker registers, and when more workflows are defined:

- `own_definitions` and `worker_columns` describe the worker's workflows for its row, so that a run that does not match
  the code here can be left to another worker. `_runtime/peers.py` reads those rows, and explains `Definition`.
- `publish_secrets` stores which arguments must be redacted.
- `resume_stopped_runs` lets this worker's code try the *stopped* runs. No live worker's code matched such a run, so an
  attention request holds it, and lists the codes that were *tried*. Every other code gets one try.
- `wake_for_messages` wakes the parked runs whose unread messages this code may read.
"""

from collections.abc import Collection
from typing import Any, NamedTuple

from osprotocol._definition.callables import origin_of
from osprotocol._engine.runs import new_code
from osprotocol._engine.views.arguments import SECRETS_SETTING_PREFIX, secret_schema
from osprotocol._engine.worker.worker import Worker
from osprotocol._legacy.mismatches import tried_codes
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.compare import INPUT_KEY
from osprotocol._runtime.peers import STARVED, Definition, is_selected
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.pauses import CONFIRMED_PAUSES_KEY
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.workflow import Workflow, known_workflows

_BATCH_SIZE = 500


def own_definitions(worker: Worker) -> dict[str, Definition]:
    """Return the definitions of this process's workflows, by name, as they are published to other workers."""
    return {name: _definition_of(worker, workflow) for name, workflow in sorted(known_workflows().items())}


def _definition_of(worker: Worker, workflow: Workflow[..., Any]) -> Definition:
    # The names of the workflows that the worker was told to execute; None for all.
    selected = worker.claimer.selected
    name, package = origin_of(workflow.function)
    return Definition(
        code=workflow.code,
        input_code=workflow._input_code,
        version=workflow.version,
        queue=workflow.queue,
        is_served=worker.serves(workflow),
        schedule=workflow.schedule if worker.stores_schedules else None,
        is_target=selected is None or workflow.name in selected,
        # `name` begins with the module within its package, and `package` is empty for a module at the top level.
        module=f"{package}.{name.partition('.')[0]}".lstrip("."),
        source=workflow._source_version if workflow.version else "",
        has_callbacks=workflow.options.has_functions,
    )


def worker_columns(
    definitions: dict[str, Definition],
    selected: Collection[str] | None,
    starved: dict[str, str] | None = None,
    pauses: str | None = None,
) -> tuple[str, str]:
    """Return the JSON for the columns ``workflows`` and ``accepts`` of a worker's row.

    ``workflows`` has the code of each workflow that the worker executes. ``accepts`` has every definition as a list of
    its fields, and two further entries under keys that no workflow can have.

    Args:
        definitions: the result of `own_definitions`.
        selected: the only workflows that the worker executes; None for all of its queues.
        starved: why each starved run is stuck, by run id.
        pauses: the `Pauses.version` that the worker has applied.
    """
    served = {name: definition.code for name, definition in definitions.items() if definition.is_served}
    codes = {name: code for name, code in served.items() if selected is None or name in selected}
    accepts = {name: list(definition) for name, definition in definitions.items()}
    notes = {key: note for key, note in ((STARVED, starved), (CONFIRMED_PAUSES_KEY, pauses)) if note}
    return encode(codes), encode({**accepts, **notes})


def publish_secrets(worker: Worker) -> None:
    """Store which arguments are declared secret, so that processes without the workflows can redact them in lists."""
    schemas = (
        (SECRETS_SETTING_PREFIX + name, secret_schema(workflow)) for name, workflow in sorted(known_workflows().items())
    )
    if rows := [(name, schema) for name, schema in schemas if schema]:
        worker.writer.execute_nowait(lambda transaction: transaction.execute_many("put_setting", rows))


class _UntriedRun(NamedTuple):
    """A stopped run, with the code of this worker that has not been tried on it."""

    key: int
    code: str


def resume_stopped_runs(worker: Worker) -> None:
    """Resume the runs that were stopped because no code matched them, if this worker's code has not been tried.

    The work is queued for the writer in batches, and this function does not wait for it.
    """
    definitions, selected, queues = own_definitions(worker), worker.claimer.selected, worker.queues

    def resume(transaction: Transaction, untried: _UntriedRun) -> bool:
        run_key, code = untried
        with transaction.isolated(f"cannot continue the stopped run in row {run_key}"):
            if selected is None or is_selected(transaction.state(run_key), selected, transaction.state_if_any):
                # This cancels the attention request, so that the run can be claimed again.
                transaction.apply(run_key, c.TryNewCode(code))
                return True
        return False

    def resume_some(transaction: Transaction) -> bool:
        """Resume one batch of runs, and return whether more remain."""
        untried = []
        for run_key, workflow, queue, payload in transaction.rows("stopped_runs"):
            definition = definitions.get(workflow)
            if definition is None:
                continue
            if queues is not None and (queue or definition.queue) not in queues:
                continue
            with transaction.isolated(f"cannot continue the stopped run in row {run_key}"):
                detail = decode(payload)
                # The payload's "key" says where the mismatch was. If it was in the run's input, changed types of the
                # parameters count as new code too.
                code = definition.input_code if detail.get("key") == INPUT_KEY else definition.code
                # A request without a list of tried codes is about another problem, so its run stays stopped.
                tried = tried_codes(detail)
                if tried and code not in tried:
                    untried.append(_UntriedRun(run_key, code))
        # Each commit stops after the first batch that resumes a run, and `on_done` then begins again. A batch that
        # resumes none is passed over, because the next commit would find the same batch again.
        for first in range(0, len(untried), _BATCH_SIZE):
            if any(transaction.for_each(resume, untried[first : first + _BATCH_SIZE])):
                return first + _BATCH_SIZE < len(untried)
        return False

    def on_done(operation: Operation) -> None:
        if operation.error is None and operation.result:
            resume_stopped_runs(worker)

    if worker.accepts_runs:
        worker.writer.put(FunctionOperation(resume_some, on_done))


def wake_for_messages(worker: Worker, after: int = 0) -> None:
    """Wake the runs that older code has parked and that have unread messages, which newer code may read.

    This finds the candidates, and the function of the same name in `_engine/runs/new_code.py` chooses among them. The
    work is queued for the writer in batches, beginning after the run key `after`.
    """

    def wake_some(transaction: Transaction) -> int | None:
        """Wake one batch of runs, and return the key after which the next batch begins; None if this was the last."""
        # The first query avoids a scan of all unfinished runs if there are no messages at all.
        has_messages = transaction.rows("oldest_message")
        rows = transaction.rows("parked_with_messages", after, _BATCH_SIZE) if has_messages else []
        new_code.wake_for_messages(transaction, (key for key, may_have_message in rows if may_have_message))
        return max(key for key, _ in rows) if len(rows) == _BATCH_SIZE else None

    def on_done(operation: Operation) -> None:
        if operation.error is None and operation.result:
            wake_for_messages(worker, operation.result)

    if worker.accepts_runs:
        worker.writer.put(FunctionOperation(wake_some, on_done))
