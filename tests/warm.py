"""Makes runs warm that would be replayed at every wait: their worker keeps them, however short they are."""

import pytest

from osprotocol._runtime.core.attempt import Attempt


def keep_all_warm(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Returns a list that gets the id of a run whenever its copy is used."""
    park, reclaim, reclaimed = Attempt.park, Attempt.reclaim, list[str]()

    def park_once_asked(attempt):
        if not attempt.pending_lookups:  # as after the linger time, its questions are stored
            park(attempt)

    def note(attempt, state):
        reclaimed.append(state.id)
        reclaim(attempt, state)

    monkeypatch.setattr(Attempt, "park", park_once_asked)
    monkeypatch.setattr(Attempt, "reclaim", note)
    monkeypatch.setattr("osprotocol._engine.worker.warm_runs._is_worth_keeping", lambda attempt: True)
    return reclaimed
