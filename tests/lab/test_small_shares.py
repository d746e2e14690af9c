"""The small share of every harness: its first cases hold, and reach what they have to reach."""

import re

import pytest

from osprotocol.workflow import known_workflows
from tests.lab.__main__ import NAMES, load
from tests.lab.harness import check_small
from tests.lab.soak import SECONDS


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_a_small_share_of_a_harness_holds(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(SECONDS, "3")  # a soak of an hour is `make lab`'s
    # A worker looks for the runs of every workflow that it has, and other tests have left hundreds.
    for known in list(known_workflows().values()):
        if re.search(r"\.(test_|conformance\.)", known.function.__module__):
            monkeypatch.delitem(known_workflows(), known.name)
    check_small(load(name))
