"""Which steps of an agent a release up to 0.3.0 has begun."""

from types import SimpleNamespace

import pytest

from osprotocol._legacy.tool_calls import OldToolCalls
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.replay.history import History


@pytest.mark.parametrize("records", ["recorded", "interrupted", "displaced"])
@pytest.mark.parametrize(
    ("format", "key", "is_old"),
    [(SAFE_RECOVERY - 1, None, True), (SAFE_RECOVERY - 1, "another", False), (SAFE_RECOVERY, None, False)],
)
def test_an_old_try_has_an_old_format_and_the_same_key(records, format, key, is_old) -> None:
    history = History()
    setattr(history, records, {"1": SimpleNamespace(position="1", format=format, key=key)})
    attempt = SimpleNamespace(history=history, claim=SimpleNamespace(state=SimpleNamespace(step_key_prefix="run")))
    assert OldToolCalls(attempt).has_try("1", "run:1") is is_old
