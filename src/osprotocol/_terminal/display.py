"""The progress display of `osp run` and of scripts, and the functions that format progress as text.

There are three displays: `BarDisplay` is a live bar for terminals, `LineDisplay` prints a line for each change, and
their base class `Display` shows nothing. `cli/interactive/follow.py` and `script_output.py` drive them. A caller enters
`opened`, calls `show` and `log` as the run changes, and calls `hide` before it prompts the user.

All text from a run goes through `clean`, which escapes control characters so that it cannot harm the terminal.
`for_terminal` also masks the passwords in URLs, and `say` prints a line on standard error.
"""

import re
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from textwrap import indent

lazy from rich.console import Console
lazy from rich.progress import BarColumn, Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

from osprotocol._foundation import debugger
from osprotocol._terminal.status_line import StatusLine
from osprotocol._terminal.text import clean, duration, for_terminal, is_terminal, say, so_far
from osprotocol._text.status import describe_wait, limit_waits, state_text
from osprotocol.protocol.events import LogLine, StepRecord
from osprotocol.protocol.snapshot import ExecutionProgress, RunSnapshot, in_words

_MAX_STEPS_SHOWN = 2
_MAX_MESSAGE_CHARACTERS = 60
_MAX_STEP_PROGRESS_CHARACTERS = 40
_REDRAW_INTERVAL_S = 0.1
_FRAME = re.compile(r'File ".*", line \d+')
"""Matches the file and line of a frame in a traceback."""


class Display:
    """The interface of all displays. This base class shows nothing, and is used for quiet output."""

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Activate the display for the duration of the block. Enter it before any workflow code can print."""
        yield

    def show(self, run: RunSnapshot, running: Sequence[StepRecord] = ()) -> None:
        """Show the run's state and its long-running steps."""

    def log(self, line: LogLine) -> None:
        """Show a line of the run's log."""

    def hide(self) -> None:
        """Clear the display for other output, until the next `show`."""


class LineDisplay(Display):
    """Shows changes of status and progress as lines on standard error."""

    def __init__(self) -> None:
        self._last_text_by_key: dict[str, str] = {}
        """The text last printed for each subject. The key is "" for the run, a step's position, or ``limit NAME``."""

    def show(self, run: RunSnapshot, running: Sequence[StepRecord] = ()) -> None:
        """Write a line for each change in the status or progress of the run or of a step."""
        # `run.event` is the number of the snapshot's last event. While it is 0, there is no status to report.
        text_by_key = {"": f"{run.status.value}{progress_text(run.progress)}"} if run.event else {}
        for step in running:
            text_by_key[step.key] = f"[{clean(step.name)}]{progress_text(step.progress) or ' running'}"
        for wait in limit_waits(run):
            text_by_key[f"limit {wait.limit}"] = f"waits for {clean(describe_wait(wait))}"
        for key, text in text_by_key.items():
            if self._last_text_by_key.get(key) != text:
                say(f"{run.id} {text}")
        self._last_text_by_key = text_by_key

    def log(self, line: LogLine) -> None:
        """Write the log line."""
        say(log_text(line))


class BarDisplay(Display):
    """Shows a progress bar on standard error, below all other output. The bar disappears at a debugger's prompt.

    Rich only renders the bar to a string. `StatusLine` draws that string, and keeps it out of the way of the program's
    own output.
    """

    def __init__(self) -> None:
        self._progress = _new_progress()
        # A task is Rich's name for one bar. `total` is None while it is unknown, and ``count`` is our own column.
        self._task = self._progress.add_task("", total=None, count="")
        self._status_line = StatusLine()
        self._lock = threading.Lock()
        """Guards `_is_shown` and drawing, which the event loop and the animation thread share."""
        self._is_shown = False
        self._was_hidden = False
        """Whether `hide` has ever been called, which tells a reappearance of the bar from its first appearance."""
        self._shown_tracebacks: set[tuple[str | None, tuple[str, ...]]] = set()
        """The (step name, frames) of each traceback that has been printed."""

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Animate the bar during the block. A thread does that, so it continues while a step blocks the loop."""
        closed = threading.Event()
        thread = threading.Thread(target=self._animate, args=(closed,), name="osprotocol-bar", daemon=True)
        # The thread must keep running when a debugger stops the others, so that it can erase the bar.
        debugger.keep_running(thread)
        thread.start()
        with self._status_line.opened():
            try:
                yield
            finally:
                closed.set()
                self.hide()

    def _animate(self, closed: threading.Event) -> None:
        while not closed.wait(_REDRAW_INTERVAL_S):
            with self._lock:
                if self._is_shown:
                    self._draw()

    def _draw(self) -> None:
        """Draw the bar, or erase it while a debugger is stopped. The caller holds the lock."""
        if debugger.is_stopped():
            self._status_line.set("")
            return
        console = self._progress.console
        with console.capture() as captured:
            # A character in the last column would make some terminals begin another line.
            console.print(self._progress.get_renderable(), width=max(1, console.width - 1))
        self._status_line.set(captured.get().partition("\n")[0])

    def show(self, run: RunSnapshot, running: Sequence[StepRecord] = ()) -> None:
        """Update the bar, unless the run has ended."""
        if run.status.is_final:
            return
        total = run.progress.total or None
        self._progress.update(
            self._task,
            description=bar_text(run) + running_text(running) + limits_text(run),
            total=total,
            completed=min(run.progress.current, total) if total else 0,
            count=count_text(run.progress),
        )
        with self._lock:
            is_reappearing = not self._is_shown
            self._is_shown = True
            # `reclaim` lets the line be drawn again after workflow code has used the terminal, as `input` does. If the
            # bar was hidden for one of our own prompts, the user's Enter has ended the prompt's line.
            self._status_line.reclaim(is_line_ended=is_reappearing and self._was_hidden)
            if is_reappearing:
                self._draw()

    def log(self, line: LogLine) -> None:
        """Print a log line above the bar. Of many failures at the same place, only the first has its traceback."""
        if isinstance(traceback := line.fields.get("traceback"), str):
            failure_site = line.step, tuple(_FRAME.findall(traceback))
            if failure_site in self._shown_tracebacks:
                fields = {name: value for name, value in line.fields.items() if name != "traceback"}
                line = line.model_copy(update={"fields": fields})
            self._shown_tracebacks.add(failure_site)
        say(log_text(line))

    def hide(self) -> None:
        """Remove the bar."""
        with self._lock:
            self._is_shown = False
            self._was_hidden = True
            self._status_line.set("")


def can_show_bar() -> bool:
    """Return whether standard error is a terminal that can redraw a line."""
    if not is_terminal(sys.stderr):
        return False
    console = Console(stderr=True)
    return console.is_terminal and not console.is_dumb_terminal and not console.legacy_windows


def _new_progress() -> Progress:
    return Progress(
        SpinnerColumn(),
        TextColumn("{task.description}", markup=False),
        BarColumn(bar_width=30),
        TextColumn("{task.fields[count]}", markup=False),
        TimeElapsedColumn(),
        console=Console(stderr=True),
        auto_refresh=False,
    )


def bar_text(run: RunSnapshot) -> str:
    """Return the description in front of the bar."""
    message = for_terminal(clean(run.progress.message or ""))[:_MAX_MESSAGE_CHARACTERS]
    return f"{run.workflow} {state_text(run)}{f': {message}' if message else ''}"


def running_text(running: Sequence[StepRecord]) -> str:
    """Return the bar's text about the running steps, with their progress and elapsed time."""
    text = ""
    for step in running[:_MAX_STEPS_SHOWN]:
        if step.started_at is not None:
            progress = progress_text(step.progress)[:_MAX_STEP_PROGRESS_CHARACTERS]
            text += f" · {clean(step.name)}{progress} {duration(so_far(step.started_at))}"
    if len(running) > _MAX_STEPS_SHOWN:
        text += f" · {len(running) - _MAX_STEPS_SHOWN} more"
    return text


def limits_text(run: RunSnapshot) -> str:
    """Return the bar's text about the limits that steps are waiting for."""
    return "".join(f" · waits for {clean(describe_wait(wait))}" for wait in limit_waits(run)[:_MAX_STEPS_SHOWN])


def count_text(progress: ExecutionProgress) -> str:
    """Return ``3/7``, or only the current count if the total is unknown."""
    return f"{progress.current}/{progress.total}" if progress.total else (str(progress.current or ""))


def custom_title(run: RunSnapshot) -> str:
    """Return the run's title; empty if it only repeats the workflow's name."""
    # A run without a title of its own has its workflow's name in words.
    return "" if run.title == in_words(run.workflow) else run.title


def progress_text(progress: ExecutionProgress | None) -> str:
    """Return progress as `` 2/3 writing``, with a leading space; empty if there is none."""
    if progress is None:
        return ""
    parts = [count_text(progress), for_terminal(clean(progress.message or ""))]
    return "".join(f" {part}" for part in parts if part)


def log_text(line: LogLine) -> str:
    """Format a log line. Multi-line fields, such as a traceback, are indented below it."""
    step = f" [{clean(line.step)}]" if line.step else ""
    text = f"{line.at:%H:%M:%S} {clean(line.level)}{step} {clean(line.message)}"
    multiline_fields = ""
    for name, value in line.fields.items():
        if isinstance(value, str) and "\n" in value.rstrip("\n"):
            multiline_fields += f"\n  {clean(name)}:\n" + indent(clean(value.rstrip("\n"), lines=True), "    ")
        else:
            text += f" {clean(name)}={clean(value)}"
    return text + multiline_fields
