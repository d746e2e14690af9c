"""Executes one *trial* of `verify`: one run from start to end, on its own database and clock.

`verification.py` creates many trials and compares them. A `Plan` says whether the run is left alone, parked at every
wait, or crashed once. `Trial._drive` drives the run: it waits until nothing moves, and then sends one scripted answer
or message (`script.py`) or moves the clock. `watching.py` records the steps in the trial's `Notes`.

A *process* here is one engine, and a crash has two phases. First the process is *frozen*: its commits fail and nobody
is notified, but the running steps finish, so that their effects happen without being recorded. Then `_restart` drops
the engine and opens a new one on the same database.

A `Spot` names an operation in a way that holds in every trial: the run's name and a position. A `Point` names an event
at a spot, and so the commit at which to crash. A *cut* is a crash right after a step's checkpoint.
"""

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
from osprotocol.testing._checkpoints import CheckpointCut
from osprotocol.testing._spots import Spot
from osprotocol.testing.client import FOR_GOOD_MS, drop
from osprotocol.testing.clock import START, VirtualClock
from osprotocol.testing.leaves import Leaves, leaves_of
from osprotocol.testing.people import People
from osprotocol.testing.script import Message, Script
from osprotocol.testing.watching import Notes, Watched, defined_at
from osprotocol.workflow import Workflow

_QUIET_ROUNDS = 20
"""How many iterations of the event loop in a row must be quiet before the runs count as waiting."""
_POLL_S = 0.001
_MAX_COMMITS = 5_000
"""A run that has not ended after this many commits is reported as endless."""
_MIN_REAL_WAIT_S = 0.25
"""The least real time before a timer fires while a step runs, so that a busy machine causes no timeout."""


class Point(NamedTuple):
    """A commit at which a trial can crash, identified by one of its events.

    Commits cannot simply be numbered, because which events share a commit varies from trial to trial.

    Attributes:
        spot: the run and position of the event.
        type: the type of the event, such as ``step.completed``.
        name: the name in the event, such as that of the step.
        number: how many earlier events had the same spot, type and name.
    """

    spot: Spot
    type: str
    name: str | None
    number: int

    def __str__(self) -> str:
        return f"{self.type} of {self.name}" if self.name and self.spot.position else self.type


class Plan(NamedTuple):
    """The disturbance that a trial applies to its run. The default is none, which makes a *straight* run.

    Attributes:
        is_parked: the run is parked at every wait, so that each wait causes a replay.
        crash_at: the process crashes instead of making this commit; None for no such crash.
        loses_variables: the crash also resets the global variables through which steps pass state.
        only_repeats: the name of the only step that executes again after the crash. Other interrupted steps return
            their earlier results. None repeats them all.
        cut: the process crashes right after it stores this checkpoint, and only that step is executed again.
    """

    is_parked: bool = False
    crash_at: Point | None = None
    loses_variables: bool = False
    only_repeats: str | None = None
    cut: CheckpointCut | None = None


class Trial:
    """One execution of the verified run. Await `run`, and then `close`.

    Args:
        plan: the disturbance to apply.
        notes: collects what the run's code and steps do.
        number: the trial's sequence number. It varies the start time and the ids, as they vary between real runs.
        path: the path of the trial's database.

    Attributes:
        commits: how many commits have added events to a run.
        events: the committed events of each run, by run key.
        states: the newest committed state of each run, by run key.
        result: the run's result, if it completed.
        error: the run's error; None unless it failed or was cancelled.
        outcome: the result, the error, or the reason why the run does not end, flattened for comparison.
        stuck: why the run does not end; None if it ends.
        points: where another trial could crash: at each commit of the worker, and at the first completion of each step
            name.
        is_void: an `at_most_once` step was interrupted and had to be executed again, so a difference proves nothing.
        on_crash: called after the crashed process has closed and before the next one opens.
        patience_s: how long, in real time, the steps that are running at the crash have to finish.
        script: the scripted people and messages. `run` sets it.
        engine: the engine of the current process. `_open_process` sets it.
        _crash_at: `Plan.crash_at` until the crash has happened, and then None.
        _is_frozen: the process has crashed, and `_restart` has not replaced it yet.
        _is_external_commit: the current commit holds a start or an answer, which come from outside the worker.
        _count_by_point: how often each event has occurred, by its `Point` with the number 0.
        _completed_step_names: the names of the steps that have completed at least once.
        _options_by_run: the start options by run id, which hold callbacks and are carried over to the next process.
        _last_operation: the marker after which the writer commits nothing more, for a crash at a checkpoint.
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
        # With 1,001 ms, both the seconds and the milliseconds differ between trials.
        self._clock = VirtualClock(START + timedelta(milliseconds=1_001 * number))
        self._ids = Ids(number)
        self._is_frozen = False
        self._is_external_commit = False
        self._count_by_point: Counter[Point] = Counter()
        self._completed_step_names: set[str | None] = set()
        self._crash_at = plan.crash_at
        self._options_by_run: dict[str, Any] = {}
        self._client: Client | None = None
        self._last_operation: Operation | None = None
        # `saves` (`_checkpoints.py`) sees each checkpoint, and calls `on_cut` at the planned one.
        notes.saves.cut = plan.cut
        notes.saves.on_cut = self._crash_after_queued

    async def run(self, run: Run[Any], people: People, messages: Sequence[Message]) -> None:
        """Start the run, and drive it until it ends or nothing can move it any more."""
        self.script = Script(people, messages, self._clock.now())
        await self._open_process()
        # Every trial starts the same `Run`, so each needs a copy for its own engine.
        execution = await run._copy_for(self.engine).start_alone()
        await self._drive(execution.id, run.workflow)

    async def _drive(self, run_id: str, workflow: Workflow[..., Any]) -> None:
        """Drive a started run until it ends or is stuck, and set `outcome`."""
        root_key = next(key for key, state in self.states.items() if state.id == run_id)
        while self.stuck is None:
            await self._settle()
            if self._is_frozen:
                await self._restart()
            elif self.states[root_key].is_final:
                break
            # A replay did not match the journal.
            elif self.notes.mismatch is not None:
                self.stuck = self.notes.mismatch
            elif self.commits > _MAX_COMMITS:
                location = defined_at(workflow.function)
                self.stuck = (
                    f"{location}: the run has not ended after {_MAX_COMMITS:,} commits. Verify a run that ends."
                )
            # Time moves only if there is nothing to send. If neither is possible, the run is stuck.
            elif not (await self._answer_or_send() or self._jump()):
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
        """The client of the current process. A crash replaces it."""
        assert self._client is not None
        return self._client

    @property
    def order(self) -> frozenset[tuple[str, tuple[str | None, ...]]]:
        """For each run, its name and the positions of its operations in the order in which their outcomes came."""
        return frozenset(
            (
                self.notes.runs.get(self.states[key].id, ""),
                tuple(event.position for event in events if event.type in OUTCOME_EVENTS),
            )
            for key, events in self.events.items()
        )

    def _spot_of(self, run_id: str, position: str | None) -> Spot:
        """Return the name by which all trials know a position of a run. None stands for the run itself."""
        return Spot(self.notes.runs.get(run_id, ""), position or "")

    # ---------------------------------------------------------------- processes

    async def _open_process(self) -> None:
        """Begin a process: open an engine on the trial's database, with hooks that observe and crash it.

        For each commit, `_commit` is called first, `_before_commit` inside the transaction, and `_after_commit`
        afterwards.
        """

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
            # This is the database for the operating-system processes of steps with ``process=True``.
            engine.worker.processes.target = Target(f"sqlite:{self.path}")
            engine.worker.make_attempt = self._make_attempt
            engine.writer._on_commit = self._after_commit
            engine.store.commit = partial(self._commit, engine.store.commit)  # type: ignore[method-assign]
            engine.notices.is_silent = True
            engine.callbacks.options_by_run.update(self._options_by_run)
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
        """Wrap the store's `commit`: drop the operations after `_last_operation`, and set `_is_external_commit`."""
        if self._last_operation in operations:
            operations = operations[: operations.index(self._last_operation) + 1]
        # Starts and people's decisions are the operations that set `force_sync`.
        self._is_external_commit = any(operation.force_sync for operation in operations)
        return commit(operations)

    def _crash_after_queued(self) -> None:
        """Crash the process once it has committed what is queued at this moment, and nothing more."""

        def freeze(_: Operation) -> None:
            self._is_frozen = True

        # This operation writes nothing, and calls `freeze` after its commit.
        self._last_operation = FunctionOperation(lambda _: None, freeze)
        self.engine.writer.put(self._last_operation)

    def _before_commit(self, original_hook: Callable[[Transaction], None], transaction: Transaction) -> None:
        """Call the store's `original_hook`, then record this commit's crash points, or crash if it is planned.

        Raises:
            EngineClosedError: the process has crashed, so the transaction is not committed.
        """
        original_hook(transaction)
        points = []
        # A dirty run is one that this transaction changes, and its `events` are the new ones.
        for dirty_run in transaction.dirty_runs:
            for event in dirty_run.events:
                point = Point(self._spot_of(dirty_run.state.id, event.position), event.type, event.name, number=0)
                points.append(point._replace(number=self._count_by_point[point]))
                self._count_by_point[point] += 1
        if self._is_external_commit:
            return  # Starts and answers come from another process, which does not crash.
        if self._is_frozen or self._crash_at in points:
            self._is_frozen = True
            self._crash_at = None
            raise EngineClosedError  # Unlike an error of the store, this error is never logged.
        for point in points:
            # One point is enough for a commit. But the first completion of each step name gets its own, so that each
            # step is repeated in some trial even if its result lands in another commit there.
            is_new_completion = point.type == "step.completed" and point.name not in self._completed_step_names
            if point is points[0] or is_new_completion:
                self.points.append(point)
            if is_new_completion:
                self._completed_step_names.add(point.name)

    def _after_commit(self, batch: CommitBatch) -> None:
        """Record a finished commit's states and events and notify the engine, unless the process is frozen."""
        if self._is_frozen:
            # Notify nobody of the failed commit, so that the running steps continue to their end.
            batch.operations.clear()
            return
        for key, (state, events) in batch.changes.items():
            self.states[key] = state
            self.events.setdefault(key, []).extend(events)
            for event in events:
                # Remember which call of `ctx.start` started a run. `watching.py` derives the run's name from that.
                if event.type == "step.started" and (event.name or "").startswith(START_STEP):
                    run_id = decode(event.value)["runId"]
                    if run_id not in self.notes.runs:
                        self.notes.starts.setdefault(run_id, f"{self.notes.runs[state.id]}/{event.position}")
        if any(events for _, events in batch.changes.values()):
            self.commits += 1
        self.engine._on_commit(batch)

    async def _restart(self) -> None:
        """Replace the crashed process with a new one, and note which steps ran without their outcomes being stored."""
        self._options_by_run = dict(self.engine.callbacks.options_by_run)
        await self.close()
        recorded_spots = {
            self._spot_of(self.states[key].id, event.position)
            for key, events in self.events.items()
            for event in events
            # `chapter` is the number of the event that began the current chapter. Positions repeat in each chapter.
            if event.type in ("step.completed", "step.failed") and event.number > self.states[key].chapter
        }
        current_run_names = set(self.notes.runs.values())
        calls = self.notes.calls.items()
        self.notes.unrecorded = {
            spot: call for spot, call in calls if spot not in recorded_spots and spot.run in current_run_names
        }
        self.on_crash()
        await self._open_process()

    async def close(self) -> None:
        """End the current process as a crash would, without storing anything more."""
        client, self._client = self._client, None
        if client is not None:
            await drop(self.engine)
            await client.close()
            self._is_frozen = False

    # ------------------------------------------------------------------ waiting

    @property
    def _is_quiet(self) -> bool:
        """Whether the engine has no work in flight. In a frozen process, whether all steps have finished."""
        engine = self.engine
        attempts = engine.worker.attempts.values()
        if self._is_frozen:
            return not any(
                branch.step is not None for attempt in attempts for branch in attempt.scheduler.branches.values()
            )
        if not (engine.writer.is_idle and engine.readers.is_idle):
            return False
        if engine.worker.tasks.pending or engine.callbacks._runner_by_run:
            return False
        # An attempt is busy if it has work, if a check of its hosted code is scheduled, or if it is still unwinding.
        return not any(
            attempt.pending_work.is_active or attempt.local(IdleChecks) or attempt.claim.is_over for attempt in attempts
        )

    async def _settle(self) -> None:
        """Wait until only time, people or messages can move the runs.

        While a step runs, the next timer fires once its remaining duration has passed in real time, so that timeouts
        work. In a frozen process, the wait ends after `patience_s`.
        """
        quiet_rounds = 0
        seen_commits = self.commits
        last_progress_s = monotonic_s()
        while quiet_rounds < _QUIET_ROUNDS and self.commits <= _MAX_COMMITS:
            quiet_rounds = quiet_rounds + 1 if self._is_quiet else 0
            await asyncio.sleep(0 if quiet_rounds else _POLL_S)
            if self.commits != seen_commits:
                seen_commits = self.commits
                quiet_rounds = 0
                last_progress_s = monotonic_s()
            waited_s = monotonic_s() - last_progress_s
            if self._is_frozen:
                if waited_s > self.patience_s:
                    return
            elif self._is_timer_due_after(waited_s):
                self._clock._fire_next()
                quiet_rounds = 0
                last_progress_s = monotonic_s()

    def _is_timer_due_after(self, waited_s: float) -> bool:
        """Return whether the next timer's remaining duration has passed in `waited_s` seconds of real time."""
        timer_at = self._clock._next_at
        if timer_at is None:
            return False
        remaining_s = (timer_at - self._clock.now()) / US_PER_S
        return waited_s > max(_MIN_REAL_WAIT_S, remaining_s)

    def _jump(self) -> bool:
        """Move the clock to the next timer, scripted answer or message, and return whether there is one."""
        clock = self._clock
        timer_at, script_at = clock._next_at, self.script.next_at(clock.now())
        if timer_at is not None and (script_at is None or timer_at <= script_at):
            clock._fire_next()
        elif script_at is not None:
            clock._now = script_at
        return timer_at is not None or script_at is not None

    def _open_requests(self) -> list[tuple[Spot, RequestState]]:
        """Return the open requests of all runs with their spots, in an order that is the same in every trial."""
        requests = []
        for state in self.states.values():
            if state.open_requests:
                rows = self.engine.store.loop_reader.rows("open_requests", (state.key, None))
                for request in map(RequestState._make, rows):
                    requests.append((self._spot_of(state.id, request.position), request))
        return sorted(requests, key=_request_order)

    async def _answer_or_send(self) -> bool:
        """Answer one request or send one message, and return whether there was anything to do."""
        requests = self._open_requests()
        for spot, request in requests:
            is_about_step = request.kind == "attention" and request.position is not None
            # A crash does not cause the requests of a saga's rollback, so the user's script must answer those.
            if is_about_step and not is_undo_request(request):
                await self._resolve_interrupted_step(spot, request)
                return True
        return await self.script.act(self.client, self._clock.now(), [request for _, request in requests])

    async def _resolve_interrupted_step(self, spot: Spot, request: RequestState) -> None:
        """Answer the attention request of an interrupted `at_most_once` step, like a person who knows what happened.

        If the step returned before the crash, skip it with that result. Otherwise retry it. If that repeats a step that
        had already begun, the trial is void.
        """
        call = self.notes.unrecorded.pop(spot, None)
        answer: Any = "retry"
        # A later revision means that the first answer did not settle the request.
        if call is not None and call.returned is not None and request.revision == 1:
            # The answer carries the step's result as JSON, so encode it as the step would have.
            value, definition = call.returned
            data, _ = definition.result.dump(value)
            answer = {"action": "skip", "value": decode(data)}
        _, open_request = await self.client.find_request(request.id)
        try:
            await open_request.respond(answer)
        except LimitExceededError:  # The result is too large for an answer.
            answer = "retry"
            await open_request.respond(answer)
        had_begun = call is not None or request.revision > 1
        if answer == "retry" and had_begun:
            self.is_void = True

    def _why_stuck(self, workflow_location: str) -> str:
        """Return why the run cannot move: its oldest open request, or else a general message at `workflow_location`."""
        if requests := self._open_requests():
            spot, request = requests[0]
            return f"{self.notes.places.get(spot, workflow_location)}: {self.script.why_open(request)}"
        return f"{workflow_location}: the run waits for something that nothing brings about."


def _request_order(spot_and_request: tuple[Spot, RequestState]) -> tuple[int, list[tuple[int, str]]]:
    """Return a sort key: the opening time, and then the spot. Comparing lengths puts position "9" before "10"."""
    spot, request = spot_and_request
    return request.opened_at, [(len(text), text) for text in spot]


def _leaves_of_error(error: RunError) -> Leaves:
    """Return a run's error in the form for comparison: its type, the type of its cause, and its message."""
    return {
        "": " ".join((type(error).__name__, getattr(error, "error_type", ""))).strip(),
        " (message)": repr(str(error)),
    }
