"""The progress display of `osp run` and of scripts: a live bar in a terminal, lines, or nothing."""

from __future__ import annotations

import re
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from textwrap import indent
from typing import TYPE_CHECKING

from osprotocol._foundation import debugger
from osprotocol._terminal.status_line import StatusLine
from osprotocol._terminal.text import clean, duration, for_terminal, is_terminal, say, so_far
from osprotocol._text.status import awaited, limit_waits, state_text
from osprotocol.protocol.events import LogLine, StepRecord
from osprotocol.protocol.snapshot import ExecutionProgress, RunSnapshot, in_words

if TYPE_CHECKING:
    from rich.progress import Progress

_STEPS_SHOWN = 2
_REDRAW_S = 0.1
_FRAME = re.compile(r'File ".*", line \d+')


class Display:
    """Shows nothing."""

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Share the terminal with the workflow's code. Enter it before any of that executes."""
        yield

    def show(self, run: RunSnapshot, running: Sequence[StepRecord] = ()) -> None:
        """Show the run's state and its long-running steps."""

    def log(self, line: LogLine) -> None:
        """Show a line of the run's log."""

    def hide(self) -> None:
        """Clear the display for other output, until the next `show`."""


class Lines(Display):
    """Shows changes of status and progress as lines on standard error."""

    def __init__(self) -> None:
        self._last_text_by_key: dict[str, str] = {}

    def show(self, run: RunSnapshot, running: Sequence[StepRecord] = ()) -> None:
        """Write a line for each change in the status or progress of the run or of a step."""
        text_by_key = {"": f"{run.status.value}{progress_text(run.progress)}"} if run.event else {}
        for step in running:
            text_by_key[step.key] = f"[{clean(step.name)}]{progress_text(step.progress) or ' running'}"
        for wait in limit_waits(run):
            text_by_key[f"limit {wait.limit}"] = f"waits for {clean(awaited(wait))}"
        for key, text in text_by_key.items():
            if self._last_text_by_key.get(key) != text:
                say(f"{run.id} {text}")
        self._last_text_by_key = text_by_key

    def log(self, line: LogLine) -> None:
        """Write the log line."""
        say(log_text(line))


class Bar(Display):
    """Shows a progress bar below all other output, on standard error, except at a debugger's prompt."""

    def __init__(self) -> None:
        self._progress = _new_progress()
        self._task = self._progress.add_task("", total=None, count="")
        self._line = StatusLine()
        self._lock = threading.Lock()
        self._is_shown = False
        self._was_hidden = False
        self._shown_tracebacks: set[tuple[str | None, tuple[str, ...]]] = set()

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Animate the bar, also while a step blocks the event loop."""
        closed = threading.Event()
        thread = threading.Thread(target=self._animate, args=(closed,), name="osprotocol-bar", daemon=True)
        debugger.keep_running(thread)
        thread.start()
        with self._line.opened():
            try:
                yield
            finally:
                closed.set()
                self.hide()

    def _animate(self, closed: threading.Event) -> None:
        while not closed.wait(_REDRAW_S):
            with self._lock:
                if self._is_shown:
                    self._draw()

    def _draw(self) -> None:
        if debugger.is_stopped():
            self._line.set("")
            return
        console = self._progress.console
        with console.capture() as captured:
            # A character in the last column would make some terminals begin another line.
            console.print(self._progress.get_renderable(), width=max(1, console.width - 1))
        self._line.set(captured.get().partition("\n")[0])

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
            is_returning, self._is_shown = not self._is_shown, True
            self._line.reclaim(is_line_ended=is_returning and self._was_hidden)  # it is hidden for our own prompts
            if is_returning:
                self._draw()

    def log(self, line: LogLine) -> None:
        """Write the log line above the bar. If many items fail in the same place, only the first has its traceback."""
        if isinstance(traceback := line.fields.get("traceback"), str):
            place = line.step, tuple(_FRAME.findall(traceback))
            if place in self._shown_tracebacks:
                fields = {name: value for name, value in line.fields.items() if name != "traceback"}
                line = line.model_copy(update={"fields": fields})
            self._shown_tracebacks.add(place)
        say(log_text(line))

    def hide(self) -> None:
        """Remove the bar."""
        with self._lock:
            self._is_shown = False
            self._was_hidden = True
            self._line.set("")


def can_show_bar() -> bool:
    """Return whether standard error is a terminal that can redraw a line."""
    if not is_terminal(sys.stderr):
        return False
    from rich.console import Console

    console = Console(stderr=True)
    return console.is_terminal and not console.is_dumb_terminal and not console.legacy_windows


def _new_progress() -> Progress:
    from rich.console import Console
    from rich.progress import BarColumn, Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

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
    message = for_terminal(clean(run.progress.message or ""))[:60]
    return f"{run.workflow} {state_text(run)}{f': {message}' if message else ''}"


def running_text(running: Sequence[StepRecord]) -> str:
    """Return the running steps, with their progress and elapsed time."""
    texts = [
        f" · {clean(step.name)}{progress_text(step.progress)[:40]} {duration(so_far(step.started_at))}"
        for step in running[:_STEPS_SHOWN]
        if step.started_at is not None
    ]
    return "".join(texts) + (f" · {len(running) - _STEPS_SHOWN} more" if len(running) > _STEPS_SHOWN else "")


def limits_text(run: RunSnapshot) -> str:
    """Return the limits that steps wait for, and why."""
    return "".join(f" · waits for {clean(awaited(wait))}" for wait in limit_waits(run)[:_STEPS_SHOWN])


def count_text(progress: ExecutionProgress) -> str:
    """Return ``3/7``, or only the current count if the total is unknown."""
    return f"{progress.current}/{progress.total}" if progress.total else (str(progress.current or ""))


def own_title(run: RunSnapshot) -> str:
    """Return the run's title; empty if it only repeats the workflow's name."""
    return "" if run.title == in_words(run.workflow) else run.title


def progress_text(progress: ExecutionProgress | None) -> str:
    """Return progress as `` 2/3 writing``; empty if there is none."""
    if progress is None:
        return ""
    parts = [count_text(progress), for_terminal(clean(progress.message or ""))]
    return "".join(f" {part}" for part in parts if part)


def log_text(line: LogLine) -> str:
    """Format a log line. Multi-line fields, such as a traceback, are indented below it."""
    step = f" [{clean(line.step)}]" if line.step else ""
    text, below = f"{line.at:%H:%M:%S} {clean(line.level)}{step} {clean(line.message)}", ""
    for name, value in line.fields.items():
        if isinstance(value, str) and "\n" in value.rstrip("\n"):
            below += f"\n  {clean(name)}:\n" + indent(clean(value.rstrip("\n"), lines=True), "    ")
        else:
            text += f" {clean(name)}={clean(value)}"
    return text + below
