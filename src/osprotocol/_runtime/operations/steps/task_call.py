"""A shortcut for the single step of a task whose input is long and plain JSON.

A *task* (`@task`) is a workflow that consists of one step. An ordinary call of a step inspects and copies its arguments
before the first try, which is expensive for a long input. A new task needs neither: no record exists to compare the
call with, and no workflow code refers to the arguments. If they are needed after all, they can be loaded from the run's
input again. `execute.py` uses `PlainTaskCall` where `fits` allows.

To *describe* a call is to compute the digest by which a later pass recognizes it. The cheap digest covers only the data
in the arguments. The *full* digest also identifies the function and what it captures.
"""

from collections.abc import Callable
from contextvars import copy_context
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.describe import Arguments, CallArguments
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.identity.bulk_content import ParsedJsonReader
from osprotocol.workflow import StepDefinition


class PlainTaskCall(StepCall):
    """A call whose first try gets the arguments as they were loaded, without a copy.

    If that try simply returns, its record has only the digests of the arguments' data, by which every release can match
    it. Before any other record or try, the arguments are loaded again, since the first try may have changed them. From
    then on, the call behaves like any `StepCall`. The public methods other than `fits` override those of `StepCall`.

    Attributes:
        _declared: the step's definition before anything has wrapped it.
        _has_tried: whether a try has already received the arguments.
        _reload: loads the arguments again; None once the call has been described fully.
        _variables: the context variables at the time of the call.
    """

    __slots__ = ("_declared", "_has_tried", "_reload", "_variables")

    def __init__(self, attempt: Attempt, branch: Branch, definition: StepDefinition, arguments: CallArguments) -> None:
        # `ParsedJsonReader` takes the arguments for the plain JSON that they are, without inspecting them.
        super().__init__(attempt, branch, definition, Arguments(*arguments, ParsedJsonReader()))
        self._declared = definition
        self._reload: Callable[[], CallArguments] | None = attempt.caller.reload_input
        self._variables = copy_context()
        self._has_tried = False

    @staticmethod
    def fits(attempt: Attempt, definition: StepDefinition) -> bool:
        """Return whether the shortcut applies to a task's call.

        It does if there is no record to compare the call with, and describing the call later would give the same
        digest. That requires a plain function, and no context variables set by the workflow.
        """
        history = attempt.history
        # The run is no retry or fork (`state.origin`), and no earlier pass has left a record or crashed.
        is_new = attempt.claim.state.origin is None and not (history.has_operations or history.crashes)
        # `definition.origin` is unrelated: it is set only for a plain function, and not for a closure or a bound
        # method.
        return is_new and bool(definition.origin) and not attempt.caller.variables_set_by_code()

    def prepare_records(self, begun: Recorded | None) -> None:
        """Compute only the cheap digest, and copy nothing. This is called once, before the first try."""
        self.describe_data()

    def arguments_for_try(self) -> CallArguments:
        """Return the loaded arguments for the first try, and fresh ones for each later try."""
        if self._has_tried:
            self._describe_fully()
        self._has_tried = True
        return super().arguments_for_try()

    def entry(self, type: str, value: str | None = None, started_at: int | None = None) -> c.Entry:
        """Return a journal entry for this call, with the full digest unless the entry is an ordinary success."""
        # A retry of the run has to match this record with a call, and needs the full digest for that. Even a success
        # may be followed by a retry, if the worker has lost the run or the run was cancelled.
        may_be_retried = type != "step.completed" or self.attempt.claim.is_over or self.attempt.scope.is_cancelled
        if may_be_retried:
            self._describe_fully()
        return super().entry(type, value, started_at)

    def excerpt(self, failures: int) -> dict[str, Any]:
        """Return what people are shown of the arguments, which are loaded again because a try may have changed them."""
        self._describe_fully()
        return super().excerpt(failures)

    def _describe_fully(self) -> None:
        """Load the arguments again and compute the full digest, unless that has already been done."""
        if self._reload is None:
            return
        executed_definition = self.definition  # perhaps a wrapper by now
        self.describe_as(self._declared, Arguments(*self._reload()))
        # `complete` computes the full digest and copies the arguments. The digest depends on context variables, and the
        # timer that records long steps calls this method with other ones.
        self._variables.run(self.complete)
        self.redefine(executed_definition)
        # `complete` may have set `identity`, which is not needed once the digest is known.
        self._reload = self.identity = None
