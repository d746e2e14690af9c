"""A trial: one run from its start to its end on a database and a clock of its own, perhaps parked or crashed."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from osprotocol._client.current import Target
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation.clock import US_PER_S, monotonic_s
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle.holds import is_undo_request
from osprotocol._lifecycle.state import START_STEP, Event, RequestState, RunState
from osprotocol._run import Run
from osprotocol._runtime.hosting.hosted import IdleChecks
from osprotocol._runtime.stored.events import OUTCOME_EVENTS
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.client import Client
from osprotocol.errors import EngineClosedError, LimitExceededError, RunError
from osprotocol.testing._checkpoints import Cut
from osprotocol.testing._spots import Spot
from osprotocol.testing.client import FOR_GOOD_MS, drop
from osprotocol.testing.clock import START, VirtualClock
from osprotocol.testing.leaves import Leaves, leaves_of
from osprotocol.testing.people import People
from osprotocol.testing.script import Message, Script
from osprotocol.testing.watching import Notes, Watched, defined_at
from osprotocol.workflow import Workflow

_CALM_ROUNDS = 20
_LOOK_S = 0.001
_MOST_COMMITS = 5_000
_LEAST_REAL_S = 0.25
"""A timer ends while a step runs only after so much real time, however busy the machine is."""


class Point(NamedTuple):
    """A commit, known by an event in it: which events share a commit varies from run to run.

    Attributes:
        number: how many such events the run had before.
    """

    spot: Spot
    type: str
    name: str | None
    number: int

    def __str__(self) -> str:
        return f"{self.type} of {self.name}" if self.name and self.spot.position else self.type


class Plan(NamedTuple):
    """What is done to the run of a trial.

    Attributes:
        crash_at: the commit that the process does not live to make.
        loses_variables: the crash loses what steps have put into global variables.
        only_repeats: see `Notes`.
        cut: the checkpoint that is the last thing the process stores. Only its step is executed again.
    """

    is_parked: bool = False
    crash_at: Point | None = None
    loses_variables: bool = False
    only_repeats: str | None = None
    cut: Cut | None = None


class Trial:
    """One run. Close it after `run`.

    Args:
        plan: what is done to it.
        notes: what is noted of it.
        number: trials with other numbers have other times and ids, as other runs do.
        path: its database.

    Attributes:
        commits: how many changed a run.
        outcome: its result or its error, or why it does not end.
        stuck: why it does not end.
        points: where it could crash: at each commit of its worker, and at the first outcome of each step's function.
        is_void: a step that must not be repeated was interrupted, so nobody knows what is right.
        on_crash: called between the two processes.
        patience_s: how long steps that run at the crash have to finish.
    """

    def __init__(self, plan: Plan, notes: Notes, number: int, path: Path) -> None:
        self.plan = plan
        self.notes = notes
        self.commits = 0
        self.events: dict[int, list[Event]] = {}
        self.states: dict[int, RunState] = {}
        self.result: Any = None
        self.error: RunError | None = None
        self.outcome: Leaves = {}
        self.stuck: str | None = None
        self.points: list[Point] = []
        self.is_void = False
        self.on_crash: Callable[[], None] = lambda: None
        self.patience_s = 1.0
        self._number = number
        self.path = path
        self._clock = VirtualClock(START + timedelta(milliseconds=1_001 * number))
        self._ids = Ids(number)
        self._is_frozen = self._is_answer = False
        self._counts: Counter[Point] = Counter()
        self._named: set[str | None] = set()
        self._crash_at = plan.crash_at
        self._options: dict[str, Any] = {}
        self._client: Client | None = None
        self._last_operation: Operation | None = None
        notes.saves.cut, notes.saves.on_cut = plan.cut, self._crash_after_queued

    async def run(self, run: Run[Any], people: People, messages: Sequence[Message]) -> None:
        """Take a run to its end, or to where nothing moves it any more."""
        self.script = Script(people, messages, self._clock.now())
        await self._open()
        execution = await run._copy_for(self.engine).start_alone()
        await self._follow(execution.id, run.workflow)

    async def _follow(self, run_id: str, workflow: Workflow[..., Any]) -> None:
        """Move a run that has been started until it ends or is stuck, and note its outcome."""
        root = next(key for key, state in self.states.items() if state.id == run_id)
        while self.stuck is None:
            await self._settle()
            if self._is_frozen:
                await self._restart()
            elif self.states[root].is_final:
                break
            elif self.notes.mismatch is not None:
                self.stuck = self.notes.mismatch
            elif self.commits > _MOST_COMMITS:
                place = defined_at(workflow.function)
                self.stuck = f"{place}: the run has not ended after {_MOST_COMMITS:,} commits. Verify a run that ends."
            elif not (await self._go_on() or self._jump()):
                self.stuck = self._why_stuck(defined_at(workflow.function))
        if self.stuck is not None:
            self.outcome = {"": f"a run that does not end ({self.stuck})"}
            return
        try:
            self.result = await (await self.client.get(run_id, workflow)).result
        except RunError as error:
            self.error = error
        self.outcome = leaves_of(self.result) if self.error is None else _leaves_of_error(self.error)

    @property
    def client(self) -> Client:
        """Of the process that lives now."""
        assert self._client is not None
        return self._client

    @property
    def order(self) -> frozenset[tuple[str, tuple[str | None, ...]]]:
        """In which order the code of each run got its outcomes."""
        return frozenset(
            (
                self.notes.runs.get(self.states[key].id, ""),
                tuple(one.position for one in events if one.type in OUTCOME_EVENTS),
            )
            for key, events in self.events.items()
        )

    # ---------------------------------------------------------------- processes

    async def _open(self) -> None:
        async def open_engine() -> EmbeddedEngine:
            linger_ms = 0 if self.plan.is_parked else FOR_GOOD_MS
            engine = self.engine = EmbeddedEngine(
                self.path,
                backend=SqliteBackend(),
                durability="off",
                clock=self._clock,
                ids=self._ids,
                linger_ms=linger_ms,
            )
            engine.worker.processes.target = Target(f"sqlite:{self.path}")
            engine.worker.make_attempt = self._make_attempt
            engine.writer._on_commit = self._on_group
            engine.store.commit = partial(self._commit, engine.store.commit)  # type: ignore[method-assign]
            engine.notices.is_silent = True
            engine.callbacks.options_by_run.update(self._options)
            try:
                await engine.begin(worker=True, log_level=logging.CRITICAL)
            except BaseException:
                await engine.close()
                raise
            engine.store.before_commit = partial(self._before_commit, engine.store.before_commit)
            return engine

        self._client = await Client(open_engine).open()

    def _make_attempt(self, *args: Any) -> Watched:
        return Watched(self.notes, *args)

    def _commit(self, commit: Callable[[list[Operation]], CommitBatch], operations: list[Operation]) -> CommitBatch:
        if self._last_operation in operations:
            operations = operations[: operations.index(self._last_operation) + 1]
        self._is_answer = any(operation.force_sync for operation in operations)
        return commit(operations)

    def _crash_after_queued(self) -> None:
        """Let the process live to commit what it has queued by now, and nothing more."""

        def freeze(_: Operation) -> None:
            self._is_frozen = True

        self._last_operation = FunctionOperation(lambda _: None, freeze)
        self.engine.writer.put(self._last_operation)

    def _before_commit(self, finish: Callable[[Transaction], None], transaction: Transaction) -> None:
        """Let the engine `finish` a commit. Note where the process could crash, and crash if this is where it is to.

        Raises:
            EngineClosedError: it has crashed, so this is not stored.
        """
        finish(transaction)
        points = []
        for altered in transaction.dirty_runs:
            for event in altered.events:
                point = Point(
                    Spot(self.notes.runs.get(altered.state.id, ""), event.position or ""), event.type, event.name, 0
                )
                points.append(point._replace(number=self._counts[point]))
                self._counts[point] += 1
        if self._is_answer:
            return  # whoever starts the run or answers it is another process
        if self._is_frozen or self._crash_at in points:
            self._is_frozen, self._crash_at = True, None
            raise EngineClosedError  # unlike an error of the store, this one is never logged
        for point in points:
            if point is points[0] or (point.type == "step.completed" and point.name not in self._named):
                self.points.append(point)
            if point.type == "step.completed":
                self._named.add(point.name)

    def _on_group(self, group: CommitBatch) -> None:
        if self._is_frozen:
            group.operations.clear()  # nobody hears of it: the steps that run now go on to their end
            return
        for key, (state, events) in group.changes.items():
            self.states[key] = state
            self.events.setdefault(key, []).extend(events)
            for event in events:
                if event.type == "step.started" and (event.name or "").startswith(START_STEP):
                    run_id = decode(event.value)["runId"]
                    if run_id not in self.notes.runs:
                        self.notes.starts.setdefault(run_id, f"{self.notes.runs[state.id]}/{event.position}")
        self.commits += any(events for _, events in group.changes.values())
        self.engine._on_commit(group)

    async def _restart(self) -> None:
        self._options = dict(self.engine.callbacks.options_by_run)
        await self.close()
        done = {
            Spot(self.notes.runs.get(self.states[key].id, ""), event.position or "")
            for key, events in self.events.items()
            for event in events
            if event.type in ("step.completed", "step.failed") and event.number > self.states[key].chapter
        }
        runs = set(self.notes.runs.values())
        calls = self.notes.calls.items()
        self.notes.unrecorded = {spot: call for spot, call in calls if spot not in done and spot.run in runs}
        self.on_crash()
        await self._open()

    async def close(self) -> None:
        """End the process as a crash does: nothing more is stored."""
        client, self._client = self._client, None
        if client is not None:
            await drop(self.engine)
            await client.close()
            self._is_frozen = False

    # ------------------------------------------------------------------ waiting

    @property
    def _is_quiet(self) -> bool:
        engine = self.engine
        attempts = engine.worker.attempts.values()
        if self._is_frozen:
            return not any(branch.step is not None for one in attempts for branch in one.scheduler.branches.values())
        if (
            not (engine.writer.is_idle and engine.readers.is_idle)
            or engine.worker.tasks.pending
            or engine.callbacks._runner_by_run
        ):
            return False
        return not any(
            attempt.pending_work.is_active or attempt.local(IdleChecks) or attempt.claim.is_over for attempt in attempts
        )

    async def _settle(self) -> None:
        """Wait until only time, people or messages can move the runs. For a step that takes long, time passes."""
        rounds, commits, since = 0, self.commits, monotonic_s()
        while rounds < _CALM_ROUNDS and self.commits <= _MOST_COMMITS:
            rounds = rounds + 1 if self._is_quiet else 0
            await asyncio.sleep(0 if rounds else _LOOK_S)
            if self.commits != commits:
                rounds, commits, since = 0, self.commits, monotonic_s()
            waited_s, due = monotonic_s() - since, self._clock._next_at
            if self._is_frozen and waited_s > self.patience_s:
                return
            if (
                not self._is_frozen
                and due is not None
                and waited_s > max(_LEAST_REAL_S, (due - self._clock.now()) / US_PER_S)
            ):
                self._clock._fire_next()
                rounds, since = 0, monotonic_s()

    def _jump(self) -> bool:
        """Move the time to what is next; whether there is something."""
        clock = self._clock
        timer, said = clock._next_at, self.script.next_at(clock.now())
        if timer is not None and (said is None or timer <= said):
            clock._fire_next()
        elif said is not None:
            clock._now = said
        return timer is not None or said is not None

    def _open_requests(self) -> list[tuple[Spot, RequestState]]:
        found = [
            (Spot(self.notes.runs.get(state.id, ""), request.position or ""), request)
            for state in self.states.values()
            if state.open_requests
            for request in map(
                RequestState._make, self.engine.store.loop_reader.rows("open_requests", (state.key, None))
            )
        ]
        return sorted(found, key=lambda pair: (pair[1].opened_at, [(len(part), part) for part in pair[0]]))

    async def _go_on(self) -> bool:
        """Answer one request, or send one message; whether there was one to."""
        requests = self._open_requests()
        for spot, request in requests:
            is_about_step = request.kind == "attention" and request.position is not None
            if is_about_step and not is_undo_request(request):  # no crash causes those, so the script decides
                await self._tell_what_happened(spot, request)
                return True
        return await self.script.act(self.client, self._clock.now(), [request for _, request in requests])

    async def _tell_what_happened(self, spot: Spot, request: RequestState) -> None:
        """Answer for a step with `at_most_once` as a person does who knows."""
        call = self.notes.unrecorded.pop(spot, None)
        answer: Any = "retry"
        if call is not None and call.returned is not None and request.revision == 1:
            value, definition = call.returned
            answer = {"action": "skip", "value": decode(definition.result.dump(value)[0])}
        _, asked = await self.client.find_request(request.id)
        try:
            await asked.respond(answer)
        except LimitExceededError:
            await asked.respond(answer := "retry")
        self.is_void |= answer == "retry" and (call is not None or request.revision > 1)

    def _why_stuck(self, place: str) -> str:
        for spot, request in self._open_requests():
            return f"{self.notes.places.get(spot, place)}: {self.script.why_open(request)}"
        return f"{place}: the run waits for something that nothing brings about."


def _leaves_of_error(error: RunError) -> Leaves:
    return {
        "": " ".join((type(error).__name__, getattr(error, "error_type", ""))).strip(),
        " (message)": repr(str(error)),
    }
