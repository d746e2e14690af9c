"""The option ``--queue`` of the commands that execute runs."""

from __future__ import annotations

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


class Served(NamedTuple):
    """What a worker executes.

    Attributes:
        queues: for `connect`; None without the option.
        workflows: those whose runs it executes.
        left_out: the queues of its other workflows.
    """

    queues: list[str] | None
    workflows: list[str]
    left_out: list[str]

    @property
    def notice(self) -> str:
        """Says which queues it leaves to other workers."""
        everything = ",".join(sorted({*self.left_out, *(known_workflows()[name].queue for name in self.workflows)}))
        return f"not executing runs of queue {', '.join(self.left_out)}; to include them, use --queue {everything}"


def served_by(targets: Sequence[str], selected: frozenset[str] | None, given: list[str] | None) -> Served:
    """Return what a worker executes, once its targets are imported.

    Raises:
        InvalidOptionError: a queue has an invalid name.
        CommandError: there is no target, or one names a workflow of another queue.
    """
    if not targets:
        if given:
            raise CommandError("--queue needs a TARGET with the workflows of that queue")
        return Served(None, [], [])
    queues, known = chosen_queues(given or None, "--queue"), known_workflows()
    for one in named_workflows(targets):
        if one.queue not in queues and not given:
            raise CommandError(f"workflow {one.name!r} is in queue {one.queue!r}; add --queue {one.queue}")
    names = sorted(selected or known)
    left_out = sorted({one.queue for one in known.values()} - queues) if not given else []
    declared = [name for name in names if known[name].queue in queues]
    is_for_any = given and (not declared or queues - {DEFAULT_QUEUE, *known_queues()})  # starts choose such a queue
    return Served(sorted(queues) if given else None, names if is_for_any else declared, left_out)
