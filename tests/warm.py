"""Makes runs warm that would be replayed at every wait: their worker keeps them, however short they are."""

import pytest

from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.eviction import Eviction


def keep_all_warm(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Returns a list that gets the id of a run whenever its copy is used."""
    park, reclaim, reclaimed = Eviction.park, Claim.renew, list[str]()

    def park_once_asked(eviction):
        if not eviction.scheduler.pending_lookups:  # as after the linger time, its questions are stored
            park(eviction)

    def note(claim, state):
        reclaimed.append(state.id)
        reclaim(claim, state)

    monkeypatch.setattr(Eviction, "park", park_once_asked)
    monkeypatch.setattr(Claim, "renew", note)
    monkeypatch.setattr("osprotocol._engine.worker.warm_runs._is_worth_keeping", lambda attempt: True)
    return reclaimed
