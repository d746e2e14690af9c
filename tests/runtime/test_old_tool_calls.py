"""Which steps of an agent a release up to 0.3.0 has begun."""

from types import SimpleNamespace

import pytest

from osprotocol._legacy.tool_calls import has_old_try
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
    assert has_old_try(history, "1", "run:1", "run") is is_old
