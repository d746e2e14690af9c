"""However the guide's saga is disturbed, each run ends with all of the order or none of it, and its retry with all."""

import asyncio
import shutil
import tempfile
import threading
from pathlib import Path

import pytest

from osprotocol import current_step, testing
from osprotocol._foundation.clock import US_PER_S
from tests.docs.recipes.catalog import Recipe, returns
from tests.docs.recipes.disturbed import Disturbance, Disturbed, Kind, Moment
from tests.docs.recipes.pages import loaded
from tests.docs.recipes.shop import ALL, EXAMPLE, NOTHING, balance, providers

pytestmark = pytest.mark.slow

SAGA = Recipe(EXAMPLE, "order", (7,), returns("ship 7"))
OUTAGE = "failures until a person acts"
DELAY = "a delay of a minute"
DEPLOY = "a deploy"
RUN_TIMEOUTS = (Kind.RUN_TIMEOUT, Kind.RUN_TIMEOUT_CANCELS)
SHIPPED = Moment("after ship(7)", 1)
REFUNDING = Moment("before refund(7)", 1)


class Order(Disturbed):
    """A trial with several disturbances, one after the other.

    Attributes:
        endings: the status of each run, and the balance at its end.
        problems: those that a person was asked about.
    """

    def __init__(self, disturbances, path):
        super().__init__(SAGA, disturbances[-1] if disturbances else None, path)
        self.calls = []
        self.endings = []
        self.problems = []
        self.pending = [disturbance for disturbance in disturbances if isinstance(disturbance.moment, Moment)]
        self._failing_step = None
        timeouts = [disturbance.kind for disturbance in disturbances if disturbance.kind in RUN_TIMEOUTS]
        self._kind = timeouts[0] if timeouts else None
        self._timeout = super()._run_timeout()
        self._aim()

    def _aim(self):
        self._kind, self._moment, _ = self.pending[0] if self.pending else (None, None, 0)
        self._released = threading.Event()

    def _run_timeout(self):
        return self._timeout

    def _pass_in_step(self, when):
        super()._pass_in_step(when)
        if current_step().name == self._failing_step:
            raise ConnectionError("outage")

    def _release(self):
        """Aim at the next moment before the thread continues."""
        if self._held is None:
            return
        released = self._released
        self._held = None
        del self.pending[0]
        self._aim()
        released.set()

    async def _strike(self):
        if self._kind == OUTAGE:
            self._failing_step = self._held.name
        elif self._kind == DELAY:
            until = self._clock.now() + 60 * US_PER_S
            while self._clock._next_at is not None and self._clock._next_at <= until:
                self._jump()
                await self._settle()
        elif self._kind == DEPLOY:
            closing = asyncio.create_task(self.client.close())
            await self._settle()
            self._release()
            await closing
            await self._open_process()
        else:
            await super()._strike()

    def _is_retry_advised(self, state):
        self.endings.append((state.status, balance(self.calls)))
        self._failing_step = None
        return state.status != "completed"

    async def _answer_or_send(self):
        requests = self._open_requests()
        if self._held is not None or not requests:
            return await super()._answer_or_send()
        _, request = await self.client.find_request(requests[0][1].id)
        assert request.payload["reason"] == "undo", request.prompt
        self.problems.append(request.payload["problem"])
        self._failing_step = None
        await request.respond("retry")
        return True

    def disturbances(self):
        found = super().disturbances()
        in_steps = [disturbance.moment for disturbance in found if disturbance.kind is Kind.FAILURE]
        return found + [Disturbance(kind, moment) for moment in in_steps for kind in (OUTAGE, DELAY, DEPLOY)]


@pytest.fixture
def play(tmp_path):
    empty = tmp_path / "runs.db"

    async def play(*disturbances):
        if not empty.exists():
            async with testing.connect(path=empty, worker=False):
                pass
        with tempfile.TemporaryDirectory(dir=tmp_path) as folder:
            trial = Order(disturbances, Path(shutil.copy(empty, folder)))
            services = providers(lambda name, key: trial.calls.append((name, key)))
            with loaded(SAGA.example, Path(folder), services) as trial.world.page:
                try:
                    await trial.play()
                    assert_all_or_nothing(trial)
                except Exception as error:
                    error.add_note(f"with {'; '.join(map(str, disturbances))}: {trial.calls}")
                    raise
                finally:
                    await trial.close()
        return trial

    return play


def assert_all_or_nothing(trial):
    assert trial.stuck is None
    assert not trial.pending
    *stopped, last = trial.endings
    assert [left for _, left in stopped] == [NOTHING] * len(stopped)
    assert last == ("completed", ALL)
    assert SAGA.goal(trial.world)


async def test_a_disturbed_order_is_complete_or_undone(play, record_property):
    disturbances = (await play()).disturbances()
    for disturbance in disturbances:
        await play(disturbance)
    record_property("disturbances", len(disturbances))


@pytest.mark.parametrize("cause", [Kind.FAILURE, Kind.CANCEL, Kind.RUN_TIMEOUT])
async def test_a_disturbed_rollback_still_undoes_the_order(play, cause, record_property):
    first = Disturbance(cause, SHIPPED)
    impossible = {
        Kind.FAILURE: (),
        Kind.CANCEL: (*RUN_TIMEOUTS, Kind.PAUSE_AND_CANCEL),
        Kind.RUN_TIMEOUT: (*RUN_TIMEOUTS, Kind.PAUSE_AND_CANCEL),
    }[cause]
    seconds = [
        second
        for second in (await play(first)).disturbances()
        if second.kind not in impossible and any(word in str(second.moment) for word in ("refund", "recall", "roll"))
    ]
    for second in seconds:
        await play(first, second)
    record_property("disturbances", len(seconds))


@pytest.mark.parametrize(("kind", "problems"), [(OUTAGE, ["failed"]), (DELAY, [])])
async def test_a_cancelled_order_asks_about_a_failing_refund_and_waits_for_a_slow_one(play, kind, problems):
    trial = await play(Disturbance(Kind.CANCEL, SHIPPED), Disturbance(kind, REFUNDING))
    assert trial.problems == problems
