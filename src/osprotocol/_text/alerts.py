"""What whoever runs workers or awaits a run is told at once: one line each on the standard logger ``osprotocol``."""

from __future__ import annotations

import asyncio
import logging
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from osprotocol._invisible import escape_invisible

_FIRST = 3
_GRACE_S = 0.1
"""Whoever awaits a run that fails has learned of it by then, from the error."""
_PAUSE_S = 2.0
_LONGEST_PAUSE_S = 60.0
_REMEMBERED = 10_000
_CHARACTERS = 300

_log = logging.getLogger("osprotocol")


@dataclass(slots=True)
class _Series:
    """Notices that say the same of different runs.

    Attributes:
        level: of its lines.
        more: how many were not written since the last line.
        sum_up: the line that counts them.
        pause_s: until then.
    """

    level: int
    written: int = 0
    more: int = 0
    sum_up: Callable[[int], str] = str
    pause_s: float = _PAUSE_S
    timer: asyncio.TimerHandle | None = None


class Notices:
    """Writes notices about runs: the first ones of a kind as they come, then how many more there were.

    A record has the run's id as its attribute ``run_id``.

    Attributes:
        command: how `osp` is called for these runs.
        is_silent: nothing is written.
        on_wait: for tests: gets each run that is awaited without a timeout, and the future that ends the wait.
    """

    def __init__(self, command: str = "osp") -> None:
        self.command = command
        self.is_silent = False
        self.on_wait: Callable[[Any, asyncio.Future[None]], None] | None = None
        self._series: dict[tuple[str, ...], _Series] = {}
        self._told: dict[str, None] = {}
        self._awaited: dict[str, None] = {}
        self._failures: list[tuple[str, str, str, str]] = []

    def await_result(self, run_id: str) -> None:
        """Somebody in this process awaits the result of a run, and so hears of its failure anyway."""
        self._awaited[run_id] = None
        _bound(self._awaited)

    def give_up_result(self, run_id: str) -> None:
        """Nobody does any more."""
        self._awaited.pop(run_id, None)

    def failed(self, run_id: str, workflow: str, error_type: str, message: str) -> None:
        """A run ended `failed`. Told on the level INFO if somebody here awaits its result, else ERROR."""
        if not self._failures:
            asyncio.get_running_loop().call_later(_GRACE_S, self._tell_failures)
        self._failures.append((run_id, workflow, error_type, message))

    def _tell_failures(self) -> None:
        failures, self._failures = self._failures, []
        for failure in failures:
            self._tell_failure(*failure)

    def _tell_failure(self, run_id: str, workflow: str, error_type: str, message: str) -> None:
        level = logging.INFO if run_id in self._awaited else logging.ERROR
        why = _short(f"{error_type}: {message}".replace(f" (run {run_id})", ""))
        line = f"run {run_id} of workflow {workflow!r} failed: {why}; see: {self.command} logs {run_id}"
        listing = f"{self.command} list --status failed --workflow {shlex.quote(workflow)}"
        self._tell(
            (logging.getLevelName(level), workflow, error_type),
            level,
            run_id,
            line,
            lambda more: f"{more:,} more runs of workflow {workflow!r} failed with {error_type}; see: {listing}",
        )

    def needs_attention(self, run_id: str, request_id: str, prompt: str) -> None:
        """A run stopped, and only a person can tell how it goes on. Told once."""
        if request_id in self._told:
            return
        self._told[request_id] = None
        _bound(self._told)
        self._tell(
            ("attention",),
            logging.WARNING,
            run_id,
            f"run {run_id} awaits attention: {_short(prompt)} See: {self.command} show {request_id}; "
            f"answer with: {self.command} respond {request_id} ANSWER",
            lambda more: f"{more:,} more runs await attention; see: {self.command} inbox",
        )

    def cannot_hold(self, run_id: str, request_id: str, workflow: str, kind: str, problem: str) -> None:
        """A request has a guard without effect, or too few people. Told once for each workflow and kind."""
        if self.is_silent or f"{workflow} {kind}" in self._told:
            return
        self._told[f"{workflow} {kind}"] = None
        _bound(self._told)
        line = f"request {request_id} of workflow {workflow!r}: {escape_invisible(problem)}"
        _log.warning("%s; for all such requests, see: %s doctor", line, self.command, extra={"run_id": run_id})

    def near_limit(self, run_id: str, workflow: str, events: int, limit: int) -> None:
        """A run has nearly as many events as it may have."""
        self._tell(
            ("near limit", workflow),
            logging.WARNING,
            run_id,
            f"run {run_id} of workflow {workflow!r} has {events:,} events and stops at {limit:,}; "
            f"move part of its work to child runs, or call ctx.continue_with(...)",
            lambda more: f"{more:,} more runs of workflow {workflow!r} are near the limit of {limit:,} events",
        )

    def unknown(self, workflow: str, count: int, oldest: str) -> None:
        """Runs wait, and no living worker knows their workflow."""
        runs = f"run {oldest} is waiting" if count == 1 else f"{count:,} runs are waiting, the oldest is {oldest}"
        _log.warning(
            "no running worker has workflow %r: %s; start one with: %s worker TARGET", workflow, runs, self.command
        )

    def _tell(self, kind: tuple[str, ...], level: int, run_id: str, line: str, sum_up: Callable[[int], str]) -> None:
        if self.is_silent:
            return
        series = self._series.setdefault(kind, _Series(level))
        if series.written < _FIRST:
            series.written += 1
            _log.log(level, "%s", line, extra={"run_id": run_id})
        else:
            series.more, series.sum_up = series.more + 1, sum_up
        if series.timer is None:
            series.timer = asyncio.get_running_loop().call_later(series.pause_s, self._pause_over, kind)

    def _pause_over(self, kind: tuple[str, ...]) -> None:
        series = self._series[kind]
        series.timer = None
        if not series.more:
            del self._series[kind]
            return
        self._sum_up(series)
        series.pause_s = min(2 * series.pause_s, _LONGEST_PAUSE_S)
        series.timer = asyncio.get_running_loop().call_later(series.pause_s, self._pause_over, kind)

    def _sum_up(self, series: _Series) -> None:
        _log.log(series.level, "%s", series.sum_up(series.more))
        series.more = 0

    def close(self) -> None:
        """Say what was not said so far."""
        self._tell_failures()
        for series in self._series.values():
            if series.timer is not None:
                series.timer.cancel()
            if series.more:
                self._sum_up(series)
        self._series.clear()


def _bound(known: dict[str, None]) -> None:
    """Forget the oldest beyond a number."""
    if len(known) > _REMEMBERED:
        del known[next(iter(known))]


def _short(text: str) -> str:
    line = escape_invisible(" ".join(text.split()))
    return line if len(line) <= _CHARACTERS else f"{line[: _CHARACTERS - 1]}…"
