"""`PlainTaskCall`: the step of a new task with a long input of plain JSON, which is not inspected or copied again."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import copy_context
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.describe import Arguments, CallArguments
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.identity.bulk_content import PlainContent
from osprotocol.workflow import StepDefinition


class PlainTaskCall(StepCall):
    """A call whose first try gets the arguments as they were loaded, because nothing else refers to them.

    If that try simply returns, its record has only the digests of their data, by which every release matches it.
    Any other record or try loads the arguments again, and is that of any step.
    """

    __slots__ = ("_declared", "_has_tried", "_reload", "_variables")

    def __init__(self, attempt: Attempt, branch: Branch, definition: StepDefinition, arguments: CallArguments) -> None:
        super().__init__(attempt, branch, definition, Arguments(*arguments, PlainContent()))
        self._declared = definition
        self._reload: Callable[[], CallArguments] | None = attempt.caller.reload_input
        self._variables = copy_context()
        self._has_tried = False

    @staticmethod
    def fits(attempt: Attempt, definition: StepDefinition) -> bool:
        """Return whether a task's call has no record to be compared with, and can as well be described later."""
        history = attempt.history
        is_new = attempt.claim.state.origin is None and not (history.has_operations or history.crashes)
        return is_new and bool(definition.origin) and not attempt.caller.own_variables()

    def prepare_records(self, begun: Recorded | None) -> None:
        self.describe_data()

    def arguments_for_try(self) -> CallArguments:
        if self._has_tried:
            self._describe_fully()
        self._has_tried = True
        return super().arguments_for_try()

    def entry(self, type: str, value: str | None = None, started_at: int | None = None) -> c.Entry:
        may_be_retried = (
            type != "step.completed" or self.attempt.claim.is_over or self.attempt.cancellation.is_delivered
        )
        if may_be_retried:
            self._describe_fully()
        return super().entry(type, value, started_at)

    def excerpt(self, failures: int) -> dict[str, Any]:
        self._describe_fully()
        return super().excerpt(failures)

    def _describe_fully(self) -> None:
        if self._reload is None:
            return
        executed = self.definition  # perhaps a wrapper by now
        self.describe_as(self._declared, Arguments(*self._reload()))
        self._variables.run(self.complete)  # a timer that records a long step has other variables
        self.redefine(executed)
        self._reload = self.identity = None
