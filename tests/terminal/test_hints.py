"""The advice for a run that a command leaves unfinished."""

import pytest

from osprotocol._lifecycle.snapshot import snapshot_of
from osprotocol._lifecycle.state import RunState
from osprotocol._terminal.hints import Hints


@pytest.mark.parametrize(("cancel", "is_advised"), [("none", True), ("cancelling", False)])
def test_repeating_the_command_is_not_advised_for_a_cancelled_run(cancel, is_advised):
    run = snapshot_of(RunState(id="run", workflow="pay", cancel=cancel))
    hint = Hints("osp", "pay.py", is_remote=False).continuation(run, repeat="command")
    assert ("when you repeat" in hint) is is_advised
