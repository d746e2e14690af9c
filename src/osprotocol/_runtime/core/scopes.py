"""What a stop does. Start here to learn how work ends early.

The run, each group, each saga block and each `ctx.host` is a *scope*. Each operation of hosted code is a group of one
branch. Scopes nest as the code does, and a scope's position is a prefix of the positions of its work. A scope has one
`State`, which only `after` changes, and two things can happen to it, in either order:

- It is *stopped*, for a `Reason`. Its code then starts nothing new.
- It is *cancelled*: `asyncio.CancelledError` is raised in its code. Whatever that code starts afterward is its cleanup.

Work ends early in eight ways:

1. A *cancel*. The store closes the requests, and cancels the child runs that no cleanup has started
   (`_lifecycle/completion.py`). `RunScope.update` makes the cancel due, so nothing starts. Once the recorded outcomes
   are delivered, `RunScope.deliver` interrupts the steps and waits, in all groups and hosted code. A forced cancel ends
   the run in the store, which unwinds the code.
2. A *held-back cancel*. `RunScope.hold_back_for_cleanup` lets code that is already in a `finally` block finish that
   first (`shield.py`). Other steps are interrupted at once.
3. A *group's stop*, for `FAILURE`. `FanOut._on_error` calls `stop_group`. Waits end, and steps and child runs finish.
   Each branch gets one cancel of its own, at the moment that its `StopEffect` says.
4. A *lost race*, for `LOST_RACE`. `FanOut` does the same after the first result or error. Child runs are also
   cancelled, and steps in processes stopped.
5. A *withdrawal*. `Hosted._withdraw` stops the group of an operation that no task waits for, like a lost race. If the
   operation is a running step, it interrupts that step instead (`Member.is_withdrawn`).
6. A *timeout* of the run has no state of its own. `Timeouts.apply` turns it into a cancel, if the options say so or it
   ends a run that may have a cleanup. Otherwise it is a halt if a saga is open, and then unwinding.
7. A *halt* is a stop of the run, for a reason that `halts`. `SagaSupervisor.halt` interrupts the steps, and stops each
   open block. The code starts nothing more, not even a cleanup, and the attempt ends after the undos.
8. *Unwinding*. `Eviction` drops the code from memory, without a cleanup. Steps are interrupted, and child runs
   continue. The next pass resumes the code, so this is a phase of the claim (`phases.py`), and no state of a scope.

A saga block is also stopped when any exception leaves it, even a cancel, and then rolls back. A `ctx.host` takes over
the stop or the cancel of the branch that waits for it.

Two rules hold for all of them:

- Stopped work ends before its successor begins. Each scope says in `next_wait` what is unfinished, and `Scope.join`
  waits for it. A thread or a child run can outlast the scope that started it. It then belongs to the run's scope, as a
  *straggler*, and the operations after it join that scope (`stragglers.py`). A thread that a timeout has left
  becomes one only at a cancel, and only in its own worker. Two waits give up after `RunScope.patience_us`.
- A guess from the code's frames decides only live, and the journal has its result. For the run, that is the place of
  ``cancel.delivered`` among the outcomes. For a branch, it is its `StopEffect` (`groups.py`).

To add a way, add a `Reason`, say whether it `withdraws` or `halts`, and stop the smallest scope that it ends: a group
with `stop_group`, or the run with `SagaSupervisor.halt`, which also needs a stored `Cause`. A replay has to make the
same call at the same point. So a cause from outside the code needs a record in `History.order`, as the cancel has.
"""

import asyncio
from collections.abc import Coroutine, Iterator
from dataclasses import KW_ONLY, dataclass
from enum import Enum, StrEnum, auto
from typing import Any, Final, Literal, NamedTuple, Protocol, Self

from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.signals import BranchStopped, ChapterEnded


class State(Enum):
    OPEN = auto()
    CANCEL_DUE = auto()
    CANCEL_HELD_BACK = auto()
    CANCELLED = auto()
    STOPPED = auto()
    STOPPED_AND_CANCELLED = auto()
    ENDED = auto()  # A block or a `ctx.host` has no work left. The run and groups end with their code instead.


type Trigger = Literal["cancel_due", "hold_back", "cancel", "stop", "end"]

_TRANSITIONS: Final[dict[State, dict[Trigger, State]]] = {
    State.OPEN: {"cancel_due": State.CANCEL_DUE, "cancel": State.CANCELLED, "stop": State.STOPPED},
    State.CANCEL_DUE: {"hold_back": State.CANCEL_HELD_BACK, "cancel": State.CANCELLED, "stop": State.STOPPED},
    State.CANCEL_HELD_BACK: {"cancel": State.CANCELLED, "stop": State.STOPPED},
    State.CANCELLED: {"stop": State.STOPPED_AND_CANCELLED},
    State.STOPPED: {"cancel": State.STOPPED_AND_CANCELLED},  # No cancel is due in a halted run; its next pass gets it.
    State.STOPPED_AND_CANCELLED: {},
    State.ENDED: {},
}


def after(state: State, trigger: Trigger) -> State:
    """Return the state that follows a trigger. One that the table does not list comes too late, and changes nothing."""
    return State.ENDED if trigger == "end" else _TRANSITIONS[state].get(trigger, state)


class Reason(Enum):
    """Why a scope is stopped."""

    FAILURE = auto()  # A branch has failed or ended the chapter, or an exception has left a block.
    LOST_RACE = auto()  # A branch of a race has ended, with a result or an error.
    WITHDRAWAL = auto()  # No task of the hosted code waits for the operation any more.
    TIMEOUT = auto()  # The attempt has timed out, and its code is not cancelled.
    CUT_OFF = auto()  # The time that the program allows for the cleanup is over.
    ABANDONED = auto()  # A deploy has removed the error that began a rollback.

    @property
    def withdraws(self) -> bool:
        """Whether child runs and step processes are cancelled, instead of being awaited."""
        return self is Reason.LOST_RACE or self is Reason.WITHDRAWAL

    @property
    def halts(self) -> bool:
        """Whether the code starts nothing more, not even a cleanup."""
        return self in (Reason.TIMEOUT, Reason.CUT_OFF, Reason.ABANDONED)


class Stop(NamedTuple):
    """The cause of a scope's stop.

    Attributes:
        error: the exception with which a branch has stopped its group, if any.
        allows_cleanup: false only in the replay of an old release's stop; see `_legacy/stops.py`.
    """

    reason: Reason
    error: BaseException | None = None
    allows_cleanup: bool = True


class _Scheduler(Protocol):
    async def wait_on(self, branch: Any, wait: Wait) -> Any: ...


class Scope:
    """The state of a scope, and the wait for its work. Each kind of scope overrides `next_wait`.

    Attributes:
        stopped_by: the first stop. It stays after the scope has ended.
        is_stopped, is_cancelled: what `state` says, as attributes, because every step reads them. Both are false once
            the scope has ended.
    """

    state = State.OPEN
    stopped_by: Stop | None = None
    is_stopped = is_cancelled = False

    def move(self, trigger: Literal["cancel_due", "hold_back", "cancel", "end"]) -> None:
        self._enter(after(self.state, trigger))

    def stop(self, cause: Stop) -> None:
        self.stopped_by = self.stopped_by or cause
        self._enter(after(self.state, "stop"))

    def _enter(self, state: State) -> None:
        self.state = state
        self.is_stopped = state is State.STOPPED or state is State.STOPPED_AND_CANCELLED
        self.is_cancelled = state is State.CANCELLED or state is State.STOPPED_AND_CANCELLED

    @property
    def has_ended(self) -> bool:
        return self.state is State.ENDED

    async def join(self, scheduler: _Scheduler, branch: Any) -> BaseException | None:
        """Suspend a branch until the work that it has to wait for has ended, even if it is cancelled or stopped.

        Returns:
            The last cancel that has reached the branch meanwhile, or else its stop; None if there was neither.
        """
        signal: BaseException | None = None
        while (wait := self.next_wait(branch)) is not None:
            try:
                await scheduler.wait_on(branch, wait)
            except (asyncio.CancelledError, BranchStopped) as raised:
                self.pass_on(raised, wait)
                if signal is None or isinstance(raised, asyncio.CancelledError):
                    signal = raised
        return signal

    def next_wait(self, branch: Any) -> Wait | None:
        """Return a wait that is resolved when unfinished work may have ended; None if the branch may continue."""
        return None

    def pass_on(self, signal: BaseException, wait: Wait) -> None:
        """Pass a cancel or stop that has interrupted a wait of `join` on to the scope's work."""


class StopEffect(StrEnum):
    """What the stop of a group means for an operation of one of its branches. The values are stored."""

    PLAIN = "plain"  # A step that is executing returns its outcome. Any other operation raises the cancel.
    SHIELDED = "shielded"  # The operation continues, or begins, in spite of the stop.
    CANCELLED = "cancelled"  # The code receives the cancel, even if the operation ends by itself.


@dataclass(slots=True, eq=False, repr=False)
class Member:
    """The place of a branch among the scopes, and how far their stops have reached its code.

    Attributes:
        prefix: what the positions of the branch's operations begin with, such as ``3.2.``; empty for the root. It is
            longer while the branch is inside a `ctx.saga` block.
        parent: the branch that started the group; None for the root.
        group: the `BranchGroup` that the branch belongs to; None for the root. It is typed as `Any`, because most of
            its readers know that their branch is not the root.
        cancelled_at: the position at which the stopped branch received its cancel; empty before that. From then on, the
            groups around the branch do not affect it.
        is_shielded, handles_cancel: the `StopEffect` on its current operation is `SHIELDED`; is `CANCELLED`.
        is_withdrawn: its step was interrupted because no code waits for it any more.
    """

    prefix: str
    parent: Self | None
    group: Any
    _: KW_ONLY
    cancelled_at: str = ""
    is_shielded: bool = False
    handles_cancel: bool = False
    is_withdrawn: bool = False

    async def perform(self, operation: Coroutine[Any, Any, Any], *, is_shielded: bool) -> Any:
        """Await an operation of the branch's code. With `is_shielded`, stopped groups do not affect the operation."""
        self.handles_cancel = False
        self.is_shielded = is_shielded
        try:
            return await operation
        finally:
            self.is_shielded = False

    def note_effect(self, effect: StopEffect) -> None:
        """Apply a new stop to the current operation."""
        self.is_shielded, self.handles_cancel = effect is StopEffect.SHIELDED, effect is StopEffect.CANCELLED

    def let_step_finish(self) -> None:
        """Exempt the branch's current step from the stop, as if the step were already executing."""
        self.is_shielded = True

    def note_cancel_at(self, position: str) -> None:
        """Note that the stopped branch receives its cancel, so that it may call operations again."""
        self.cancelled_at = position

    def note_withdrawal(self, *, is_withdrawn: bool) -> None:
        self.is_withdrawn = is_withdrawn

    @property
    def is_stopped(self) -> bool:
        """Whether a group around the branch is stopped, so that the branch may start nothing new.

        This is false again once the branch has received its cancel, and while its operation is shielded.
        """
        return self.group is not None and any(group.is_stopped for group in self._groups())

    @property
    def is_cleaning_up(self) -> bool:
        """Whether the branch, or a branch around it, was stopped and has received its cancel."""
        return bool(self.cancelled_at) or (self.parent is not None and self.parent.is_cleaning_up)

    @property
    def may_clean_up(self) -> bool:
        return all(stop.allows_cleanup for stop in self._stops())

    @property
    def has_lost(self) -> bool:
        """Whether a race around the branch is over, or it is withdrawn, so that what it waits for is cancelled."""
        return any(stop.reason.withdraws for stop in self._stops())

    @property
    def ended_chapter(self) -> ChapterEnded | None:
        """The signal with which a sibling branch ended the chapter; None if no sibling did."""
        return next((stop.error for stop in self._stops() if isinstance(stop.error, ChapterEnded)), None)

    def _stops(self) -> Iterator[Stop]:
        return (group.stopped_by for group in self._groups() if group.is_stopped)

    def _groups(self) -> Iterator[Any]:
        """Yield the groups whose stop affects the branch, innermost first.

        The search ends at a branch that has received its cancel or is shielded, because its cleanup must continue.
        """
        branch: Member | None = self
        while branch is not None and branch.group is not None and not (branch.cancelled_at or branch.is_shielded):
            yield branch.group
            branch = branch.parent
