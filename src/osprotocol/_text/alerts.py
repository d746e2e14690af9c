"""Immediate one-line alerts on the standard logger ``osprotocol``, for people who run workers or await a run."""

from __future__ import annotations

import asyncio
import logging
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from osprotocol._invisible import escape_invisible

_LOGGED_INDIVIDUALLY = 3
_GRACE_S = 0.1
"""Failure alerts wait this long, so that a caller who awaits the run has received its error by then."""
_PAUSE_S = 2.0
_MAX_PAUSE_S = 60.0
_MAX_REMEMBERED = 10_000
_MAX_CHARACTERS = 300

_log = logging.getLogger("osprotocol")


@dataclass(slots=True)
class _Series:
    """Alerts of one kind about different runs.

    Attributes:
        level: the log level.
        suppressed: how many alerts were not logged since the last line.
        summarize: builds the line that reports their count.
        pause_s: the delay before that line.
    """

    level: int
    written: int = 0
    suppressed: int = 0
    summarize: Callable[[int], str] = str
    pause_s: float = _PAUSE_S
    timer: asyncio.TimerHandle | None = None


class Alerts:
    """Logs alerts about runs: the first few of each kind individually, then periodic counts of the rest.

    A record has the run's id as its attribute ``run_id``.

    Attributes:
        command: how to invoke `osp` for these runs.
        is_silent: suppresses all alerts.
        on_wait: for tests: called with each run that is awaited without a timeout, and the future that ends the wait.
    """

    def __init__(self, command: str = "osp") -> None:
        self.command = command
        self.is_silent = False
        self.on_wait: Callable[[Any, asyncio.Future[None]], None] | None = None
        self._series: dict[tuple[str, ...], _Series] = {}
        self._logged: dict[str, None] = {}
        self._awaited: dict[str, None] = {}
        self._failures: list[tuple[str, str, str, str]] = []

    def await_result(self, run_id: str) -> None:
        """Record that a caller in this process awaits a run's result, and so will see its failure."""
        self._awaited[run_id] = None
        _evict_oldest(self._awaited)

    def give_up_result(self, run_id: str) -> None:
        """Record that the run's result is no longer awaited."""
        self._awaited.pop(run_id, None)

    def failed(self, run_id: str, workflow: str, error_type: str, message: str) -> None:
        """Log that a run ended `failed`: at INFO if this process awaits its result, otherwise at ERROR."""
        if not self._failures:
            asyncio.get_running_loop().call_later(_GRACE_S, self._log_failures)
        self._failures.append((run_id, workflow, error_type, message))

    def _log_failures(self) -> None:
        failures, self._failures = self._failures, []
        for failure in failures:
            self._log_failure(*failure)

    def _log_failure(self, run_id: str, workflow: str, error_type: str, message: str) -> None:
        level = logging.INFO if run_id in self._awaited else logging.ERROR
        why = _one_line(f"{error_type}: {message}".replace(f" (run {run_id})", ""))
        line = f"run {run_id} of workflow {workflow!r} failed: {why}; see: {self.command} logs {run_id}"
        listing = f"{self.command} list --status failed --workflow {shlex.quote(workflow)}"
        self._log_or_count(
            (logging.getLevelName(level), workflow, error_type),
            level,
            run_id,
            line,
            lambda more: f"{more:,} more runs of workflow {workflow!r} failed with {error_type}; see: {listing}",
        )

    def needs_attention(self, run_id: str, request_id: str, prompt: str) -> None:
        """Log, once per request, that a run has stopped until a person decides how it continues."""
        if request_id in self._logged:
            return
        self._logged[request_id] = None
        _evict_oldest(self._logged)
        self._log_or_count(
            ("attention",),
            logging.WARNING,
            run_id,
            f"run {run_id} awaits attention: {_one_line(prompt)} See: {self.command} show {request_id}; "
            f"answer with: {self.command} respond {request_id} ANSWER",
            lambda more: f"{more:,} more runs await attention; see: {self.command} inbox",
        )

    def weak_request(self, run_id: str, request_id: str, workflow: str, kind: str, problem: str) -> None:
        """Log, once per workflow and kind, that a request has an ineffective safeguard or too few approvers."""
        if self.is_silent or f"{workflow} {kind}" in self._logged:
            return
        self._logged[f"{workflow} {kind}"] = None
        _evict_oldest(self._logged)
        line = f"request {request_id} of workflow {workflow!r}: {escape_invisible(problem)}"
        _log.warning("%s; for all such requests, see: %s doctor", line, self.command, extra={"run_id": run_id})

    def near_limit(self, run_id: str, workflow: str, events: int, limit: int) -> None:
        """Log that a run is close to its limit of events."""
        self._log_or_count(
            ("near limit", workflow),
            logging.WARNING,
            run_id,
            f"run {run_id} of workflow {workflow!r} has {events:,} events and stops at {limit:,}; "
            f"move part of its work to child runs, or call ctx.continue_with(...)",
            lambda more: f"{more:,} more runs of workflow {workflow!r} are near the limit of {limit:,} events",
        )

    def unknown_workflow(self, workflow: str, count: int, oldest: str, queue: str | None = None) -> None:
        """Log that runs are waiting for a workflow that no live worker has, or for its queue."""
        runs = f"run {oldest} is waiting" if count == 1 else f"{count:,} runs are waiting, the oldest is {oldest}"
        if queue is None:
            problem, options = f"has workflow {workflow!r}", ""
        else:
            problem, options = f"serves queue {queue!r} for workflow {workflow!r}", f" --queue {queue}"
        _log.warning(
            "no running worker %s: %s; start one with: %s worker TARGET%s", problem, runs, self.command, options
        )

    def _log_or_count(
        self, kind: tuple[str, ...], level: int, run_id: str, line: str, summarize: Callable[[int], str]
    ) -> None:
        if self.is_silent:
            return
        series = self._series.setdefault(kind, _Series(level))
        if series.written < _LOGGED_INDIVIDUALLY:
            series.written += 1
            _log.log(level, "%s", line, extra={"run_id": run_id})
        else:
            series.suppressed, series.summarize = series.suppressed + 1, summarize
        if series.timer is None:
            series.timer = asyncio.get_running_loop().call_later(series.pause_s, self._on_timer, kind)

    def _on_timer(self, kind: tuple[str, ...]) -> None:
        series = self._series[kind]
        series.timer = None
        if not series.suppressed:
            del self._series[kind]
            return
        self._log_summary(series)
        series.pause_s = min(2 * series.pause_s, _MAX_PAUSE_S)
        series.timer = asyncio.get_running_loop().call_later(series.pause_s, self._on_timer, kind)

    def _log_summary(self, series: _Series) -> None:
        _log.log(series.level, "%s", series.summarize(series.suppressed))
        series.suppressed = 0

    def close(self) -> None:
        """Log all pending alerts and counts."""
        self._log_failures()
        for series in self._series.values():
            if series.timer is not None:
                series.timer.cancel()
            if series.suppressed:
                self._log_summary(series)
        self._series.clear()


def _evict_oldest(known: dict[str, None]) -> None:
    """Evict the oldest entry if there are too many."""
    if len(known) > _MAX_REMEMBERED:
        del known[next(iter(known))]


def _one_line(text: str) -> str:
    line = escape_invisible(" ".join(text.split()))
    return line if len(line) <= _MAX_CHARACTERS else f"{line[: _MAX_CHARACTERS - 1]}…"
