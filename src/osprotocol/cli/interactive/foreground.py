"""Executes one run in the foreground, for `osp run` and `osp retry --run`.

`Foreground.follow` is the whole life of such a command. It installs the signal handlers, the log handler and the
progress display, connects, begins the run, and prints its outcome. While the run is unfinished, a `Follower`
(`follow.py`) shows it and answers its requests.

With a database, this process is a temporary worker, and may therefore execute other unfinished runs too. With a server,
the server's workers execute the run.
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._terminal.display import BarDisplay, Display, LineDisplay, can_show_bar
from osprotocol._terminal.hints import Hints, had_already_ended
from osprotocol._terminal.repeated_sagas import saga_clause
from osprotocol._terminal.text import real_now
from osprotocol._text.status import is_pause
from osprotocol.cli.exits import ExitCode
from osprotocol.cli.interactive.answers import Answers
from osprotocol.cli.interactive.follow import DetachedError, Follower, is_executed_here
from osprotocol.cli.interactive.replaced import ReplacedFollower
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.log_output import BackgroundLogHandler
from osprotocol.cli.output import clean, say, to_json, write, write_value
from osprotocol.cli.session import Session
from osprotocol.client import Client
from osprotocol.errors import OSProtocolError
from osprotocol.execution import Execution
from osprotocol.protocol.run import RunStatus
from osprotocol.workflow import Workflow

_EXIT_CODE_BY_STATUS = {
    RunStatus.COMPLETED: ExitCode.SUCCESS,
    RunStatus.FAILED: ExitCode.FAILED,
    RunStatus.CANCELLED: ExitCode.CANCELLED,
}

BeginRun = Callable[[Client], Awaitable[Execution[Any]]]
"""A function that starts, retries or finds the run to follow."""


@dataclass(frozen=True)
class Foreground:
    """The settings and the flow of one command that follows a run.

    Attributes:
        target: the command-line argument that names the workflow, such as ``flow.py:publish``. Hints repeat it.
        queues: the queues that this process serves as a worker; None for the default queue.
        answers: answers from a file; None without ``--answers``.
        wait: whether to keep following while the run waits for an answer from elsewhere.
        quiet: whether to hide progress, log lines and hints.
        is_repeatable: whether the same command line finds this run again, instead of starting another.
        shown_log_number_by_run: by the id of an interrupted run, its `last_log_number` before this command. The lines
            up to that number are not shown again.
    """

    session: Session
    target: str
    workflow: Workflow[..., Any]
    queues: frozenset[str] | None = None
    answers: Answers | None = None
    wait: bool = True
    quiet: bool = False
    is_repeatable: bool = False
    shown_log_number_by_run: Mapping[str, int] = field(default_factory=dict)

    async def follow(self, begin: BeginRun, *, replaces: str | None = None) -> int:
        """Begin a run, follow it, print its result, and return the exit code.

        Args:
            begin: starts, retries or finds the run.
            replaces: the id of a run that is being cancelled. Its cleanup ends before the new run begins.
        """
        display = self._make_display()
        queues = self.queues if self._is_worker else None
        connecting = self.session.connect(worker=self._is_worker, create=True, purpose="one-off", queues=queues)
        with (
            Interrupts(may_ask=self.session.interactive) as interrupts,
            BackgroundLogHandler() as background_log,
            display.opened(),
            ExitStack() as final_messages,
        ):
            async with connecting as client:
                background_log.watch_application()
                make_follower = partial(self._make_follower, client, interrupts, display, background_log)
                if replaces is not None:
                    follower = make_follower(await client.get(replaces, self.workflow), ReplacedFollower)
                    if (code := await self._await_cancellation(follower)) is not None:
                        return code
                began_at = real_now()
                follower = make_follower(await begin(client))
                # An idempotency key can lead to an old run instead of starting a new run.
                if had_already_ended(follower.execution.snapshot, began_at):
                    return await self._repeat_outcome(follower)
                await self._report_obstacles(client, follower.execution)
                return await self._follow_to_end(follower, final_messages)

    @property
    def _is_worker(self) -> bool:
        return not self.session.is_remote

    @property
    def _is_silent(self) -> bool:
        return self.quiet or self.session.json

    def _make_display(self) -> Display:
        if self._is_silent:
            return Display()
        return BarDisplay() if self.session.interactive and can_show_bar() else LineDisplay()

    def _make_follower(
        self,
        client: Client,
        interrupts: Interrupts,
        display: Display,
        background_log: BackgroundLogHandler,
        execution: Execution[Any],
        follower_class: type[Follower] = Follower,
    ) -> Follower:
        """Create the follower of a run. The follower shows the run's log, so the background log skips that run."""
        background_log.follow(execution.id)
        session = self.session
        hints = Hints(session.command_prefix, self.target, session.is_remote)
        return follower_class(
            session,
            client,
            execution,
            interrupts,
            display,
            hints,
            answers=self.answers,
            wait=self.wait,
            is_repeatable=self.is_repeatable and not self._is_silent,
            log_number=self.shown_log_number_by_run.get(execution.id, 0),
            must_show=background_log.is_unprinted,
        )

    async def _await_cancellation(self, follower: Follower) -> int | None:
        """Follow the replaced run to its end. Return None if the new run may begin, and otherwise the exit code."""
        try:
            status = await follower.follow_to_end()
        except DetachedError as detached:
            return detached.exit_code
        await follower.wait_for_child_rollbacks()
        if follower.interrupts.signal_received.is_set():
            return follower.interrupts.exit_code
        if status is RunStatus.CANCELLED:
            return None
        say(f"run {follower.execution.id} has ended without being cancelled, so no new run was started")
        return await self._print_outcome(follower.execution)

    async def _repeat_outcome(self, follower: Follower) -> int:
        """Print the outcome of a run that had ended before this command, without its old log."""
        execution = follower.execution
        is_quiet_success = self.quiet and execution.status is RunStatus.COMPLETED
        if not self.session.json and not is_quiet_success:
            say(follower.hints.ended_earlier(execution.snapshot))
        return await self._finish(follower)

    async def _follow_to_end(self, follower: Follower, final_messages: ExitStack) -> int:
        """Follow a run, print its outcome, and return the exit code.

        The callbacks in `final_messages` run after the connection has closed, so their output comes after the worker's
        last log lines.
        """
        execution = follower.execution
        try:
            status = await follower.follow_to_end()
        except DetachedError as detached:
            if self.session.json:
                write(to_json(execution.snapshot))
            return detached.exit_code
        if status is RunStatus.FAILED and not self._is_silent:
            hint = follower.hints.failure(execution.snapshot, await saga_clause(execution))
            if self.session.interactive:
                final_messages.callback(say, hint)
            else:
                say(hint)  # Print the hint first, so that the log of an unattended job ends with the error.
        return await self._finish(follower)

    async def _finish(self, follower: Follower) -> int:
        """Print the ended run's outcome, wait for child runs that are still rolling back, and return the exit code."""
        code = await self._print_outcome(follower.execution)
        if self._is_worker:
            await follower.wait_for_child_rollbacks()
        return code

    async def _report_obstacles(self, client: Client, execution: Execution[Any]) -> None:
        """Print why the run may not begin, and what else this process executes."""
        if self._is_silent:
            return
        run = execution.snapshot
        if self._is_worker:
            await _report_other_runs(client, execution)
            queue = run.queue or self.workflow.queue
            if queue not in (self.queues or (DEFAULT_QUEUE,)):
                say(f"run {run.id} is for the workers of queue {queue!r}; to execute it here, add --queue {queue}")
        # `run.stuck` says why the run does not continue, for example that no worker has its workflow. If this process
        # is a worker, only a paused queue or workflow is worth a notice.
        if run.stuck and (not self._is_worker or is_pause(run.stuck)):
            say(f"run {run.id} is waiting: {clean(run.stuck)}")

    async def _print_outcome(self, execution: Execution[Any]) -> int:
        """Print the result or the error of an ended run, and return the exit code."""
        result, error = None, None
        try:
            # Serialize the result by the workflow's return type, to get plain JSON values.
            result_json, _ = self.workflow.output.dump(await execution.result)
            result = json.loads(result_json)
        except OSProtocolError as caught:
            error = caught
        if self.session.json:
            write(to_json({**execution.snapshot.to_wire(), "result": result}))
        elif error is not None:
            say(f"osp: {clean(error)}")
            for note in getattr(error, "__notes__", ()):
                say(f"  {clean(note)}")
        elif result is not None:
            write_value(result)
        return _EXIT_CODE_BY_STATUS[execution.status]


async def last_log_number(execution: Execution[Any]) -> int:
    """Return the number of the newest line in a run's log; 0 if it has none."""
    # A negative limit reads from the end of the log.
    return max((line.number for line in await execution.read_logs(limit=-1)), default=0)


async def _report_other_runs(client: Client, execution: Execution[Any]) -> None:
    """Print a notice if this process, a temporary worker, is also executing other unfinished runs."""
    in_progress = await client.runs(status=[RunStatus.IN_PROGRESS])
    count = sum(is_executed_here(run) and execution.id not in (run.id, run.parent_id) for run in in_progress.items)
    if count:
        runs = f"{count}{'+' if in_progress.next_cursor else ''} unfinished {'run' if count == 1 else 'runs'}"
        advice = "with --key, a repeated command follows its earlier run instead"
        say(f"also continuing {runs} of this file until run {execution.id} ends; {advice}")
