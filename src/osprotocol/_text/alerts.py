"""Logs one-line alerts on the standard logger ``osprotocol``, for people who run workers or await a run.

Each engine has one `Alerts`, as `Engine.notices`; `_engine/worker/alerts.py` decides when most alerts are due. One bug
can fail thousands of runs, so alerts with the same *group key* form a *series*. The first few of a series are logged
individually, and the rest are counted and summarized at growing intervals. The series ends after an interval in which
nothing was counted.

For example, 500 runs fail alike within a second. Three get a line each, the first with its traceback, and two seconds
later one line says "497 more runs of workflow ... failed". These alerts are unrelated to those of a server's incidents.
"""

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
_FIRST_INTERVAL_S = 2.0
"""The first interval between the summaries of a series. It doubles up to `_MAX_INTERVAL_S`."""
_MAX_INTERVAL_S = 60.0
_TRACEBACK_INTERVAL_S = 600.0
"""How often, at most, the traceback of the same failure is logged."""
_MAX_REMEMBERED = 10_000
_MAX_CHARACTERS = 300
_MAX_ADVICE_CHARACTERS = 4_000
"""Enough for every remedy of an attention request, together with what it skips or repeats."""

_log = logging.getLogger("osprotocol")

_GroupKey: TypeAlias = tuple[Hashable, ...]
"""A group key: the values that all alerts of a series have in common."""


class _LogMessage(NamedTuple):
    """A ``%s`` template and its arguments. They stay apart, because error trackers group records by their templates."""

    template: str
    args: tuple[Any, ...]


class FailureCause(NamedTuple):
    """Why a run failed. Failures that differ in one of the first three fields belong to different series.

    Attributes:
        step: the step that failed, if one did.
        error_type: the class name of what that step raised, otherwise of what the workflow raised.
        places: the files and lines at which the exception and its causes were raised.
        error: a redacted copy of the exception.
        items: the texts that name the failed items of a fan-out.
    """

    step: str | None
    error_type: str
    places: tuple[tuple[str, int], ...] = ()
    error: BaseException | None = None
    items: tuple[str, ...] = ()


class _FailedRun(NamedTuple):
    """The arguments of a call of `Alerts.failed`."""

    run_id: str
    workflow: str
    error_type: str
    message: str
    cause: FailureCause


@dataclass(slots=True)
class _Series:
    """The alerts with one group key, about different runs.

    Attributes:
        level: the log level.
        attributes: the log record attributes that all these alerts share.
        summary: the template and arguments of the summary, without its first argument, the count.
        logged: how many alerts were logged individually.
        suppressed: how many alerts were only counted since the last summary.
        interval_s: the delay before the next summary.
        timer: logs the next summary, or ends the series.
    """

    level: int
    attributes: dict[str, Any]
    summary: _LogMessage
    logged: int = 0
    suppressed: int = 0
    interval_s: float = _FIRST_INTERVAL_S
    timer: asyncio.TimerHandle | None = None


class Alerts:
    """Logs alerts about runs: the first few of each series individually, then periodic counts of the rest.

    The log records have the attribute ``is_alert``, and ``run_id`` if they are about one run. That of
    `unknown_workflow` has neither.

    Attributes:
        command: how to invoke `osp` for these runs. Alerts quote it in their advice.
        is_silent: suppresses the alerts, except that of `unknown_workflow`.
        on_pending: `Execution` calls this when a caller begins to wait for the end of a run.
        on_wait: for tests: called with each run that is awaited without a timeout, and the future that ends the wait.
    """

    def __init__(self) -> None:
        self.command = "osp"
        self.is_silent = False
        self.on_pending: Callable[[], None] | None = None
        self.on_wait: Callable[[Any, asyncio.Future[None]], None] | None = None
        self._series_by_key: dict[_GroupKey, _Series] = {}
        self._stack_logged_at: dict[_GroupKey, float] = {}
        """When a traceback was last logged for each group key, in monotonic seconds."""
        self._logged_once: dict[str, None] = {}
        """The keys of the alerts that are logged only once. Like `_awaited`, it is a dict used as an ordered set."""
        self._awaited: dict[str, None] = {}
        """The ids of the runs whose result a caller in this process awaits."""
        self._failures: list[_FailedRun] = []
        """The failures whose alerts are waiting for `_GRACE_S` to pass."""

    def await_result(self, run_id: str) -> None:
        """Record that a caller in this process awaits a run's result, and so will see its failure.

        This does not wait. It only lowers the level of the failure's alert to INFO.
        """
        self._awaited[run_id] = None
        _evict_oldest(self._awaited)

    def give_up_result(self, run_id: str) -> None:
        """Record that the run's result is no longer awaited."""
        self._awaited.pop(run_id, None)

    def failed(self, run_id: str, workflow: str, error_type: str, message: str, cause: FailureCause) -> None:
        """Log that a run ended `failed`: at INFO if this process awaits its result, otherwise at ERROR."""
        # One timer logs all the failures that arrive until it fires.
        if not self._failures:
            asyncio.get_running_loop().call_later(_GRACE_S, self._log_failures)
        self._failures.append(_FailedRun(run_id, workflow, error_type, message, cause))

    def _log_failures(self) -> None:
        failures, self._failures = self._failures, []
        for failure in failures:
            self._log_failure(failure)

    def _log_failure(self, failure: _FailedRun) -> None:
        run_id, workflow, error_type, message, cause = failure
        level = logging.INFO if run_id in self._awaited else logging.ERROR
        # The line names the run itself, so drop the run's id from the message. Append the failed item of a fan-out, if
        # any.
        reason = with_items(_one_line(without_run_suffix(f"{error_type}: {message}", run_id)), cause.items)
        group_key = (level, workflow, error_type, cause.step, cause.error_type, cause.places)
        needs_traceback = (
            group_key not in self._stack_logged_at
            or monotonic_s() - self._stack_logged_at[group_key] > _TRACEBACK_INTERVAL_S
        )
        if needs_traceback:
            self._stack_logged_at[group_key] = monotonic_s()
            _evict_oldest(self._stack_logged_at)
        error_description = cause.error_type if cause.step is None else f"{cause.error_type} in step {cause.step!r}"
        attributes: dict[str, Any] = {
            "run_id": run_id,
            "workflow": workflow,
            "step": cause.step,
            "error_type": cause.error_type,
        }
        if not needs_traceback:
            attributes["repeats"] = (
                1  # as in a summary: how many repetitions of a logged failure this record stands for
            )
        self._log_or_count(
            group_key=group_key,
            level=level,
            attributes=attributes,
            line=_LogMessage(
                "run %s of workflow %r failed: %s; see: %s logs %s", (run_id, workflow, reason, self.command, run_id)
            ),
            summary=_LogMessage(
                "%s more runs of workflow %r failed with %s; see: %s list --status failed --workflow %s",
                (workflow, error_description, self.command, system.quote(workflow)),
            ),
            error=cause.error if needs_traceback else None,
        )

    def unfinished_cleanup(self, run_id: str, workflow: str, problem: str) -> None:
        """Log that a run ended `cancelled` without all of its cleanup."""
        reason = _one_line(without_run_suffix(problem, run_id))
        self._log_or_count(
            group_key=("cleanup", workflow),
            level=logging.ERROR,
            attributes={"run_id": run_id, "workflow": workflow},
            line=_LogMessage(
                "run %s of workflow %r was cancelled, but %s; see: %s logs %s",
                (run_id, workflow, reason, self.command, run_id),
            ),
            summary=_LogMessage(
                "%s more cleanups of workflow %r did not finish; see: %s list --status cancelled --workflow %s",
                (workflow, self.command, system.quote(workflow)),
            ),
        )

    def failed_try(
        self, run_id: str, workflow: str, step: str | None, number: int, error: dict[str, Any], next_at: str
    ) -> None:
        """Log a failure that will be retried: of a step, or of a whole attempt if `step` is None.

        The level is INFO if the code has asked for the retry by raising `RetryLater`. These alerts are never
        summarized. `number` counts the try or attempt, `error` is the stored form of the exception, and `next_at` is
        the time of the next try, already formatted.
        """
        if not self.is_silent:
            subject = f"attempt {number}" if step is None else f"try {number} of step {step!r}"
            reason = _one_line(without_run_suffix(f"{error['type']}: {error['message']}", run_id))
            reason = with_items(reason, items_in(error.get("details")))
            _alert(
                logging.INFO if error["type"] == "RetryLater" else logging.WARNING,
                {"run_id": run_id, "workflow": workflow, "step": step, "error_type": error["type"]},
                _LogMessage(
                    "run %s of workflow %r: %s failed: %s; next try at %s", (run_id, workflow, subject, reason, next_at)
                ),
            )

    def needs_attention(self, run_id: str, request_id: str, prompt: str, workflow: str | None = None) -> None:
        """Log, once per request, that a run has stopped until a person decides how it continues."""
        if request_id in self._logged_once:
            return
        self._logged_once[request_id] = None
        _evict_oldest(self._logged_once)
        advice = _one_line(prompt, _MAX_ADVICE_CHARACTERS)
        self._log_or_count(
            group_key=("attention",),
            level=logging.WARNING,
            attributes={"run_id": run_id, "workflow": workflow},
            line=_LogMessage(
                "run %s awaits attention: %s See: %s show %s; answer with: %s respond %s ANSWER",
                (run_id, advice, self.command, request_id, self.command, request_id),
            ),
            summary=_LogMessage("%s more runs await attention; see: %s inbox", (self.command,)),
        )

    def weak_request(self, run_id: str, request_id: str, workflow: str, kind: str, problem: str) -> None:
        """Log that a request has an ineffective safeguard or too few approvers.

        `problem` describes the weakness, and `kind` classifies it. Each kind is logged once per workflow.
        """
        if self.is_silent or f"{workflow} {kind}" in self._logged_once:
            return
        self._logged_once[f"{workflow} {kind}"] = None
        _evict_oldest(self._logged_once)
        _alert(
            logging.WARNING,
            {"run_id": run_id, "workflow": workflow},
            _LogMessage(
                "request %s of workflow %r: %s; for all such requests, see: %s doctor",
                (request_id, workflow, escape_invisible(problem), self.command),
            ),
        )

    def near_limit(self, run_id: str, workflow: str, events: int, limit: int) -> None:
        """Log that a run is close to its limit of events."""
        self._log_or_count(
            group_key=("near limit", workflow),
            level=logging.WARNING,
            attributes={"run_id": run_id, "workflow": workflow},
            line=_LogMessage(
                "run %s of workflow %r has %s events and stops at %s; "
                "move part of its work to child runs, or call ctx.continue_with(...)",
                (run_id, workflow, f"{events:,}", f"{limit:,}"),
            ),
            summary=_LogMessage(
                "%s more runs of workflow %r are near the limit of %s events", (workflow, f"{limit:,}")
            ),
        )

    def unknown_workflow(self, workflow: str, count: int, oldest: str, queue: str | None = None) -> None:
        """Log that runs are waiting for a workflow that no live worker has, or for a queue that none serves.

        `oldest` is the id of the oldest of these runs.
        """
        runs = f"run {oldest} is waiting" if count == 1 else f"{count:,} runs are waiting, the oldest is {oldest}"
        if queue is None:
            problem, options = f"has workflow {workflow!r}", ""
        else:
            problem, options = f"serves queue {queue!r} for workflow {workflow!r}", f" --queue {queue}"
        template = "no running worker %s: %s; start one with: %s worker TARGET%s"
        _log.warning(template, problem, runs, self.command, options, extra={"workflow": workflow})

    def _log_or_count(
        self,
        group_key: _GroupKey,
        level: int,
        attributes: dict[str, Any],
        line: _LogMessage,
        summary: _LogMessage,
        error: BaseException | None = None,
    ) -> None:
        """Log an alert, or only count it if its series has already logged enough.

        Args:
            group_key: identifies the series.
            level: the log level.
            attributes: added to the log record.
            line: the template and arguments of the alert.
            summary: those of the series' summary, without the count that is its first argument.
            error: the exception to attach. An alert that has one is always logged.
        """
        if self.is_silent:
            return
        # A summary stands for many runs, so it keeps only the attributes whose values are part of the group key.
        shared_attributes = {
            name: value for name, value in attributes.items() if name != "run_id" and value in group_key
        }
        series = self._series_by_key.setdefault(group_key, _Series(level, shared_attributes, summary))
        if series.logged < _LOGGED_INDIVIDUALLY or error is not None:
            series.logged += 1
            _alert(level, attributes, line, error)
        else:
            series.suppressed += 1
        if series.timer is None:
            series.timer = asyncio.get_running_loop().call_later(series.interval_s, self._on_timer, group_key)

    def _on_timer(self, group_key: _GroupKey) -> None:
        """Log the summary of a series and double its interval, or end the series if it has counted nothing."""
        series = self._series_by_key[group_key]
        series.timer = None
        if not series.suppressed:
            del self._series_by_key[group_key]
            return
        self._log_summary(series)
        series.interval_s = min(2 * series.interval_s, _MAX_INTERVAL_S)
        series.timer = asyncio.get_running_loop().call_later(series.interval_s, self._on_timer, group_key)

    def _log_summary(self, series: _Series) -> None:
        template, args = series.summary
        attributes = {**series.attributes, "repeats": series.suppressed}
        _alert(series.level, attributes, _LogMessage(template, (f"{series.suppressed:,}", *args)))
        series.suppressed = 0

    def close(self) -> None:
        """Log all pending alerts and counts."""
        self._log_failures()
        for series in self._series_by_key.values():
            if series.timer is not None:
                series.timer.cancel()
            if series.suppressed:
                self._log_summary(series)
        self._series_by_key.clear()


def _alert(level: int, attributes: dict[str, Any], line: _LogMessage, error: BaseException | None = None) -> None:
    log_redacted(level, line.template, line.args, {**attributes, "is_alert": True}, error)


def log_redacted(
    level: int, template: str, args: tuple[Any, ...], attributes: dict[str, Any], error: BaseException | None
) -> None:
    """Log a record with extra attributes, and redact the traceback of `error`.

    The caller has redacted the exception itself. Formatting adds lines of source code, which may have secrets too.
    """
    if _log.isEnabledFor(level):
        file, line, function, _ = _log.findCaller()
        exc_info = None if error is None else (type(error), error, error.__traceback__)
        record = _log.makeRecord(_log.name, level, file, line, template, args, exc_info, function)
        # Passing these as `extra` would raise if a record factory has already set an attribute of the same name.
        vars(record).update(attributes)
        if exc_info is not None:
            record.exc_text = redact_text(logging.Formatter().formatException(exc_info), fully=True)
        _log.handle(record)


def _evict_oldest(entries: dict[Any, Any]) -> None:
    """Evict the oldest entry if there are too many."""
    if len(entries) > _MAX_REMEMBERED:
        del entries[next(iter(entries))]


def _one_line(text: str, max_characters: int = _MAX_CHARACTERS) -> str:
    """Return a text redacted, on one line, with invisible characters escaped, and truncated."""
    line = escape_invisible(" ".join(redact_text(text, fully=True).split()))
    return line if len(line) <= max_characters else f"{line[: max_characters - 1]}…"
