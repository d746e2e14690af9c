"""What the adapters share: a call that an agent framework makes, in whichever of its tasks, becomes a step."""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from contextvars import ContextVar
from datetime import timedelta
from functools import wraps
from typing import Any, NamedTuple, TypedDict

from osprotocol._foundation import limits
from osprotocol._foundation.frozen_time import shown_now
from osprotocol._foundation.retry_after import delay_us_of
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.call_sites import called
from osprotocol._runtime.calls.describe import BLURRED, TOPIC
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.hosting.hosted import Hosted, hosting
from osprotocol._runtime.hosting.lineage import is_hosted as is_hosted
from osprotocol._runtime.hosting.numbering import subject_of_next
from osprotocol._runtime.marks import Subject, short_digest, subject_of
from osprotocol._runtime.operations.context import recorded_value
from osprotocol._runtime.operations.sharing_codec import SharingCodec
from osprotocol._runtime.operations.steps import NOT_BEFORE
from osprotocol._runtime.records import Recorded
from osprotocol._runtime.replay import STOPPED_TURN
from osprotocol._values.identity.content import Content
from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol._values.json import decode, encode
from osprotocol.codec import StepCodec
from osprotocol.context import Context, CurrentStep, current_context
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.retry import Retry, RetryDict
from osprotocol.protocol.timeout import Timeout, TimeoutDict
from osprotocol.workflow import OwnCode, running, step

_NOT_IN_A_NAME = re.compile(r"^[.:-]|[^A-Za-z0-9_.:-]+")
_DIGEST = 8
_WARNS = "_osprotocol_warns"
INTERRUPTED = "interrupted, outcome unknown"
"""The result of a tool call that had not ended when its turn was stopped."""


class Topic(NamedTuple):
    """A digest of data, and the one that release 0.2.0 made of it, which depends on how its frames are stored."""

    portable: str = ""
    released: str = ""


_NO_TOPIC = Topic()
_topic: ContextVar[Topic] = ContextVar("osprotocol_topic", default=_NO_TOPIC)
"""What the agent that runs here is about. A retry reuses the outcome of a step only for the same topic."""


class StepSettings(TypedDict, total=False):
    """Options for the steps of an agent, as in `@step`.

    Attributes:
        retry: a `Retry`, or the number of retries.
        timeout: of each attempt: a `Timeout`, a timedelta or seconds.
        at_most_once: after a crash, a person decides whether the call runs again.
    """

    retry: Retry | RetryDict | int
    timeout: Timeout | TimeoutDict | timedelta | float
    at_most_once: bool


def settings_of(tools: Mapping[str, StepSettings], name: str) -> StepSettings:
    """The options for the steps of a tool, from a mapping in which ``*`` is for all others."""
    return tools.get(name, tools.get("*", StepSettings()))


def workflow_context() -> Context | None:
    """The context of the workflow that runs an agent here. None elsewhere and in steps: there, agents run as always.

    Raises:
        WorkflowDefinitionError: the workflow runs the agent without ``ctx.host``.
    """
    here = running.get()
    if not isinstance(here, OwnCode):
        return None
    if hosting.get() is None:
        advice = "write 'await ctx.host(...)' around its call"
        raise here.misused(WorkflowDefinitionError("agent", f"runs in a workflow without ctx.host; {advice}"))
    return here.context


def running_step() -> CurrentStep | None:
    """The step that runs here; None elsewhere."""
    here = running.get()
    return here if isinstance(here, CurrentStep) else None


def _hosted() -> Hosted | None:
    return hosting.get() if isinstance(running.get(), OwnCode) else None


def warn(text: str, *, in_steps: bool = False) -> None:
    """Add a warning to the log of the run whose workflow's own code runs here, or its step, unless the log has it."""
    attempt = executing_attempt.get()
    if attempt is not None and (in_steps or isinstance(running.get(), OwnCode)):
        attempt.claim.warn_once(text)


def warn_of_calls(owner: Any, name: str, text: str) -> None:
    """Warn whenever a workflow's own code calls a method of an object or class. The method does what it did."""
    method = getattr(owner, name, None)
    if not inspect.isroutine(method) or hasattr(method, _WARNS):
        return

    def call(*args: Any, **options: Any) -> Any:
        warn(text)
        return method(*args, **options)

    async def async_call(*args: Any, **options: Any) -> Any:
        return await call(*args, **options)

    warning = wraps(method)(async_call if inspect.iscoroutinefunction(method) else call)
    vars(warning)[_WARNS] = method
    with suppress(AttributeError, ValueError):  # the object is frozen
        setattr(owner, name, warning)


def without_warning(method: Any) -> Any:
    """The method as it was before `warn_of_calls`."""
    return getattr(method, _WARNS, method)


@contextmanager
def setting(variable: ContextVar[Any], value: Any) -> Iterator[None]:
    """Give a context variable a value in the block."""
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


@contextmanager
def about(content: Any) -> Iterator[None]:
    """Say what the operation that is awaited in this block is about; see `as_step`."""
    subject, topic = _subject_and_topic(content)
    with setting(subject_of_next, subject), setting(_topic, topic):
        yield


@contextmanager
def exposing() -> Iterator[Callable[[], None]]:
    """Around a step whose parts may reach the code while it executes. It calls the function first, in any thread."""
    hosted = _hosted()
    assert hosted is not None
    ended: asyncio.Future[None] = hosted.attempt.worker.loop.create_future()
    is_exposed = False

    def expose() -> None:
        nonlocal is_exposed
        if not is_exposed:
            is_exposed = True
            hosted.attempt.worker.on_loop(hosted.expose, ended)

    try:
        yield expose
    finally:
        ended.set_result(None)


async def wait_for_exposed() -> None:
    """Wait for those steps, before a stream that the code has left is closed and cancels them."""
    if (hosted := _hosted()) is not None:
        await hosted.wait_for_exposed()


class _FirstSeen(dict[int, tuple[Any, Any]]):
    """By their ids, shared objects and what they held when an agent first received them in this pass."""


def as_first_seen(shared: Any) -> Any:
    """A `context` or `deps` as part of what a call is about: without what tools have changed in it since."""
    attempt = executing_attempt.get()
    if attempt is None or kind_of(shared) == "atom":
        return shared
    seen = attempt.local(_FirstSeen)
    if id(shared) not in seen:
        portable, released = _subjects(attributes_of(shared) if kind_of(shared) == "object" else shared)
        topic = Topic(portable.timeless, released.timeless)
        seen[id(shared)] = shared, topic.portable if portable == released else topic
    return seen[id(shared)][1]


def _subjects(content: Any) -> tuple[Subject, Subject]:
    """The two subjects of a `Topic`. What `as_first_seen` returns must be an item of the content itself."""
    reader, released = Content(is_portable=True), content
    if type(content) is list and Topic in map(type, content):
        content, released = ([one[at] if type(one) is Topic else one for one in content] for at in (0, 1))
    subject = subject_of(content, reader)
    return subject, subject_of(released) if reader.is_restated or released is not content else subject


def _subject_and_topic(content: Any) -> tuple[Subject, Topic]:
    (portable, released), attempt = _subjects(content), executing_attempt.get()
    kinds = attempt.replay.marks.values() if attempt is not None and portable != released else ()
    is_released = any(mark.timeless == released.timeless for marks in kinds for mark in marks.values())
    return released if is_released else portable, Topic(*map(_with, _topic.get(), (portable, released)))


def _with(topic: str, subject: Subject) -> str:
    has_times = subject.exact != subject.timeless or topic.startswith(BLURRED)
    return BLURRED * has_times + short_digest(f"{topic} {subject.timeless}".encode())


def label_of(kind: str, content: Any, proposed: str) -> str:
    """The label that the same thing had in earlier passes, such as the id of an agent's run; else `proposed`.

    It is stored with the next step of this task, and must have no ``,`` and no ``@``.
    """
    hosted = _hosted()
    if hosted is None:
        return proposed
    subject, topic = _subject_and_topic(content)
    _topic.set(topic)
    return hosted.numbering.label(kind, subject, proposed)


def remembered(name: str, call: object, make: Callable[[], Any]) -> Any:
    """What a function gave when hosted code first came here, for callers that cannot await a step. Must be JSON."""
    hosted = _hosted()
    assert hosted is not None
    position = hosted.branch_for(called(name), call).next_position()
    return decode(recorded_value(hosted.attempt, position, name, lambda: encode(make())))


def is_replaying() -> bool:
    """Whether the journal has operations that the code has yet to ask for, or to get the outcome of."""
    hosted = _hosted()
    return hosted is not None and hosted.numbering.is_replaying


def is_old_journal() -> bool:
    """Whether a release up to 62416b8 began the outermost `ctx.host` here. The answer is the same in every pass."""
    hosted = _hosted()
    return hosted is not None and hosted.numbering.has_old_steps


def is_recorded(name: str, call: object, content: Any = None) -> bool:
    """Whether the journal has the step that `as_step` would make now."""
    hosted, named = _hosted(), step(name=step_name(name))(_unused)
    return hosted is not None and hosted.numbering.knows("ctx.step", (named, (call,), {}), content)


def record_of(name: str, call: object, content: Any = None) -> Recorded | None:
    """The record of that step, even if a retry has undone it; None if the journal does not have it."""
    hosted, named = _hosted(), step(name=step_name(name))(_unused)
    return None if hosted is None else hosted.numbering.record_of("ctx.step", (named, (call,), {}), content)


def takes_new_path(place: Any, *, is_recorded: bool = False) -> bool:
    """Whether hosted code may differ from release 0.2.0 at a place, because no worker of that release came there."""
    hosted, name = _hosted(), f"osprotocol agents {subject_of(place).exact}"
    return hosted is None or hosted.numbering.takes_patch(name, is_recorded=is_recorded)


def keeps_stopped_turn(name: str, call: object) -> bool:
    """Whether code that got a `CancelledError` makes this step. Releases up to 0.2.0 went on without it."""
    hosted = _hosted()
    if hosted is None or hosted.attempt.claim.is_over:
        return False
    if is_replaying() and not (is_recorded(name, call) or takes_new_path([name, call])):
        return False
    hosted.attempt.out.require_format(STABLE_REPLAY)
    return True


def name_without_suffix(name: str, suffix: str, call: object, others: tuple[str, ...]) -> str:
    """The name for a step to which releases up to 0.2.0 added a suffix: that of its next record, or else `name`.

    Args:
        name: without a suffix.
        suffix: what those releases would add today. The journal may have another one.
        call: see `as_step`.
        others: the beginnings of suffixes that make it the name of another step.
    """
    hosted, prefix = _hosted(), _NOT_IN_A_NAME.sub("_", f"{name}.")
    if hosted is None:
        return name
    known = hosted.numbering.recorded_names
    old = [one for one in known if one.startswith(prefix) and not one.removeprefix(prefix).startswith(others)]
    name_by_event = {
        record.last.number: one
        for one in ((*old, step_name(name)) if old else ())
        if (record := hosted.numbering.record_of("ctx.step", (step(name=one)(_unused), (call,), {})))
    }
    if suffix and not name_by_event:
        hosted.attempt.out.require_format(STABLE_REPLAY)
    return name_by_event[min(name_by_event)] if name_by_event else name


def is_hosted_recorded(key: str | None) -> bool:
    """Whether the journal has something of the `ctx.host` with this key that would begin now."""
    hosted = _hosted()
    return hosted is not None and hosted.numbering.knows("ctx.host", (None, key))


def step_records(name: str, call: object, content: Any = None) -> list[Recorded]:
    """The record of the step that `as_step` would make now, if it would replay or reuse one."""
    hosted = _hosted()
    if hosted is None or not hosted.numbering.records:
        return []
    return hosted.numbering.records_of("ctx.step", (step(name=step_name(name))(_unused), (call,), {}), content)


def host_records(key: str, content: Any = None) -> list[Recorded]:
    """Likewise, the records in the `ctx.host` with this key that would begin now."""
    hosted = _hosted()
    return [] if hosted is None else hosted.numbering.records_of("ctx.host", (None, key), content)


def has_steps(suffixes: tuple[str, ...]) -> bool:
    """Whether the journal has a step, anywhere, whose name has one of these endings."""
    attempt = executing_attempt.get()
    return attempt is not None and any((one.name or "").endswith(suffixes) for one in attempt.replay.recorded.values())


def _unused(call: object) -> None:
    """Stands for the function of a step where only its name counts."""


def step_name(name: str) -> str:
    """A name that a step can have. What is too long or has other characters ends in a digest of the whole."""
    plain = name if name.startswith(STOPPED_TURN) else _NOT_IN_A_NAME.sub("_", name)
    if plain == name and len(name) <= limits.NAME_CHARACTERS:
        return name
    digest = hashlib.sha256(name.encode()).hexdigest()[:_DIGEST]
    return f"{plain[: limits.NAME_CHARACTERS - _DIGEST - 1]}-{digest}"


async def as_step(
    name: str,
    call: object,
    body: Callable[[], Awaitable[Any]],
    *,
    codec: StepCodec[Any] | None = None,
    settings: StepSettings | None = None,
    raises: tuple[type[Exception], ...] = (),
    shared: Mapping[str, Any] | None = None,
    content: Any = None,
) -> Any:
    """Make a call as a step of the workflow whose code asks for it, in code that `ctx.host` runs.

    Args:
        name: what people see: ``AGENT.model`` for a model, ``AGENT.TOOL`` for a tool.
        call: tells this call from others of that name, and must be the same on replay. For example, the id of a tool
            call, or nothing if such calls follow one after another. Must be JSON.
        body: makes the call. `current_step()` works in it.
        codec: stores the result and errors. Default: JSON.
        settings: options of the step.
        raises: exception types that are raised as themselves.
        shared: live objects by name. What the step changes in their data is changed on replay too.
        content: what the call is about, such as its prompt. It tells apart calls with the same `name` and `call` that
            are made side by side, and need not be the same on replay.

    Raises:
        WrongTaskError: the agent does not run in ``ctx.host``.
    """
    attempt, name = executing_attempt.get(), step_name(name)
    sharing = None if shared is None or attempt is None else SharingCodec(attempt, name, shared, codec)

    async def run(call: object) -> Any:
        try:
            return await (body() if sharing is None else sharing.watched(body))
        except Exception as error:
            if attempt is not None and (delay := delay_us_of(error, shown_now(attempt.worker.clock))):
                vars(error)[NOT_BEFORE] = delay
            raise

    with nullcontext() if content is None else about(content):
        vars(run)[TOPIC] = _topic.get()
        marked = step(name=name, codec=sharing or codec, raises=raises, **(settings or {}))(run)
        if sharing is None:
            return await current_context().step(marked, call)
        return await sharing.around(lambda: current_context().step(marked, call))
