"""A trial of `testing.verify` that disturbs its run once, and then does what the manual tells an operator to do."""

import asyncio
import functools
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

from osprotocol import Timeout, current_step
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.hosting.hosted import IdleChecks
from osprotocol.testing import People, Person
from osprotocol.testing.trials import Plan, Point, Trial
from osprotocol.testing.watching import Notes, Spot, Watched
from osprotocol.workflow import StepDefinition, known_workflows
from tests.docs.recipes.catalog import Recipe
from tests.docs.recipes.world import World

_TIMEOUT_MS = 50_000
"""Shorter than the timeouts that the pages give their steps."""
_TIMED_OUT = ("run.timed-out", "run.failed", "run.retrying")
_MOST_RETRIES = 2
"""One for the disturbance, and one for a failure that the example itself shows."""


class Kind(StrEnum):
    FAILURE = "a failure"
    STEP_TIMEOUT = "the step's timeout"
    HANG = "the timeout of a step that never gets further"
    RUN_TIMEOUT = "the run's timeout"
    RUN_TIMEOUT_CANCELS = "a timeout that cancels the run"
    CANCEL = "a cancel"
    PAUSE_AND_CANCEL = "a pause and a cancel"
    KILL = "a kill"


_AT_A_WAIT = (Kind.CANCEL, Kind.PAUSE_AND_CANCEL, Kind.KILL)
_IN_ANY_STEP = (*_AT_A_WAIT, Kind.FAILURE, Kind.STEP_TIMEOUT, Kind.HANG)


class Moment(NamedTuple):
    """A wait of the run, or a place in a step: before, between or after its effects."""

    place: str
    number: int

    def __str__(self) -> str:
        return f"{self.place} #{self.number}"


class Disturbance(NamedTuple):
    """What strikes, and when. `duration_ms` is how long the run takes without it."""

    kind: Kind
    moment: Moment | Point
    duration_ms: int = 0

    def __str__(self) -> str:
        return f"{self.kind}, {self.moment}"


class Disturbed(Trial):
    """Holds a step's thread at the chosen moment, strikes, and lets the thread continue when the engine has reacted.

    Attributes:
        has_struck: the disturbance has happened.
    """

    def __init__(self, recipe: Recipe, disturbance: Disturbance | None, path: Path) -> None:
        self._kind, self._moment, self._duration_ms = disturbance or (None, None, 0)
        super().__init__(Plan(crash_at=self._moment if isinstance(self._moment, Point) else None), Notes({}), 0, path)
        self.world = World(lambda: self._pass_in_step("during"))
        self._kinds_by_moment: dict[Moment, Sequence[Kind]] = {}
        self.has_struck = False
        self._recipe = recipe
        self._began_at = self._clock.now()
        self._passes: Counter[str] = Counter()
        self._threads: list[asyncio.Future[Any]] = []
        self._held: Any = None
        self._released = threading.Event()
        self._retries = 0

    async def play(self) -> None:
        """Take the recipe's run to its end, and likewise the runs that it starts and the retries of either."""
        workflow = getattr(self.world.page, self._recipe.workflow).with_options(timeout=self._run_timeout())
        people = People(Person("ann").approve(times=None))
        await self.run(workflow.create_run(*self._recipe.arguments), people, self._recipe.messages)
        judged: set[int] = set()
        while self.stuck is None and (roots := [state for state in self._roots if state.key not in judged]):
            root = roots[0]
            judged.add(root.key)
            await self._drive(root.id, known_workflows()[root.workflow])
            if self._retries < _MOST_RETRIES and self._is_retry_advised(self.states[root.key]):
                self._retries += 1
                self._recipe.before_retry(self.world)
                await (await self.client.get(root.id)).retry()
        self.world.result = self.result

    def disturbances(self) -> list[Disturbance]:
        """Return all the ways to disturb a run like this one."""
        duration_ms = (self._clock.now() - self._began_at) // US_PER_MS
        found = [Disturbance(Kind.KILL, point) for point in self.points]
        for moment, kinds in self._kinds_by_moment.items():
            found += [Disturbance(kind, moment, duration_ms) for kind in kinds]
        return found

    async def reports_unfinished_cleanup(self) -> bool:
        """Return whether the log of the newest run has that error."""
        execution = await self.client.get(self._roots[-1].id)
        return any(line.level == "error" and "cleanup" in line.message for line in await execution.read_logs())

    async def close(self) -> None:
        await super().close()
        if self._held is not None:
            self._release()

    @property
    def _roots(self) -> list[RunState]:
        return [state for state in self.states.values() if state.parent is None]

    # ------------------------------------------------------------------ remedies

    def _is_retry_advised(self, state: RunState) -> bool:
        if state.status not in ("failed", "cancelled"):
            return False
        recipe = self._recipe
        if recipe.has_cleanup:
            # A run that has compensated is not retried. A plain timeout skips the handler.
            return self._kind is Kind.RUN_TIMEOUT and "RunTimedOutError" in (state.error or "")
        if recipe.checks_before_retry and self._kind is Kind.FAILURE:
            return not recipe.goal(self.world)
        return True

    async def _resolve_interrupted_step(self, spot: Spot, request: RequestState) -> None:
        _, asked = await self.client.find_request(request.id)
        assert asked.payload["reason"] == "interrupted", asked.prompt
        await asked.respond({"action": "skip", "value": None} if self._recipe.goal(self.world) else "retry")

    # ------------------------------------------------------------------ steps

    async def _open_process(self) -> None:
        await super()._open_process()
        worker: Any = self.engine.worker
        submit = worker.threads.submit
        self._threads = []

        def submit_and_note(*args: Any) -> asyncio.Future[Any]:
            self._threads.append(submit(*args))
            return self._threads[-1]

        worker.threads.submit = submit_and_note

    def _make_attempt(self, *args: Any) -> Watched:
        attempt = super()._make_attempt(*args)
        attempt.intercept = self._intercept
        return attempt

    def _intercept(self, definition: StepDefinition) -> StepDefinition:
        assert not definition.is_async, "only a thread can be held"

        @functools.wraps(definition.function)
        def call(*args: Any, **kwargs: Any) -> Any:
            self._pass_in_step("before")
            result = definition.function(*args, **kwargs)
            self.world.record(_current_call(), current_step().idempotency_key)
            during = f"during {_current_call()}"
            self._kinds_by_moment.pop(Moment(during, self._passes[during]), None)  # the last one equals "after"
            self._pass_in_step("after")
            return result

        options = definition.options
        if self._kind in (Kind.STEP_TIMEOUT, Kind.HANG) and options.timeout is None:
            options = replace(options, timeout=Timeout(ms=_TIMEOUT_MS))
        return replace(definition, function=call, options=options)

    def _is_chosen(self, place: str, kinds: Sequence[Kind]) -> bool:
        """Note that the run passes a place where these can strike, and return whether this is the moment to strike."""
        self._passes[place] += 1
        moment = Moment(place, self._passes[place])
        self._kinds_by_moment[moment] = kinds
        return moment == self._moment

    def _pass_in_step(self, when: str) -> None:
        is_independent = current_step().run_id in self.notes.starts  # the first run's timeout does not reach it
        if not self._is_chosen(f"{when} {_current_call()}", _IN_ANY_STEP if is_independent else tuple(Kind)):
            return
        has_further_effects = self._kind not in (Kind.FAILURE, Kind.HANG, Kind.KILL)
        released = self._released
        self._held = current_step()
        released.wait()
        if not has_further_effects:
            raise ConnectionError("disturbed")

    def _release(self) -> None:
        self._held = None
        self._released.set()

    @property
    def _is_quiet(self) -> bool:
        """Unlike a plain trial, this waits for abandoned threads, and not for the one that is held."""
        is_held = self._held is not None
        if sum(not thread.done() for thread in self._threads) > is_held:
            return False
        engine = self.engine
        if not is_held:
            return super()._is_quiet and (self._is_frozen or engine.run_logs.is_idle)
        attempts = [attempt for attempt in engine.worker.attempts.values() if not attempt.claim.is_over]
        is_running = any(attempt.scheduler.runnable or attempt.local(IdleChecks) for attempt in attempts)
        return engine.writer.is_idle and engine.readers.is_idle and not is_running

    # ------------------------------------------------------------------ striking

    def _run_timeout(self) -> Timeout | None:
        ms = self._duration_ms + _TIMEOUT_MS
        if self._kind is Kind.RUN_TIMEOUT_CANCELS:
            return Timeout(ms=ms, on_timeout="cancel", clock="wall")
        return Timeout(ms=ms) if self._kind is Kind.RUN_TIMEOUT else None

    async def _answer_or_send(self) -> bool:
        if self._held is None and not self._is_chosen("wait", _AT_A_WAIT):
            return await super()._answer_or_send()
        await self._strike()
        self.has_struck = True
        await self._settle()
        self._release()
        return True

    async def _strike(self) -> None:
        root = next(state for state in self._roots if not state.is_final)
        execution = await self.client.get(root.id)
        match self._kind:
            case Kind.STEP_TIMEOUT | Kind.HANG:
                await self._pass_time(lambda: self._held.timeout_error is not None)
            case Kind.RUN_TIMEOUT | Kind.RUN_TIMEOUT_CANCELS:
                events = self.events[root.key]
                seen = len(events)
                await self._pass_time(lambda: any(event.type in _TIMED_OUT for event in events[seen:]))
            case Kind.CANCEL:
                await execution.cancel()
            case Kind.PAUSE_AND_CANCEL:
                await execution.pause()
                await self._settle()
                self._release()  # the step ends, so the cancel finds the code at its next operation
                await self._settle()
                if not self.states[root.key].is_final:
                    await execution.cancel()
            case Kind.KILL:
                await self._restart()

    async def _pass_time(self, has_timed_out: Callable[[], bool]) -> None:
        while not has_timed_out():
            assert self._jump(), "nothing times out"
            await self._settle()


def _current_call() -> str:
    step = current_step()
    return f"{step.name}({', '.join(map(str, step.arguments.values()))})"
