"""What docs/rate-limits.md, docs/schedules.md and docs/messages.md say. It imports nothing of ours.

A run of the model does what `program.py` does: it obeys the orders that it gets as messages. The documents leave open
in which order things happen within one instant, so `outcomes` tries every order, and an engine has to match one.
"""

from collections.abc import Callable, Iterator
from copy import copy
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

PERIOD_S, TICK_S, CLEANUP_S, GRACE_S = 100, 60, 5, 10
ENDED = ("completed", "failed", "cancelled")
_MOST_WORLDS = 600
_MOST_NESTED = 15
"""The model does not know the limit on the depth of child runs."""


class UndecidedError(Exception):
    """The model does not say what happens: a cancel meets code that is executing, or the example is too large."""


class Rule(NamedTuple):
    """A limit. With a `name`, workflows share it."""

    runs: int | None = None
    starts: int | None = None
    when_full: str = "wait"
    name: str | None = None
    is_keyed: bool = False


OWN, BACKFILL = Rule(1, name="own"), Rule(1, name="backfill")
Line = tuple[str, str | None]
Name = tuple[str, int]
"""Of a run: its work, and how many retries of that came before it."""


class Message(NamedTuple):
    """`to` is a key, or the work of a run."""

    to: str
    id: str | None
    value: str


@dataclass
class Run:
    """One run. `status` is ``delayed``, ``queued``, ``admitted``, ``running``, ``cancelling``, or one of `ENDED`.

    Attributes:
        since: how many messages were sent before its work began.
        had: the numbers of the messages that it has received.
        doing: ``wait`` for a message to `target`, ``start`` or ``await`` the child with that work, ``finish``
            or ``fail``.
        counted: in which line, and when, it began; until then, when it was admitted.
    """

    name: Name
    workflow: str
    account: str
    since: int
    status: str = "queued"
    own: Rule | None = None
    start_at: int = 0
    tick: int | None = None
    parent: Name | None = None
    had: tuple[int, ...] = ()
    doing: str = "wait"
    target: str = ""
    needs_place: bool = True
    is_paused: bool = False
    cleanup_until: int = 0
    ended_at: int | None = None
    counted: tuple[Line | None, int] | None = None
    has_executed: bool = False
    in_past_chapter: bool = False
    is_deleted: bool = False

    @property
    def is_active(self) -> bool:
        return self.status not in ENDED

    @property
    def has_begun(self) -> bool:
        return self.status in ("running", "cancelling")


class Seen(NamedTuple):
    """What a client sees of a run. `received` and `tick` are what the code has, if it runs or has completed."""

    name: Name
    status: str
    is_stuck: bool
    received: tuple[str, ...] | None
    tick: int | None


@dataclass
class World:
    """All runs, oldest first, and what else the documents speak of. Times are seconds.

    Attributes:
        commands: calls of a client that are still to be made, in this order, while the runs go on.
        answers: the runs that those calls returned.
    """

    rule: Rule | None
    now: int = 0
    runs: list[Run] = field(default_factory=list)
    messages: tuple[Message, ...] = ()
    overlap: str | None = None
    next_tick: int | None = None
    last_tick: int | None = None
    commands: tuple[tuple[Any, ...], ...] = ()
    answers: tuple[Name, ...] = ()

    def copy(self) -> World:
        return replace(self, runs=[copy(run) for run in self.runs])

    @property
    def key(self) -> object:
        return tuple(tuple(vars(run).values()) for run in self.runs), self.next_tick, self.commands, self.answers

    def find(self, name: Name) -> Run:
        return next(run for run in self.runs if run.name == name)

    def newest(self, work: str) -> Run | None:
        return next((run for run in reversed(self.runs) if run.name[0] == work), None)

    # ------------------------------------------------------------------------ limits

    def rule_of(self, run: Run) -> Rule:
        return run.own or self.rule or Rule()

    def line_of(self, run: Run) -> Line | None:
        rule = run.own or self.rule
        return rule and (rule.name or run.workflow, run.account if rule.is_keyed else None)

    def is_without_place_above(self, run: Run) -> bool:
        """A child run needs no place if a run above it has one under the same name and key."""
        above = run
        while above.parent is not None:
            above = self.find(above.parent)
            if above.is_active and self.line_of(above) == self.line_of(run):
                return False
        return True

    def in_line(self, run: Run, *statuses: str) -> list[Run]:
        """The runs that compete with a run for places."""
        line = self.line_of(run)
        return [one for one in self.runs if one.status in statuses and self.line_of(one) == line and one.needs_place]

    def holders(self, run: Run) -> list[Run]:
        return self.in_line(run, "admitted", "running", "cancelling")

    def lacks_place(self, run: Run) -> bool:
        most = self.rule_of(run).runs
        return most is not None and run.needs_place and len(self.holders(run)) >= most

    def starts_left(self, run: Run, *, only_begun: bool = False) -> float:
        line, most = self.line_of(run), self.rule_of(run).starts
        recent = [
            one for one in self.runs if one.counted and one.counted[0] == line and one.counted[1] > self.now - PERIOD_S
        ]
        recent = [one for one in recent if one.has_executed or one.is_deleted or not only_begun]
        return float("inf") if most is None else most - len(recent)

    def admissible(self) -> list[Run]:
        """The oldest run of each line that may begin now."""
        first: dict[Line | None, Run] = {}
        for run in self.runs:
            if run.status == "queued" and not run.is_paused and not self.lacks_place(run) and self.starts_left(run) > 0:
                first.setdefault(self.line_of(run), run)
        return list(first.values())

    def admit(self, name: Name) -> None:
        run = self.find(name)
        run.status, run.counted = "admitted", (self.line_of(run), self.now)

    def start(self, work: str, workflow: str, account: str, delay: int = 0, own: Rule | None = None) -> None:
        """One start by a client, to which ``when_full`` applies unless it is for later."""
        new = Run((work, 0), workflow, account, len(self.messages), own=own, start_at=self.now + delay, target=work)
        rule = self.rule_of(new)
        if delay:
            new.status = "delayed"
        elif rule.when_full != "wait":
            while ready := self.admissible():
                self.admit(ready[0].name)
            due = [
                run for run in self.in_line(new, "delayed", "queued", "admitted", "running") if run.start_at <= self.now
            ]
            queued = [run for run in due if run.status in ("delayed", "queued")]
            is_rate_used = len(queued) >= self.starts_left(new)
            excess = max(0 if rule.runs is None else len(due) + 1 - rule.runs, is_rate_used)
            same = [run for run in due if run.workflow == workflow]
            if rule.when_full == "join" and excess and same:
                self.answers += (min(same, key=lambda run: run in queued).name,)
                return
            is_full = rule.runs is not None and len(self.holders(new)) + len(queued) >= rule.runs
            outdated = {"join": [], "cancel": due[:excess], "replace": queued if is_full or is_rate_used else []}
            for run in outdated[rule.when_full]:
                self.cancel(run.name)
        self.runs.append(new)
        self.answers += (new.name,)

    def start_queued(self, work: str, workflow: str, account: str) -> None:
        """One run of ``start_many``."""
        self.runs.append(Run((work, 0), workflow, account, len(self.messages), target=work))

    def start_in_downtime(self, works: list[str], workflow: str, account: str, pause: int) -> None:
        """Without a worker, runs are admitted as others are started, but none begins."""
        for work in works:
            self.now += 1
            self.start_queued(work, workflow, account)
            line = self.line_of(self.runs[-1])
            while ready := [run for run in self.admissible() if self.line_of(run) == line]:
                self.admit(ready[0].name)
            self.now += pause

    def deploy(self, rule: Rule | None, downtime: int) -> None:
        """Running runs take the places of the new limit."""
        lines = [self.line_of(run) for run in self.runs]
        self.rule, self.now = rule, self.now + downtime
        for run, line in zip(self.runs, lines, strict=True):
            if self.line_of(run) != line:
                run.needs_place = self.is_without_place_above(run)
            if run.has_begun and run.counted:
                run.counted = self.line_of(run), run.counted[1]

    def can_move(self) -> set[Name]:
        """The runs that are not deadlocked."""
        found: set[Name] = set()
        while True:
            moving = {run.name for run in self.runs if self._is_free(run, found)}
            if moving == found:
                return found
            found = moving

    def _is_free(self, run: Run, moving: set[Name]) -> bool:
        if run.status == "queued" and self.lacks_place(run):
            return any(holder.name in moving for holder in self.holders(run))
        if run.status == "running" and run.doing == "await":
            return self.child_of(run).name in moving
        return True

    # -------------------------------------------------------------------------- runs

    def child_of(self, run: Run) -> Run:
        child = self.newest(run.target)
        assert child is not None
        return child

    def next_message(self, run: Run) -> int | None:
        """The oldest that the run has not had, among those sent since its work began."""
        numbers = range(run.since, len(self.messages))
        return next((n for n in numbers if self.messages[n].to == run.target and n not in run.had), None)

    def is_at_rest(self, run: Run) -> bool:
        if run.doing == "wait":
            return self.next_message(run) is None
        return run.doing == "await" and self.child_of(run).is_active

    def proceed(self, name: Name) -> None:
        """The code of a run does the next thing."""
        run = self.find(name)
        work = name[0]
        if run.status == "admitted" and self.starts_left(run, only_begun=True) <= 0:
            run.status, run.counted = "queued", None
        elif run.status == "admitted":
            run.status, run.counted, run.has_executed = "running", (self.line_of(run), self.now), True
        elif run.doing == "wait":
            self._receive(run)
        elif run.doing == "start":
            self._start_child(run)
        elif run.doing == "await" and self.child_of(run).status == "completed":
            run.doing, run.target = "wait", work
        elif run.doing == "fail":
            run.doing = "wait"  # the step succeeds in a retry
            self.end(name, "failed")
        else:
            self.end(name, "completed" if run.doing == "finish" else "failed")

    def _receive(self, run: Run) -> None:
        number = self.next_message(run)
        assert number is not None
        run.had += (number,)
        order, *details = self.messages[number].value.split()
        run.target = run.name[0]
        if order in ("finish", "fail"):
            run.doing = order
        elif order == "listen":
            run.target = details[0]
        elif order == "child":
            run.doing, run.target = "start", self.messages[number].value
        elif order == "chapter":
            for child in self.runs:
                child.in_past_chapter |= child.parent == run.name

    def _start_child(self, run: Run) -> None:
        if sum(one.is_active for one in self.runs) > _MOST_NESTED:
            raise UndecidedError
        run.doing, earlier = "await", self.newest(run.target)
        if earlier is None:
            _, workflow, account, _ = run.target.split()
            self.runs.append(Run((run.target, 0), workflow, account, run.since, parent=run.name, target=run.target))
        elif earlier.status != "completed":
            self.retry(earlier.name, parent=run.name)
        else:
            return
        self.runs[-1].needs_place = self.is_without_place_above(self.runs[-1])

    def retry(self, name: Name, parent: Name | None = None) -> None:
        """A retry goes on where its run stopped, with the same messages, tick and start time. It always waits."""
        old = self.find(name)
        new = replace(old, name=(name[0], name[1] + 1), parent=parent, ended_at=None, counted=None, is_paused=False)
        new.status, new.is_deleted = "delayed" if old.start_at > self.now else "queued", False
        new.has_executed = False
        new.doing = "start" if old.doing == "await" else old.doing
        self.runs.append(new)

    def is_busy_below(self, run: Run) -> bool:
        """Whether a child run, or one below it, has not ended. Until then a retry is refused."""
        child = self.newest(run.target) if run.doing in ("start", "await") else None
        return child is not None and (child.is_active or self.is_busy_below(child))

    def cancel(self, name: Name) -> None:
        run = self.find(name)
        if run.status == "running":
            if not self.is_at_rest(run):
                raise UndecidedError
            run.status, run.cleanup_until = "cancelling", self.now + CLEANUP_S * (run.doing == "wait")
            if run.doing == "await":
                run.cleanup_until = self.now + GRACE_S
                self.cancel(self.child_of(run).name)
        elif run.status in ("delayed", "queued", "admitted"):
            self.end(name, "cancelled")

    def has_cleaned_up(self, run: Run) -> bool:
        return run.cleanup_until <= self.now or (run.doing == "await" and not self.must_outlast_child(run))

    def must_outlast_child(self, run: Run) -> bool:
        """A cancelled run waits for its child only while another run may wait for its end. A deploy can change that."""
        is_awaited = run.parent is not None or self.rule_of(run).runs is not None
        return is_awaited and self.child_of(run).is_active

    def end(self, name: Name, status: str) -> None:
        run = self.find(name)
        run.status, run.ended_at = status, self.now

    def wake(self, name: Name) -> None:
        self.find(name).status = "queued"

    def set_paused(self, name: Name, is_paused: bool) -> None:
        self.find(name).is_paused = is_paused

    def send(self, message: Message) -> None:
        """An id counts once for a key, or for a run and its retries."""
        if message.id is None or all(one[:2] != message[:2] for one in self.messages):
            self.messages += (message,)

    def must_be_pruned(self, run: Run) -> bool:
        """Whether a prune of all that ended before now has to delete a run. It may delete others that have ended."""
        if run.status != "completed" or run.ended_at == self.now:
            return False
        return run.parent is None or run.in_past_chapter

    def delete(self, name: Name) -> None:
        """Its tick still had a run, and its start still counts against the rate."""
        run = self.find(name)
        run.is_deleted = True
        if self.rule_of(run).starts is None:
            run.counted = None

    # --------------------------------------------------------------------- schedules

    def set_schedule(self, overlap: str) -> None:
        """Also resumes it. Times that passed during a pause are not made up."""
        self.overlap, self.next_tick = overlap, self.now // TICK_S * TICK_S + TICK_S

    def pause_schedule(self) -> None:
        self.next_tick = None

    def tick(self) -> None:
        """Of the times that are due, the newest starts a run."""
        at = self.now // TICK_S * TICK_S
        self.next_tick = at + TICK_S
        unfinished = [run for run in self.runs if run.tick is not None and run.is_active]
        if self.overlap == "skip" and unfinished:
            return
        for run in unfinished if self.overlap == "cancel" else ():
            if run.tick == self.last_tick:
                self.cancel(run.name)
        self.last_tick = at
        self._start_tick(at, None)

    def backfill(self, first: int, last: int) -> None:
        """Starts the past times that never had a run."""
        take_turns = self.overlap != "allow" and self.rule is None
        for at in range(-(-first // TICK_S) * TICK_S, min(last, self.now) + 1, TICK_S):
            if all(run.tick != at for run in self.runs):
                self._start_tick(at, BACKFILL if take_turns else None)

    def _start_tick(self, at: int, own: Rule | None) -> None:
        work = f"tick {at}"
        self.runs.append(Run((work, 0), "a", "x", len(self.messages), own=own, tick=at, target=work))

    # -------------------------------------------------------------------------- time

    def moves(self) -> Iterator[tuple[Any, ...]]:
        """What can happen next in this instant: names of methods, with their arguments."""
        if self.commands:
            yield ("next_command",)
        if self.next_tick is not None and self.next_tick <= self.now:
            yield ("tick",)
        for run in self.admissible():
            yield "admit", run.name
        for run in self.runs:
            if run.status == "delayed" and run.start_at <= self.now and not run.is_paused:
                yield "wake", run.name
            elif run.status == "admitted" or (run.status == "running" and not self.is_at_rest(run)):
                yield "proceed", run.name
            elif run.status == "cancelling" and self.has_cleaned_up(run):
                yield "end", run.name, "cancelled"

    def next_command(self) -> None:
        (method, *arguments), self.commands = self.commands[0], self.commands[1:]
        getattr(self, method)(*arguments)

    def next_instant(self, until: int) -> int:
        times = [self.next_tick or 0]
        for run in self.runs:
            times += [run.start_at, run.cleanup_until, run.counted[1] + PERIOD_S if run.counted else 0]
        return min([until, *(at for at in times if at > self.now)])

    def seen(self) -> list[Seen]:
        moving, found = self.can_move(), []
        for run in self.runs:
            status = "queued" if run.status == "delayed" and run.start_at <= self.now else run.status  # it is paused
            knows = status in ("running", "completed")
            received = tuple(self.messages[number].value for number in run.had) if knows else None
            if not run.is_deleted:
                found.append(Seen(run.name, status, run.name not in moving, received, run.tick if knows else None))
        return found


def outcomes(worlds: list[World], change: Callable[[World], object] = lambda _: None) -> list[World]:
    """All worlds that can come of a change, once nothing more happens in that instant."""
    pending = [world.copy() for world in worlds]
    for world in pending:
        change(world)
    visited, at_rest = set(), []
    while pending:
        world = pending.pop()
        key = world.key, world.now, world.last_tick
        if key in visited:
            continue
        visited.add(key)
        if len(visited) > _MOST_WORLDS:
            raise UndecidedError
        moves = list(world.moves())
        if not moves:
            at_rest.append(world)
        # Without a command or a tick to come, nothing can cancel a run before it has begun or read its message.
        is_calm = not world.commands and ("tick",) not in moves
        private = [move for move in moves if is_calm and move[0] == "proceed" and _is_private(world, move[1])]
        for method, *arguments in private[:1] or moves:
            pending.append(world.copy())
            getattr(pending[-1], method)(*arguments)
    return at_rest


def _is_private(world: World, name: Name) -> bool:
    """Whether the next move of a run concerns no other run, so that its order among other moves does not matter."""
    run = world.find(name)
    if run.status != "admitted":
        return run.doing == "wait"
    is_late = any(one.counted and one.counted[1] < world.now for one in world.runs if one.status == "admitted")
    is_crowded = world.starts_left(run) < 0
    return world.rule_of(run).starts is None or not (is_late or is_crowded)


def after(worlds: list[World], seconds: int) -> list[World]:
    """All worlds that can come of a time in which no client does anything."""
    until = worlds[0].now + seconds
    while worlds[0].now < until:
        instant = min(world.next_instant(until) for world in worlds)
        worlds = outcomes(worlds, lambda world, now=instant: setattr(world, "now", now))  # type: ignore[misc]
    return worlds
