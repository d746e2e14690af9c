"""Immediate one-line alerts on the standard logger ``osprotocol``, for people who run workers or await a run."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeAlias

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.invisible import escape_invisible
from osprotocol._foundation.platform import system
from osprotocol._text.excerpts import items_in, with_items
from osprotocol._values.redaction import redact_text
from osprotocol.errors._wording import without_run_suffix

_LOGGED_INDIVIDUALLY = 3
_GRACE_S = 0.1
"""Failure alerts wait this long, so that a caller who awaits the run has received its error by then."""
_PAUSE_S = 2.0
_MAX_PAUSE_S = 60.0
_STACK_EVERY_S = 600.0
_MAX_REMEMBERED = 10_000
_MAX_CHARACTERS = 300
_MAX_ADVICE_CHARACTERS = 4_000
"""Enough for every remedy of an attention request, together with what it skips or repeats."""

_log = logging.getLogger("osprotocol")

_Kind: TypeAlias = tuple[Hashable, ...]
_Line: TypeAlias = tuple[Any, ...]
"""A template and its arguments. Error trackers group records by their templates."""


class Cause(NamedTuple):
    """Why a run failed. Failures that differ in one of the first three fields are logged apart.

    Attributes:
        step: the step that failed, if one did.
        error_type: the class of what that step raised, else of what the workflow raised.
        places: the files and lines at which the exception and its causes were raised.
        error: a redacted copy of the exception.
        items: the texts that name the failed items of a fan-out.
    """

    step: str | None
    error_type: str
    places: tuple[tuple[str, int], ...] = ()
    error: BaseException | None = None
    items: tuple[str, ...] = ()


@dataclass(slots=True)
class _Series:
    """Alerts of one kind about different runs.

    Attributes:
        level: the log level.
        about: the attributes that all its records share.
        summary: the line that reports a count, without that first argument.
        suppressed: how many alerts were not logged since the last line.
        pause_s: the delay before the next summary.
    """

    level: int
    about: dict[str, Any]
    summary: _Line
    written: int = 0
    suppressed: int = 0
    pause_s: float = _PAUSE_S
    timer: asyncio.TimerHandle | None = None


class Alerts:
    """Logs alerts about runs: the first few of each kind individually, then periodic counts of the rest.

    A record has the run's id as its attribute ``run_id``, and is marked with ``is_alert``.

    Attributes:
        command: how to invoke `osp` for these runs.
        is_silent: suppresses all alerts.
        on_pending: called when a caller begins to wait for the end of a run.
        on_wait: for tests: called with each run that is awaited without a timeout, and the future that ends the wait.
    """

    def __init__(self) -> None:
        self.command = "osp"
        self.is_silent = False
        self.on_pending: Callable[[], None] | None = None
        self.on_wait: Callable[[Any, asyncio.Future[None]], None] | None = None
        self._series: dict[_Kind, _Series] = {}
        self._stack_logged_at: dict[_Kind, float] = {}
        self._logged: dict[str, None] = {}
        self._awaited: dict[str, None] = {}
        self._failures: list[tuple[str, str, str, str, Cause]] = []

    def await_result(self, run_id: str) -> None:
        """Record that a caller in this process awaits a run's result, and so will see its failure."""
        self._awaited[run_id] = None
        _evict_oldest(self._awaited)

    def give_up_result(self, run_id: str) -> None:
        """Record that the run's result is no longer awaited."""
        self._awaited.pop(run_id, None)

    def failed(self, run_id: str, workflow: str, error_type: str, message: str, cause: Cause) -> None:
        """Log that a run ended `failed`: at INFO if this process awaits its result, otherwise at ERROR."""
        if not self._failures:
            asyncio.get_running_loop().call_later(_GRACE_S, self._log_failures)
        self._failures.append((run_id, workflow, error_type, message, cause))

    def _log_failures(self) -> None:
        failures, self._failures = self._failures, []
        for failure in failures:
            self._log_failure(*failure)

    def _log_failure(self, run_id: str, workflow: str, error_type: str, message: str, cause: Cause) -> None:
        level = logging.INFO if run_id in self._awaited else logging.ERROR
        why = with_items(_one_line(without_run_suffix(f"{error_type}: {message}", run_id)), cause.items)
        kind = (level, workflow, error_type, cause.step, cause.error_type, cause.places)
        is_new = kind not in self._stack_logged_at or monotonic_s() - self._stack_logged_at[kind] > _STACK_EVERY_S
        if is_new:
            self._stack_logged_at[kind] = monotonic_s()
            _evict_oldest(self._stack_logged_at)
        what = cause.error_type if cause.step is None else f"{cause.error_type} in step {cause.step!r}"
        self._log_or_count(
            kind,
            level,
            {"run_id": run_id, "workflow": workflow, "step": cause.step, "error_type": cause.error_type}
            | ({} if is_new else {"repeats": 1}),
            ("run %s of workflow %r failed: %s; see: %s logs %s", run_id, workflow, why, self.command, run_id),
            (
                "%s more runs of workflow %r failed with %s; see: %s list --status failed --workflow %s",
                *(workflow, what, self.command, system.quote(workflow)),
            ),
            cause.error if is_new else None,
        )

    def unfinished_cleanup(self, run_id: str, workflow: str, problem: str) -> None:
        """Log that a run ended `cancelled` without all of its cleanup."""
        why = _one_line(without_run_suffix(problem, run_id))
        self._log_or_count(
            ("cleanup", workflow),
            logging.ERROR,
            {"run_id": run_id, "workflow": workflow},
            (
                "run %s of workflow %r was cancelled, but %s; see: %s logs %s",
                run_id,
                workflow,
                why,
                self.command,
                run_id,
            ),
            (
                "%s more cleanups of workflow %r did not finish; see: %s list --status cancelled --workflow %s",
                *(workflow, self.command, system.quote(workflow)),
            ),
        )

    def failed_try(
        self, run_id: str, workflow: str, step: str | None, number: int, error: dict[str, Any], next_at: str
    ) -> None:
        """Log each failure of a step or an attempt that will be retried; at INFO if the code asked for that."""
        if not self.is_silent:
            what = f"attempt {number}" if step is None else f"try {number} of step {step!r}"
            why = _one_line(without_run_suffix(f"{error['type']}: {error['message']}", run_id))
            why = with_items(why, items_in(error.get("details")))
            _alert(
                logging.INFO if error["type"] == "RetryLater" else logging.WARNING,
                {"run_id": run_id, "workflow": workflow, "step": step, "error_type": error["type"]},
                ("run %s of workflow %r: %s failed: %s; next try at %s", run_id, workflow, what, why, next_at),
            )

    def needs_attention(self, run_id: str, request_id: str, prompt: str, workflow: str | None = None) -> None:
        """Log, once per request, that a run has stopped until a person decides how it continues."""
        if request_id in self._logged:
            return
        self._logged[request_id] = None
        _evict_oldest(self._logged)
        self._log_or_count(
            ("attention",),
            logging.WARNING,
            {"run_id": run_id, "workflow": workflow},
            (
                "run %s awaits attention: %s See: %s show %s; answer with: %s respond %s ANSWER",
                *(
                    run_id,
                    _one_line(prompt, _MAX_ADVICE_CHARACTERS),
                    self.command,
                    request_id,
                    self.command,
                    request_id,
                ),
            ),
            ("%s more runs await attention; see: %s inbox", self.command),
        )

    def weak_request(self, run_id: str, request_id: str, workflow: str, kind: str, problem: str) -> None:
        """Log, once per workflow and kind, that a request has an ineffective safeguard or too few approvers."""
        if self.is_silent or f"{workflow} {kind}" in self._logged:
            return
        self._logged[f"{workflow} {kind}"] = None
        _evict_oldest(self._logged)
        _alert(
            logging.WARNING,
            {"run_id": run_id, "workflow": workflow},
            (
                "request %s of workflow %r: %s; for all such requests, see: %s doctor",
                *(request_id, workflow, escape_invisible(problem), self.command),
            ),
        )

    def near_limit(self, run_id: str, workflow: str, events: int, limit: int) -> None:
        """Log that a run is close to its limit of events."""
        self._log_or_count(
            ("near limit", workflow),
            logging.WARNING,
            {"run_id": run_id, "workflow": workflow},
            (
                "run %s of workflow %r has %s events and stops at %s; "
                "move part of its work to child runs, or call ctx.continue_with(...)",
                *(run_id, workflow, f"{events:,}", f"{limit:,}"),
            ),
            ("%s more runs of workflow %r are near the limit of %s events", workflow, f"{limit:,}"),
        )

    def unknown_workflow(self, workflow: str, count: int, oldest: str, queue: str | None = None) -> None:
        """Log that runs are waiting for a workflow that no live worker has, or for its queue."""
        runs = f"run {oldest} is waiting" if count == 1 else f"{count:,} runs are waiting, the oldest is {oldest}"
        if queue is None:
            problem, options = f"has workflow {workflow!r}", ""
        else:
            problem, options = f"serves queue {queue!r} for workflow {workflow!r}", f" --queue {queue}"
        template = "no running worker %s: %s; start one with: %s worker TARGET%s"
        _log.warning(template, problem, runs, self.command, options, extra={"workflow": workflow})

    def _log_or_count(
        self,
        kind: _Kind,
        level: int,
        about: dict[str, Any],
        line: _Line,
        summary: _Line,
        error: BaseException | None = None,
    ) -> None:
        """Log a line, or count it for a summary, whose first argument will be the count."""
        if self.is_silent:
            return
        shared = {name: value for name, value in about.items() if name != "run_id" and value in kind}
        series = self._series.setdefault(kind, _Series(level, shared, summary))
        if series.written < _LOGGED_INDIVIDUALLY or error is not None:
            series.written += 1
            _alert(level, about, line, error)
        else:
            series.suppressed += 1
        if series.timer is None:
            series.timer = asyncio.get_running_loop().call_later(series.pause_s, self._on_timer, kind)

    def _on_timer(self, kind: _Kind) -> None:
        series = self._series[kind]
        series.timer = None
        if not series.suppressed:
            del self._series[kind]
            return
        self._log_summary(series)
        series.pause_s = min(2 * series.pause_s, _MAX_PAUSE_S)
        series.timer = asyncio.get_running_loop().call_later(series.pause_s, self._on_timer, kind)

    def _log_summary(self, series: _Series) -> None:
        template, *args = series.summary
        about = {**series.about, "repeats": series.suppressed}
        _alert(series.level, about, (template, f"{series.suppressed:,}", *args))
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


def _alert(level: int, about: dict[str, Any], line: _Line, error: BaseException | None = None) -> None:
    log_redacted(level, line[0], line[1:], {**about, "is_alert": True}, error)


def log_redacted(
    level: int, template: str, args: tuple[Any, ...], about: dict[str, Any], error: BaseException | None
) -> None:
    """Log a record with an exception that is redacted. Formatting adds lines of source, so those are redacted too."""
    if _log.isEnabledFor(level):
        file, line, function, _ = _log.findCaller()
        exc_info = None if error is None else (type(error), error, error.__traceback__)
        record = _log.makeRecord(_log.name, level, file, line, template, args, exc_info, function)
        vars(record).update(about)  # as `extra` it would clash with the attributes that a record factory has set
        if exc_info is not None:
            record.exc_text = redact_text(logging.Formatter().formatException(exc_info), fully=True)
        _log.handle(record)


def _evict_oldest(known: dict[Any, Any]) -> None:
    """Evict the oldest entry if there are too many."""
    if len(known) > _MAX_REMEMBERED:
        del known[next(iter(known))]


def _one_line(text: str, most: int = _MAX_CHARACTERS) -> str:
    line = escape_invisible(" ".join(redact_text(text, fully=True).split()))
    return line if len(line) <= most else f"{line[: most - 1]}…"
