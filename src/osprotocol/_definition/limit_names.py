"""Prevents a limit on runs and a limit on steps from having the same name.

Limits with the same name share their capacity. But runs and steps are counted separately, so a name used for both would
admit more work than it seems to. Either kind can be defined first, so there is a check for each.
"""

from collections.abc import Iterable
from typing import Protocol

from osprotocol._definition.known_steps import options_of_steps
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunOptions
lazy from osprotocol.protocol.limit import Limit


class DeclaredWorkflow(Protocol):
    """The part of a workflow or task that is needed here. Those classes are in a higher layer."""

    name: str
    options: RunOptions
    _is_task: bool


def named_step_limit(limit: Limit, step: str, workflows: Iterable[DeclaredWorkflow]) -> Limit:
    """Check a step's limit against all `workflows`, and return it, named after the step if it has no name.

    Raises:
        InvalidOptionError: the limit of a workflow has that name.
    """
    name = limit.name or step
    for workflow in list(workflows):
        # Ignore the old version of a task that is being redefined, as in a notebook. `check_run_limit` checks the new
        # version next.
        is_redefined = workflow._is_task and workflow.name == step
        if workflow.options.limit is not None and workflow.options.limit.name == name and not is_redefined:
            raise _shared_name_error(name, workflow.name, step)
    return limit if limit.name else limit._with_name(name)


def check_run_limit(limit: Limit | None, workflow: str) -> None:
    """Check that the limit of a workflow, or of one of its starts, does not have the name of a step's limit.

    Raises:
        InvalidOptionError: the limit of a step has the same name.
    """
    if limit is None or limit.name is None:
        return
    # These are the `StepOptions` of the steps that this process has defined so far.
    for step in options_of_steps():
        if step.limit is not None and step.limit.name == limit.name:
            raise _shared_name_error(limit.name, workflow, step.name)


def _shared_name_error(name: str, workflow: str, step: str) -> InvalidOptionError:
    users = f"the runs of {workflow!r} and the step {step!r}"
    return InvalidOptionError("Limit.name", f"{name!r} limits {users}, but runs and steps share no limit; rename one")
