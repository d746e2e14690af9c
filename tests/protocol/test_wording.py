"""What is read back from the messages of errors is what those errors wrote."""

import pytest

from osprotocol import errors
from osprotocol.errors import _wording


@pytest.mark.parametrize("attempts", [1, 3])
def test_the_message_of_a_failed_step_gives_the_type_of_its_cause(attempts: int) -> None:
    error = errors.StepFailedError("r1", "pay", "CardError", "declined: no funds", attempts)
    assert _wording.parse_step_error_type(str(error)) == "CardError"


def test_the_message_of_a_failed_child_gives_every_workflow_that_it_quotes() -> None:
    inner = errors.ChildFailedError("r2", "payroll", "cancelled")
    outer = errors.ChildFailedError("r1", "month-end", "failed", "ChildFailedError", str(inner))
    assert _wording.failed_child_workflows(str(outer)) == ["month-end", "payroll"]


def test_a_message_loses_the_suffix_of_its_own_run_only() -> None:
    message = str(errors.StepTimedOutError("r1", "pay", 5))
    assert _wording.without_run_suffix(message, "r1") == "step 'pay' ran longer than 5 ms"
    assert _wording.without_run_suffix(message, "r2") == message
