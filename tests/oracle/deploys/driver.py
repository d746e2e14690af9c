"""Plays a story on an engine: a worker with the old code, the replay check, and a worker with the new code.

If the run stops, the story has a sequel: a person takes every `accept` that is offered.
"""

import asyncio
import copy
import logging
import math
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

from osprotocol import Execution, current_step, step, task, workflow
from osprotocol._foundation.ids import Ids
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.core.phases import Phase
from osprotocol._runtime.hosting import hosted as hosting
from osprotocol._runtime.replay_check import ReplayTrial
from osprotocol._sqlite.replay_check import ReplayResult, check_replays
from osprotocol.workflow import known_workflows
from tests.crash.clock import START_US, ManualClock
from tests.crash.life import live
from tests.lab.memory_disk import folder_in_memory
from tests.oracle.deploys.stories import Story
from tests.oracle.deploys.world import MODULE, World, answer_to, delay_s
from tests.oracle.lives import Process
from tests.patience import PATIENCE_S

_NAMES = {"step": step, "task": task, "workflow": workflow}
_REQUESTS = "SELECT id, run, position, kind, status, prompt, opened_at FROM requests ORDER BY opened_at, key"
_IN_MEMORY_MS = 3_600_000
_MOST_TURNS = 500


class Asked(NamedTuple):
    """A row of the table of requests. The public listing lacks the waits for messages."""

    id: str
    run: int
    position: str
    kind: str
    status: str
    prompt: str
    opened_at: int

    @property
    def label(self) -> str:
        return self.prompt.rstrip("?")

    @property
    def due_ms(self) -> int:
        return (self.opened_at - START_US) // 1_000 + delay_s(self.label) * 1_000


@dataclass
class Outcome:
    """What has come of a story.

    Attributes:
        status: that of the run or its retry if it is final, else `attention`, `stuck` or `busy`.
        reason: of the attention request.
        text: of that request, or of the error.
        answered: the requests that got an answer or a message.
        checked: what the replay check said at the deploy. None if it had no run to check.
        answers_checked: how many answers came before it.
        is_check_outdated: a cancel came after it, and may have withdrawn the wait that it objected to.
        retried_ms: when the run was retried.
        seen_before_retry: the labels of the operations that had returned by then.
        failed_draws: the labels of the draws of the run that failed.
        open_at_deploy: the ids of requests.
        stopped_run: the id of the run that asks for attention.
        payload: of the attention request.
        interrupted: the labels of the steps that were executing at the deploy.
        accepted: the payloads of the attention requests that got `accept`.
        is_rolled_back: the old code was deployed again.
        sequel: what came of accepting or rolling back. The other attributes tell the story up to the first stop.
    """

    world: World
    status: str = ""
    reason: str = ""
    text: str = ""
    requests: list[Asked] = field(default_factory=list)
    answered: list[Asked] = field(default_factory=list)
    checked: list[ReplayResult] | None = None
    answers_checked: int = 0
    is_check_outdated: bool = False
    retried_ms: int | None = None
    seen_before_retry: set[str] = field(default_factory=set)
    failed_draws: list[str] = field(default_factory=list)
    open_at_deploy: set[str] = field(default_factory=set)
    stopped_run: str = ""
    payload: dict[str, Any] = field(default_factory=dict)
    interrupted: list[str] = field(default_factory=list)
    accepted: list[dict[str, Any]] = field(default_factory=list)
    is_rolled_back: bool = False
    sequel: Outcome | None = None

    @property
    def doubts_a_kill(self) -> bool:
        """Whether the run asks because a step may have been executing when its worker died."""
        return self.status == "attention" and bool(self.payload.get("interrupted"))


def outcome_of(story: Story, database: str) -> Outcome:
    """Play a story in an empty database."""
    play = _Play(story, database)
    with (
        folder_in_memory() as folder,
        mock.patch.object(logging.getLogger("osprotocol"), "disabled", True),
        # These programs await nothing but the context, so loop iterations alone tell when hosted code is idle.
        mock.patch.multiple(hosting, _QUIET_S=0, _PAUSE_S=0.01, _REPLAY_TIMEOUT_S=0.05),
        closing(asyncio.new_event_loop()) as loop,  # `asyncio.run` would wait for the tasks of a run that hangs
    ):
        try:
            loop.run_until_complete(asyncio.wait_for(play.play(folder), PATIENCE_S))
        except TimeoutError:
            play.outcome.status = "busy"
    return play.first_stop or play.outcome


class _Worker(Process):
    """A process that is at rest while its slow steps wait for the clock."""

    world: World

    @property
    def _is_still(self) -> bool:
        if not self.world.in_flight:
            return super()._is_still
        worker = self.engine.worker
        live = [attempt for attempt in worker.attempts.values() if not attempt.claim.is_over]
        active = [attempt.scheduler for attempt in live if not attempt.pending_work.is_idle]
        return (
            self.engine.writer.is_idle
            and not worker.tasks.pending
            and all(one.busy and not one.runnable for one in active)
            and sum(one.busy for one in active) <= len(self.world.in_flight)
        )

    async def close(self) -> None:
        if self.world.in_flight:
            self.engine.shutdown._deadline_s = 0  # a grace time of 0 would also rush the last commit
        await super().close()


def _is_guessing() -> bool:
    attempt = executing_attempt.get()
    if not isinstance(attempt, ReplayTrial):
        return False
    is_of_failed_attempt = any(one.claim.phase is Phase.LOADING for one in attempt.worker.attempts.values())
    return bool(attempt.differences or attempt.assumed or is_of_failed_attempt)


async def _sleep_until(clock: ManualClock, at_ms: int) -> None:
    is_due = asyncio.Event()
    clock.call_at(START_US + at_ms * 1_000, is_due.set)
    await is_due.wait()


class _Play:
    def __init__(self, story: Story, database: str) -> None:
        self._story, self._database = story, database
        self._clock = clock = ManualClock(START_US)
        self._world = World(
            lambda: (clock.now() - START_US) // 1_000,
            current_key=lambda: current_step().idempotency_key,
            is_guessing=_is_guessing,
            sleep_until=lambda at_ms: _sleep_until(clock, at_ms),
        )
        self._deploy_ms, self._cancel_ms = story.deploy_ms, story.cancel_ms or math.inf
        self._run_id, self._processes = "", 0
        self._entry: Any = None
        self.outcome = Outcome(self._world)
        self.first_stop: Outcome | None = None
        self._attention: Any = None

    async def play(self, folder: Path) -> None:
        outcome, (old, new) = self.outcome, self._story.sources
        with self._deployed(old, folder / "old"):
            await live(self._process(), self._before)
        if outcome.status not in ("", "failed"):
            return
        outcome.seen_before_retry = {label for label, _ in self._world.seen}
        outcome.open_at_deploy = {one.id for one in self._open()}
        with self._deployed(new, folder / "new"):
            if self._story.is_late or self._is_cancel_next:
                await live(self._process(worker=False), self._between)
            if "://" not in self._database and not outcome.status:
                outcome.checked = [result async for result in check_replays(Path(self._database), None)]
                outcome.answers_checked = len(outcome.answered)
            self._world.seen.clear()
            await live(self._process(), self._after)
        if outcome.doubts_a_kill:
            self._begin_sequel()
            outcome.is_rolled_back = True
            with self._deployed(old, folder / "old again"):
                await live(self._process(), self._finish)

    @contextmanager
    def _deployed(self, source: str, folder: Path) -> Iterator[None]:
        folder.mkdir()
        file = folder / f"{MODULE}.py"
        file.write_text(source, encoding="utf-8")
        with mock.patch.dict(known_workflows(), clear=True), self._world.loaded(source, str(file), **_NAMES) as module:
            self._entry = module.entry
            yield

    def _process(self, *, worker: bool = True) -> Process:
        self._processes += 1
        linger_ms = 0 if self._story.parks else _IN_MEMORY_MS
        process = _Worker(self._database, self._clock, worker=worker, linger_ms=linger_ms, ids=Ids(self._processes))
        process.world = self._world
        return process

    async def _before(self, worker: Process) -> None:
        self._run_id = (await self._entry.start("topic", 1)).id
        await self._attend(worker, self._deploy_ms)
        self.outcome.interrupted = list(self._world.in_flight)
        if self._story.kills:
            worker.stop()

    async def _between(self, client: Process) -> None:
        if self.outcome.status:
            await self._retry(client)
        elif self._is_cancel_next:
            self._clock.set(START_US + self._cancel_ms * 1_000)
            await self._cancel(await client.client.get(self._run_id))
        else:
            self._clock.set(self._clock.now() + 1_000)
            await self._answer(client)

    async def _after(self, worker: Process) -> None:
        outcome = self.outcome
        await self._finish(worker)
        while outcome.status == "attention" and "accept" in outcome.payload and len(outcome.accepted) < _MOST_TURNS:
            # Here `accept` states that the edit has not moved or changed a running step.
            if outcome.doubts_a_kill and outcome.interrupted and not self._story.is_safe:
                return
            payload = outcome.payload
            self._begin_sequel()
            outcome.accepted.append(payload)
            await self._attention.respond("accept", by="ann")
            await self._finish(worker)

    def _begin_sequel(self) -> None:
        outcome = self.outcome
        if self.first_stop is None:
            self.first_stop = copy.deepcopy(outcome)
            self.first_stop.sequel = outcome
        outcome.status, outcome.reason, outcome.text, outcome.payload = "", "", "", {}

    async def _finish(self, worker: Process) -> None:
        await self._attend(worker, math.inf)
        if self.outcome.status == "failed" and self._world.is_down and "outage" in self.outcome.text:
            await self._retry(worker)
            await self._attend(worker, math.inf)

    @property
    def _is_cancel_next(self) -> bool:
        return self._cancel_ms <= self._world.now_ms() + 1_000

    async def _cancel(self, run: Execution[Any]) -> None:
        self._cancel_ms = math.inf
        self.outcome.is_check_outdated = self.outcome.checked is not None
        await run.cancel()

    async def _retry(self, process: Process) -> None:
        world, outcome = self._world, self.outcome
        outcome.status, outcome.text, outcome.retried_ms = "", "", world.now_ms()
        outcome.seen_before_retry |= {label for label, _ in world.seen | world.seen_by_children}
        outcome.failed_draws, world.draws, world.seen, world.is_down = list(world.draws), {}, set(), False
        self._run_id = (await (await process.client.get(self._run_id)).retry()).id

    async def _attend(self, worker: Process, until_ms: float) -> None:
        """Let time pass and answer each request when it is due, until the run ends or asks for attention."""
        outcome, run = self.outcome, await worker.client.get(self._run_id)
        for _ in range(_MOST_TURNS):
            await worker.rest()
            rows = await worker.engine.readers.read_small(lambda db: db.rows(_REQUESTS, ()))
            outcome.requests = [Asked(*row) for row in rows]
            if attention := [one for one in outcome.requests if self._needs_attention(one)]:
                _, request = await worker.client.find_request(attention[0].id)
                outcome.status, outcome.reason, outcome.text = "attention", request.payload["reason"], request.prompt
                outcome.stopped_run, outcome.payload, self._attention = request.run_id, request.payload, request
                return
            if await self._answer(worker):
                continue
            if (await run.refresh()).status.is_final:
                outcome.status, outcome.text = str(run.status), str(run.snapshot.error or "")
                if outcome.status == "cancelled" and self.first_stop is None:
                    await self._note_mismatch(run)
                return
            if self._world.now_ms() >= until_ms:
                return
            if self._world.now_ms() >= self._cancel_ms:
                await self._cancel(run)
            elif not self._jump(min(until_ms, self._cancel_ms, *(one.due_ms for one in self._open()))):
                break
        outcome.status, outcome.text = "stuck", f"{run.status}: {run.waiting_on}"

    def _needs_attention(self, request: Asked) -> bool:
        """Up to the first stop, even a request that was withdrawn counts."""
        return request.kind == "attention" and (request.status == "open" or self.first_stop is None)

    async def _note_mismatch(self, run: Execution[Any]) -> None:
        """A cancelled run asks nobody. It ends at a mismatch, and only its journal says so."""
        outcome = self.outcome
        for event in [event async for event in run.events() if event.type == "run.mismatched"]:
            outcome.status, outcome.reason, outcome.text = "attention", "mismatch", str(event.data)
            outcome.stopped_run = run.id

    def _jump(self, latest_ms: float) -> bool:
        """Move the clock to the next timer, or to that time. Returns False if nothing is to come."""
        if latest_ms == math.inf:
            return self._clock.jump()
        timer = self._clock.call_at(START_US + int(latest_ms) * 1_000, lambda: None)
        self._clock.jump()
        timer.cancel()
        return True

    def _open(self) -> list[Asked]:
        """The requests that will be answered. A person answers as often as asked, but a message is sent only once."""
        sent = {one.label for one in self.outcome.answered if one.kind == "message"}
        return [one for one in self.outcome.requests if one.status == "open" and one.label not in sent]

    async def _answer(self, process: Process) -> bool:
        due = next((one for one in self._open() if one.due_ms <= self._world.now_ms()), None)
        if due is None:
            return False
        self.outcome.answered.append(due)
        value = answer_to(due.kind, due.label)
        if due.kind == "message":
            await process.client.send(due.label, value, key="key")
            return True
        _, request = await process.client.find_request(due.id)
        if due.kind == "input":
            await request.respond(value, by="ann")
        else:
            await (request.approve if value else request.reject)(by="ann")
        return True
