"""The names that are read from the reference pages."""

import pytest

from tests.files import ROOT
from tests.releases.last_scenarios import reference


@pytest.mark.parametrize(
    "name",
    [
        "workflow(retry)",
        "testing.verify(workflow)",
        "Context",
        "Context.map(finish)",
        "CurrentStep.save_checkpoint(value)",
        "Retry.delay_ms",
        "Approval.approved",
        "RunStatus.in-progress",
        "osp schedule trigger",
        "osp run -d",
        "osp run --no-wait",
        "POST /api/v1/runs",
        "GET /api/v1/runs?cursor",
        "TerminalError with the code terminal",
        "the event step.completed",
        "OSP_PORT",
    ],
)
def test_each_kind_of_name_is_found(name):
    assert name in reference.names_in(ROOT / "docs")


def test_a_member_has_its_class_and_neither_defaults_nor_types():
    page = "### `Context`\n\n| `await ctx.first(*operations, raises=()) -> tuple[int, Any]` | Wait. |\n"
    names = ["Context", "Context.first", "Context.first(*operations)", "Context.first(raises)"]
    assert list(reference.python_names(page)) == names
