"""What an adapter for an agent framework can know and do. `agents/` imports nothing else of the runtime.

- `workflow_run()` is the run whose code or step executes here.
- `current_host()` is the `ctx.host` around that code. It looks up what the journal has, as `PastOperation`.
- `call_as_step` makes a step, and `as_agent_step` opens a running one to its adapter.
- `storage_in_step` and `storage_in_code` keep the record of a tool call.
- `ParallelCalls` holds the error of a tool call back until the steps beside it have ended.

Nothing here hands out the attempt, its parts or its records. If an adapter needs more, add an operation.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Any, NamedTuple, NoReturn, Protocol, TypeVar

from osprotocol._foundation.frozen_time import shown_now
from osprotocol._foundation.retry_after import delay_us_of
from osprotocol._introspection.call_sites import called
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.positions import after, group_of
from osprotocol._lifecycle.spending import is_limited
from osprotocol._runtime.callback_variables import Variables, VariableSearch
from osprotocol._runtime.calls.compare import AcceptAs, Difference
from osprotocol._runtime.calls.describe import TOPIC, Arguments, Scope
from osprotocol._runtime.compat.old_journals import counts_generated_values
from osprotocol._runtime.compat.old_tool_calls import LoneVerdicts, has_old_try, has_only_verdicts_after
from osprotocol._runtime.core.attempt import Attempt, executing_attempt
from osprotocol._runtime.core.pools.parts import StepParts
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.hosting.hosted import Hosted, hosting, recent_snapshots
from osprotocol._runtime.hosting.numbering import subject_of_next
from osprotocol._runtime.hosting.parallel_calls import ParallelCalls as ParallelCalls
from osprotocol._runtime.hosting.topics import FirstSeen, current_topic, subject_and_topic
from osprotocol._runtime.operations.context import recorded_value
from osprotocol._runtime.operations.requests.inputs import InterruptAnswer as InterruptAnswer
from osprotocol._runtime.operations.steps.call_timeouts import CallTimeouts
from osprotocol._runtime.operations.steps.retries import NOT_BEFORE
from osprotocol._runtime.operations.steps.sharing_codec import SharingCodec
from osprotocol._runtime.operations.steps.tool_calls import MarkerStorage, next_storage
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.shared_state import SharedState
from osprotocol._runtime.stored.events import SKIPPED_ANSWER, STOPPED_TURN
from osprotocol._runtime.stored.markers import WHOLE_RUN, AdapterPath, ToolCall, Verdict
from osprotocol._runtime.subjects import short_digest, subject_of
from osprotocol._runtime.watchers import on_library_task
from osprotocol._values.inspection.kinds import kind_of
from osprotocol._values.json import decode, encode
from osprotocol.codec import StepCodec
from osprotocol.context import CurrentStep, current_context
from osprotocol.errors import UsageError
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import step

T = TypeVar("T")
_GONE = "the run no longer runs here"
_STEP_ORIGIN = "osprotocol.agents._hosted", "as_step.<locals>.run"
"""The module and name of the function of every adapter's step. Stored digests cover them, so they never change."""
_SKIPPED_ANSWER = AcceptAs(SKIPPED_ANSWER, None)
"""The name and digest under which a person accepts a skipped answer."""

# ---------------------------------------------------------------------- the run


def workflow_run() -> WorkflowRun | None:
    """Return the run whose code or step executes here; None elsewhere."""
    attempt = executing_attempt.get()
    return None if attempt is None else WorkflowRun(attempt)


class WorkflowRun:
    """The current pass through the code of a run."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt

    @property
    def is_gone(self) -> bool:
        """Whether the run no longer runs here."""
        return self._attempt.claim.is_over

    @property
    def key_prefix(self) -> str:
        """What the idempotency keys of its steps begin with. A fork has another."""
        return self._attempt.claim.state.root_of_steps

    @property
    def retry_id(self) -> str:
        """A text that is the same in every pass until the run is retried."""
        return f"{self._attempt.claim.id} {self._attempt.history.retry_event}"

    @property
    def has_more_to_replay(self) -> bool:
        """Whether the journal has an operation that the code has yet to call, or to get the outcome of."""
        return self._attempt.cursor.expected is not None

    @property
    def has_new_outcome(self) -> bool:
        """Whether the code has got an outcome that no earlier pass had."""
        return self._attempt.journal.has_new_outcome

    @property
    def is_past_journal(self) -> bool:
        """Whether nothing in the journal shows that an earlier pass has come this far."""
        return self._attempt.journal.is_new(None) and not self.has_more_to_replay

    @property
    def may_lack_verdicts(self) -> bool:
        """Whether a release up to 0.2.0, which stored none, may have executed a part of the run."""
        return not counts_generated_values(self._attempt.history, self._attempt.claim.state)

    @property
    def has_budget(self) -> bool:
        """Whether a budget limits it: its own, or that of a run above it."""
        return is_limited(self._attempt.claim.state.policy)

    def past_operations(self) -> Iterator[PastOperation]:
        """Yield the operations that have a position in the journal."""
        return _past(self._attempt, self._attempt.history.recorded.values())

    def reusable_approvals(self) -> Iterator[PastOperation]:
        """Yield the approvals that a retry has set aside, and may still reuse."""
        return _past(self._attempt, self._attempt.history.reusable.with_name("request", "approval"))

    def lookahead(self) -> Callable[[], Upcoming] | None:
        """Return a function that looks ahead in the caller's branch; None in hosted code, which has no order."""
        attempt = self._attempt
        branch = attempt.scheduler.branch_here()
        if branch is None:
            return None

        def look() -> Upcoming:
            position = f"{branch.prefix}{branch.count + 1}"
            first = _past_or_none(attempt, attempt.history.recorded.get(position))
            second = _past_or_none(attempt, attempt.history.recorded.get(after(position)))
            return Upcoming(first, second, attempt.history.has_passed(position))

        return look

    def has_lone_verdicts(self) -> bool:
        """Return whether an earlier pass has left a record that is only a verdict."""
        return self.local(LoneVerdicts).exist_in(self._attempt.history)

    def is_passed_by_release(self) -> bool:
        """Return whether release 0.3.0 went on from here. It left no trace of a call that a guard blocked."""
        if not self.has_more_to_replay:
            return False
        last = self._attempt.cursor.last_delivered
        return has_only_verdicts_after(self._attempt.history, last, self.local(LoneVerdicts))

    def is_begun_by_release(self, running: AgentStep) -> bool:
        """Return whether a release up to 0.3.0 began a step. It gave the step's key to all calls, and recorded none."""
        return has_old_try(self._attempt.history, running.position, running.idempotency_key, self.key_prefix)

    def local(self, kind: type[T]) -> T:
        """Return this pass's instance of a class in which an adapter keeps its state."""
        return self._attempt.local(kind)

    def warn(self, text: str) -> None:
        """Add a warning to the run's log, unless the log has it."""
        self._attempt.claim.warn_once(text)

    def fail(self, error: UsageError) -> NoReturn:
        """Raise an error that fails the run even if a framework catches it."""
        raise self._attempt.diagnostics.record(error)

    def require_format(self, format: int) -> None:
        """Keep the run from workers that do not know a format."""
        self._attempt.write_buffer.require_format(format)

    def delay_parking(self, seconds: float) -> Callable[[], None]:
        """Keep the run in memory for some time, or until the returned function is called."""
        loop = self._attempt.worker.loop
        end_delay = self._attempt.scheduler.expect(self._attempt.pump, is_busy=True, for_outcome=False)

        def release() -> None:
            if not timer.cancelled():
                timer.cancel()
                loop.call_soon(end_delay)

        timer = loop.call_later(seconds, release)
        return release

    def send_parts(self, name: str, key: str, parts: Iterable[bytes], *, replaces: bool) -> None:
        """Send parts that belong to no running step, from any thread. They may replace those of that name and key."""
        attempt = self._attempt
        stream = attempt.worker.running.parts
        final = StepParts(attempt.journal, name, key, 1)
        for part in parts:
            final.add(part)

        def send() -> None:
            if replaces:
                stream.discard(StepParts(attempt.journal, name, key, 1), is_replaced=True)
            if final.sent:
                stream.end(final)

        attempt.worker.on_loop(send)

    def track_changes(self, name: str, root: Any, *, reports_losses: bool) -> ChangeTracker:
        """Track the data of a live object within a step. A loss is a change that cannot be stored."""
        attempt = self._attempt
        track = partial(SharedState, name, root, attempt.caller.scope, is_strict=False, recent=recent_snapshots())
        if not reports_losses:
            return track(warn=lambda _: None, fail=lambda error: error)
        return track(warn=attempt.claim.warn_once, fail=attempt.diagnostics.record)

    def find_variables(self, holders: Iterable[object], libraries: Collection[str]) -> Variables:
        """Return the run's data that the callbacks in some objects can change. Objects of `libraries` are searched."""
        return VariableSearch(Scope(self._attempt.claim.workflow.function), libraries).find(holders)


class Upcoming(NamedTuple):
    """What the journal has at the next two positions of a branch, and whether an earlier pass went on from here."""

    first: PastOperation | None
    second: PastOperation | None
    is_passed: bool


class ChangeTracker(Protocol):
    """Records what calls change in a live object, and repeats that for calls that are skipped."""

    async def watch(self, call: str, body: Callable[[], Awaitable[Any]], /) -> Any:
        """Run a call, and note what it changes."""

    def begin(self, call: str, /) -> None:
        """Note the start of a call beside which no other runs. That is cheaper than `watch`."""

    def record(self, call: str, step_name: str, /) -> dict[str, Any] | None:
        """Return its changes as JSON data; None if there are none."""

    def apply(self, record: dict[str, Any], *, has_displaced_steps: bool) -> None:
        """Make recorded changes again."""


# ---------------------------------------------------------------------- the journal


class PastOperation:
    """An operation that an earlier pass has recorded.

    Attributes:
        kind: such as ``step`` or ``request``.
        name: of the step, or the kind of the request.
        position: in the code.
        event_number: of its newest record.
        format: the newest that the worker knew which recorded it.
    """

    def __init__(self, attempt: Attempt, record: Recorded) -> None:
        self._attempt = attempt
        self._record = record
        self.kind = record.kind
        self.name = record.name or ""
        self.position = record.position
        self.event_number = record.last.number
        self.format = record.format

    @property
    def has_outcome(self) -> bool:
        """Whether the journal says how it ended."""
        return self._record.completed is not None

    @property
    def is_position_kept(self) -> bool:
        """Whether the journal still has an operation at its position. A retry frees positions."""
        return self.position in self._attempt.history.recorded

    @property
    def is_set_aside(self) -> bool:
        """Whether a retry has taken it from its position, which another operation may have now."""
        return self._attempt.history.recorded.get(self.position) is not self._record

    @property
    def is_from_other_code(self) -> bool:
        """Whether another version of the workflow began it."""
        return self._record.code != self._attempt.claim.workflow.code

    @property
    def idempotency_key(self) -> str:
        """The key of a step."""
        return self._record.key or f"{self._attempt.claim.state.root_of_steps}:{self.position}"

    @property
    def prompt(self) -> str | None:
        """What people were asked; None if it is no request, or the journal has only its outcome."""
        if self.kind != "request" or self._record.begun is None:
            return None
        return str(decode(self._record.begun.value)["prompt"])

    def has_arguments(self, *arguments: Any) -> bool:
        """Return whether a step was called with these arguments."""
        return Arguments(arguments, {}).differing(self._record.fingerprint) is None

    def adopt_request(self, prompt: str, payload: Any) -> bool:
        """Return whether a request has asked exactly this. If so, it replays under any rules from now on."""
        question = Arguments((prompt, payload), {})
        if question.differing(self._record.fingerprint) is not None:
            return False
        self._record.accept(self._record.name, question.digest)
        return True

    @property
    def may_skip_answer(self) -> bool:
        """Whether a person has accepted that the code ignores the answer for which this step stopped."""
        return _SKIPPED_ANSWER in self._record.accepted

    def stop_for_skipped_answer(self, instead: str, prompt: str) -> NoReturn:
        """Stop the run until a person accepts that, and raise `CancelledError`. It works in any thread."""
        attempt = self._attempt
        difference = _WithOwnAdvice(self.position, f"an answer for {self.name}", instead, prompt, {}, _SKIPPED_ANSWER)

        def stop() -> None:
            if not attempt.claim.is_over:
                attempt.stop_for_mismatch(difference)

        attempt.worker.on_loop(stop)
        raise asyncio.CancelledError(_GONE)

    def stop_for_missing_tool(self, tool: str, text: str) -> NoReturn:
        """Stop the run until its code has the tool of this call again, and raise `CancelledError`."""
        self._attempt.stop_for_mismatch(Difference(self.position, f"tool {tool}", "no such tool", text, {}))
        raise asyncio.CancelledError(_GONE)


class _WithOwnAdvice(Difference):
    @property
    def prompt(self) -> str:
        return self.text


def _past(attempt: Attempt, records: Iterable[Recorded]) -> Iterator[PastOperation]:
    return (PastOperation(attempt, record) for record in records)


def _past_or_none(attempt: Attempt, record: Recorded | None) -> PastOperation | None:
    return None if record is None else PastOperation(attempt, record)


# ---------------------------------------------------------------------- hosted code


def current_host() -> AgentHost | None:
    """Return the `ctx.host` whose code or step executes here; None elsewhere."""
    hosted = hosting.get()
    return None if hosted is None else AgentHost(hosted)


class NextCall(NamedTuple):
    """An operation as the current task would call it now, for a look-up. See `about` for its `content`."""

    operation: str
    arguments: tuple[Any, ...]
    content: Any = None

    @classmethod
    def of_step(cls, name: str, call: object, content: Any = None) -> NextCall:
        """Describe a `call_as_step`."""
        return cls("ctx.step", (step(name=name)(_unused), (call,), {}), content)

    @classmethod
    def of_host(cls, key: str | None, content: Any = None) -> NextCall:
        """Describe an inner `ctx.host`."""
        return cls("ctx.host", (None, key), content)

    @classmethod
    def of_approval(cls, prompt: str, payload: Any) -> NextCall:
        """Describe a `ctx.wait_for_approval`."""
        return cls("ctx.wait_for_approval", (prompt, None, payload))


def _unused(call: object) -> None:
    """Stands for the function of a step where only its name counts."""


class AgentHost:
    """One `ctx.host`, and the `run` that it belongs to."""

    def __init__(self, hosted: Hosted) -> None:
        self._hosted = hosted
        self._attempt = hosted.attempt
        self._numbering = hosted.numbering
        self.run = WorkflowRun(hosted.attempt)

    @property
    def is_replaying(self) -> bool:
        """Whether the journal has undelivered outcomes, or operations here or later that were not called again."""
        return self._numbering.is_replaying

    @property
    def was_passed(self) -> bool:
        """Whether the workflow has gone on after this code."""
        return self._numbering.was_passed

    @property
    def has_old_steps(self) -> bool:
        """Whether a release up to 62416b8 began the outermost `ctx.host`. The answer is the same in every pass."""
        return self._numbering.has_old_steps

    @property
    def past_names(self) -> Collection[str]:
        """The names of its `past_operations`."""
        return self._numbering.recorded_names

    def past_operations(self, *, with_nested: bool = True) -> Iterator[PastOperation]:
        """Yield what earlier passes and attempts have called here."""
        for record in self._numbering.records.values():
            if with_nested or group_of(record.position) == self._numbering.position:
                yield PastOperation(self._attempt, record)

    def knows(self, call: NextCall) -> bool:
        """Return whether the journal has something of a call."""
        return self._numbering.knows(*call)

    def find(self, call: NextCall) -> PastOperation | None:
        """Return its record, even if a retry has undone it."""
        return _past_or_none(self._attempt, self._numbering.record_of(*call))

    def find_replayable(self, call: NextCall) -> list[PastOperation]:
        """Return its record, or those of the operations in it, as far as this pass can replay or reuse them."""
        return list(_past(self._attempt, self._numbering.records_of(*call)))

    def takes_new_path(self, place: Any, *, is_recorded: bool) -> bool:
        """Return False if release 0.2.0 may have come to a place. The answer is the same in every pass."""
        return self._numbering.takes_new_path(AdapterPath(digest_of_data(place)), is_recorded=is_recorded)

    def label(self, kind: str, content: Any, proposed: str) -> str:
        """Return the label that something had in earlier passes, or `proposed`. The task is now about its content."""
        subject, topic = subject_and_topic(content)
        current_topic.set(topic)
        return self._numbering.label(kind, subject, proposed)

    def remember(self, name: str, call: object, make: Callable[[], Any]) -> Any:
        """Return the JSON data that a function gave when the code first came here."""
        position = self._hosted.branch_for(called(name), call).next_position()
        return decode(recorded_value(self._attempt, position, name, lambda: encode(make())))

    @contextmanager
    def exposing(self) -> Iterator[Callable[[], None]]:
        """Surround a step whose parts may reach the code early. The step calls the function first, in any thread."""
        worker = self._attempt.worker
        ended: asyncio.Future[None] = worker.loop.create_future()
        is_exposed = False

        def expose() -> None:
            nonlocal is_exposed
            if not is_exposed:
                is_exposed = True
                worker.on_loop(self._hosted.expose, ended)

        try:
            yield expose
        finally:
            ended.set_result(None)

    async def wait_for_exposed(self) -> None:
        """Wait for the steps of which the code has seen parts."""
        await self._hosted.wait_for_exposed()


def watch_library_tasks(notice: Callable[[str], None]) -> None:
    """Call a function with the name of a library's module whenever that creates a task in hosted code."""
    on_library_task.append(notice)


@contextmanager
def about(content: Any) -> Iterator[None]:
    """Say what the operation that is awaited in this block is about. That tells equal operations apart."""
    subject, topic = subject_and_topic(content)
    outer_subject = subject_of_next.set(subject)
    outer_topic = current_topic.set(topic)
    try:
        yield
    finally:
        current_topic.reset(outer_topic)
        subject_of_next.reset(outer_subject)


def as_first_seen(shared: Any) -> Any:
    """Return a `context` or `deps` as an item of such content: without what tools have changed in it since."""
    attempt = executing_attempt.get()
    if attempt is None or kind_of(shared) == "atom":
        return shared
    return attempt.local(FirstSeen).digest_of(shared)


# ---------------------------------------------------------------------- steps


async def call_as_step(
    name: str,
    call: object,
    body: Callable[[], Awaitable[Any]],
    *,
    codec: StepCodec[Any] | None,
    shared: Mapping[str, Any] | None,
    content: Any,
    **options: Any,
) -> Any:
    """Execute or replay a step with its changes to `shared` objects. Its retries obey a provider's ``Retry-After``."""
    attempt = executing_attempt.get()
    sharing = None if shared is None or attempt is None else SharingCodec(attempt, name, shared, codec)

    async def run(call: object) -> Any:
        try:
            return await (body() if sharing is None else sharing.watched(body))
        except Exception as error:
            delay_us = None if attempt is None else delay_us_of(error, shown_now(attempt.worker.clock))
            if delay_us:
                vars(error)[NOT_BEFORE] = delay_us
            raise

    run.__module__, run.__qualname__ = _STEP_ORIGIN
    with nullcontext() if content is None else about(content):
        vars(run)[TOPIC] = current_topic.get()
        marked = step(name=name, codec=sharing or codec, **options)(run)
        if sharing is None:
            return await current_context().step(marked, call)
        return await sharing.around(lambda: current_context().step(marked, call))


def stopped_turn_name(name: str) -> str:
    """Return the name for a step that stores what a cancelled agent has done. A retry knows that it undoes nothing."""
    return STOPPED_TURN + name


def is_stopped_turn_name(name: str) -> bool:
    """Return whether a name is that of such a step."""
    return name.startswith(STOPPED_TURN)


class AgentStep(Protocol):
    """A running step, as its adapter controls it."""

    name: str
    position: str

    @property
    def on_limited_call(self) -> Callable[[str, Limit], None] | None:
        """What `watch_limited_calls` was given."""

    def watch_limited_calls(self, guard: Callable[[str, Limit], None]) -> None:
        """Call a function with the name and limit of each step that its code is about to call as a plain function."""

    @property
    def idempotency_key(self) -> str:
        """As in `current_step()`."""

    def use_keys(self, find_key: Callable[[], str]) -> None:
        """Take that key from a function."""

    def send_part(self, part: bytes, draft: object = None) -> None:
        """Send checked JSON, perhaps as part of a draft."""

    def withdraw(self, draft: object) -> None:
        """Withdraw the parts of a draft."""

    def discard_parts_of(self, position: str) -> None:
        """Tell readers that this step repeats an earlier one of its name."""


def as_agent_step(running: CurrentStep | None) -> AgentStep | None:
    """Return a step for its adapter to control; None unless a worker in this process executes it."""
    return running if isinstance(running, RunningStep) else None


class TimedCalls(Protocol):
    """Gives each call within a step a timeout of its own, which the step's code may catch."""

    async def run(self, call: Callable[[], Awaitable[T]]) -> T:
        """Make a call, and raise `StepTimedOutError` if it takes too long."""

    def note_failure(self) -> None:
        """Note that the step fails. After a timeout, it then counts as cut off."""


def call_timeouts_of(running: CurrentStep, timeout_ms: int) -> TimedCalls:
    """Return a timeout for single calls within a step that a worker in this process executes."""
    assert isinstance(running, RunningStep)
    return CallTimeouts(running, timeout_ms)


def warn_if_dollars_count(running: CurrentStep, text: str) -> None:
    """Add a warning to the log of a step's run, if that may have a budget in dollars."""
    if isinstance(running, RunningStep):
        policy = parse_policy(running.run.state.policy)
        if policy.budget_usd is not None or policy.shares_budget:
            running.run.warn_once(text)


# ---------------------------------------------------------------------- tool calls


class CallStorage(Protocol):
    """Keeps the fields of one tool call. It takes no position, a running step can write it, and a retry inherits it."""

    def load(self) -> dict[str, Any]:
        """Return the stored fields."""

    def save(self, data: bytes, *, is_awaited: bool) -> Future[None]:
        """Replace them with JSON. If it `is_awaited`, the future ends once that is durable, or the run is gone."""

    def after_replay(self, save: Callable[[], None]) -> None:
        """Call a function once the code is known to fit the journal."""


def storage_in_step(*identity: Any) -> CallStorage | None:
    """Return the storage of a call that some data identifies in the whole run; None outside a run."""
    digest = digest_of_arguments(*identity)
    attempt = executing_attempt.get()
    return None if attempt is None else MarkerStorage(attempt, WHOLE_RUN, ToolCall(digest))


def storage_in_code(call: object, tool: str, arguments: Any, *, is_only_verdict: bool = False) -> CallStorage | None:
    """Return the storage of the next of equal calls that a workflow's own code makes here; None elsewhere."""
    return next_storage(Verdict if is_only_verdict else ToolCall, call, tool, arguments)


def digest_of_arguments(*arguments: Any) -> str:
    """Return a digest that is equal if a step would take the arguments for equal."""
    return Arguments(arguments, {}).digest


def digest_of_data(content: Any) -> str:
    """Return a short digest of the data in an object; an empty text for None."""
    return subject_of(content).exact


def digest_of_text(text: str, errors: str = "strict") -> str:
    """Return a short digest of a text. See `str.encode` for `errors`."""
    return short_digest(text.encode(errors=errors))
