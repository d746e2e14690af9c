"""Which changes of a run its watchers hear of."""

import asyncio
from typing import Any, cast

import pytest

from osprotocol import RunStatus
from osprotocol._http.transport import Transport
from osprotocol._http.watches import Watches
from osprotocol.engine import Update
from osprotocol.errors import NotSignedInError, UnreachableError


class _Server:
    """Where the run stands by now."""

    async def get(self, path: str) -> dict[str, Any]:
        return {"id": "2h8k1r", "event": 5, "status": "completed", "result": 3}


class _Caller:
    """Whoever has started the run, and waits for its end."""

    def __init__(self) -> None:
        self.status = asyncio.Future[RunStatus]()

    def hear(self, update: Update | None) -> None:
        assert update is not None
        self.status.set_result(update.status)


async def test_a_run_that_ended_while_its_start_was_answered_is_not_waited_for() -> None:
    """The live stream opened in between, and tells only what happens from then on."""
    watches, caller = Watches(cast("Transport", _Server()), lambda: None), _Caller()
    mark = watches.generation()
    watches.refresh_all()
    watches.add("2h8k1r", 1, caller.hear, mark)
    assert await caller.status is RunStatus.COMPLETED


async def test_a_run_that_nobody_watches_any_more_is_not_asked_for_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """The request under way ends by itself, and its failure starts no other."""
    monkeypatch.setattr("osprotocol._http.watches._RETRY_DELAY_S", 0)
    asked = []

    class Gone:
        async def get(self, path):
            asked.append(path)
            stop_watching()
            raise UnreachableError("http://localhost", "connection refused")

    watches, caller = Watches(cast("Transport", Gone()), lambda: None), _Caller()
    stop_watching = watches.add("2h8k1r", 1, caller.hear, watches.generation())
    watches.refresh("2h8k1r")
    await asyncio.gather(*watches._tasks)
    assert len(asked) == 1


class _Recorder:
    def __init__(self) -> None:
        self.statuses: list[RunStatus | None] = []

    def hear(self, update: Update | None) -> None:
        self.statuses.append(None if update is None else update.status)


async def test_a_read_that_is_refused_wakes_the_listeners() -> None:
    class Refusing:
        async def get(self, path):
            raise NotSignedInError()

    watches, recorder = Watches(cast("Transport", Refusing()), lambda: None), _Recorder()
    watches.add("2h8k1r", 1, recorder.hear, watches.generation())
    watches.refresh("2h8k1r")
    await asyncio.gather(*watches._tasks)
    assert recorder.statuses == [None]


@pytest.mark.parametrize("subscribes_again", [False, True])
async def test_a_listener_gets_each_update_once_when_the_token_is_valid_again(subscribes_again: bool) -> None:
    watches, recorder = Watches(cast("Transport", _Server()), lambda: None), _Recorder()
    watches.add("2h8k1r", 1, recorder.hear, watches.generation())
    watches.interrupt()
    if subscribes_again:
        watches.add("2h8k1r", 1, recorder.hear, watches.generation())
    watches.refresh_all()
    await asyncio.gather(*watches._tasks)
    assert recorder.statuses == [None, RunStatus.COMPLETED]
