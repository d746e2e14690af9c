"""The option ``--queue``, and which workflows and queues a worker serves as a result.

A workflow declares a queue, but a single run can be started in another queue. Without the option, a worker serves only
the default queue. A *target* is a command-line argument that names a module or one of its workflows (see `target.py`).
"""

from collections.abc import Sequence
from typing import Annotated, NamedTuple

import typer

from osprotocol._definition.queues import DEFAULT_QUEUE, chosen_queues
from osprotocol.cli.exits import CommandError
from osprotocol.cli.target import named_workflows
from osprotocol.workflow import known_queues, known_workflows

Queues = Annotated[
    list[str] | None,
    typer.Option(
        "--queue",
        metavar="NAME",
        help="Execute only the runs of this queue. Repeatable, or with commas. "
        f"Default: {DEFAULT_QUEUE}, the workflows without a queue.",
    ),
]


class WorkerScope(NamedTuple):
    """The queues and workflows that a worker serves.

    Attributes:
        queues: the value for the argument ``queues`` of `connect`; None without ``--queue``.
        workflows: the names of the workflows whose runs the worker executes.
        unserved_queues: the queues of imported workflows that the worker does not serve. It is empty with ``--queue``.
    """

    queues: list[str] | None
    workflows: list[str]
    unserved_queues: list[str]

    @property
    def notice(self) -> str:
        """A message that names the queues in `unserved_queues`, and the option that would include them."""
        served_queues = {known_workflows()[name].queue for name in self.workflows}
        all_queues = ",".join(sorted({*self.unserved_queues, *served_queues}))
        return (
            f"not executing runs of queue {', '.join(self.unserved_queues)}; to include them, use --queue {all_queues}"
        )


def worker_scope(
    targets: Sequence[str], selected: frozenset[str] | None, queue_options: list[str] | None
) -> WorkerScope:
    """Return the queues and workflows that a worker serves. Call this after importing its targets.

    Args:
        targets: the worker's targets.
        selected: the names of the workflows that the targets select; None for all imported workflows.
        queue_options: the values of ``--queue``; None or empty without the option.

    Raises:
        InvalidOptionError: a queue has an invalid name.
        CommandError: ``--queue`` has no target, or is missing although a target names a workflow of another queue.
    """
    if not targets:
        if queue_options:
            raise CommandError("--queue needs a TARGET with the workflows of that queue")
        return WorkerScope(queues=None, workflows=[], unserved_queues=[])
    queues = chosen_queues(queue_options or None, "--queue")  # without the option, only the default queue
    workflow_by_name = known_workflows()
    explicit_workflows = named_workflows(targets)
    names = sorted(selected or workflow_by_name)
    names_in_queues = [name for name in names if workflow_by_name[name].queue in queues]

    if not queue_options:
        for workflow in explicit_workflows:
            if workflow.queue not in queues:
                raise CommandError(
                    f"workflow {workflow.name!r} is in queue {workflow.queue!r}; add --queue {workflow.queue}"
                )
        unserved_queues = {workflow.queue for workflow in workflow_by_name.values()} - queues
        return WorkerScope(queues=None, workflows=names_in_queues, unserved_queues=sorted(unserved_queues))

    # A queue that the workflows do not declare gets only runs that were explicitly started in it, and those can belong
    # to any workflow.
    undeclared_queues = queues - {DEFAULT_QUEUE, *known_queues()}
    if undeclared_queues or not names_in_queues:
        return WorkerScope(queues=sorted(queues), workflows=names, unserved_queues=[])
    return WorkerScope(queues=sorted(queues), workflows=names_in_queues, unserved_queues=[])
