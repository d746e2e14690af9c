"""What a server tells Prometheus."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import accumulate, groupby, product
from typing import get_args

from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, Counter, Histogram, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._engine.views.durations import DURATION_BOUNDS_S, OUTCOMES
from osprotocol._engine.views.statistics import DecisionTimes
from osprotocol._foundation.clock import monotonic_s, to_datetime
from osprotocol._lifecycle.step_limits import Reason
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.incidents.survey import Survey
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol.events import WorkerInfo
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.statistics import Statistics
from osprotocol.server.streaming.hub import Hub

DATABASE_UP = "osp_database_up", "Whether the server reaches its database. At 0, this is the only metric."
CONTENT_TYPE = CONTENT_TYPE_LATEST
_BUCKETS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)


@dataclass
class _Told(Collector):
    found: Iterable[Metric]

    def collect(self) -> Iterable[Metric]:
        return self.found


class Metrics:
    """The numbers of one application, in a registry of their own.

    Args:
        hub: its live streams.
    """

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._registry = CollectorRegistry()
        self._answers = Counter(
            "osp_http_requests", "HTTP requests answered.", ["method", "route", "status"], registry=self._registry
        )
        self._durations = Histogram(
            "osp_http_request_duration_seconds",
            "Time until the response was sent, or until a stream began.",
            ["method", "route"],
            buckets=_BUCKETS_S,
            registry=self._registry,
        )
        self._tries = Counter(
            "osp_webhook_tries", "Messages sent to webhooks.", ["webhook", "outcome"], registry=self._registry
        )
        self._notifications = Counter(
            "osp_notification_tries", "Notifications sent to people.", ["channel", "outcome"], registry=self._registry
        )

    def answered(self, method: str, route: str, status: int, seconds: float) -> None:
        """One HTTP request was answered."""
        self._answers.labels(method, route, str(status)).inc()
        self._durations.labels(method, route).observe(seconds)

    def tried(self, webhook: str, accepted: bool) -> None:
        """A webhook was sent a message."""
        self._tries.labels(webhook, "accepted" if accepted else "failed").inc()

    def notified(self, channel: str, accepted: bool) -> None:
        """A person was sent a notification."""
        self._notifications.labels(channel, "accepted" if accepted else "failed").inc()

    def text(
        self,
        statistics: Statistics,
        problems: int,
        decisions: DecisionTimes,
        survey: Survey,
        skipping_since: Mapping[str, int],
        durations: Mapping[tuple[str, str, int], tuple[int, int]],
    ) -> bytes:
        """Everything in Prometheus's text format."""
        webhooks, schedules, workers, queues = survey.webhooks, survey.schedules, survey.workers or (), survey.queues
        incidents = GaugeMetricFamily(
            "osp_incidents", "What each incident affects, such as its runs.", labels=["kind", "subject", "severity"]
        )
        for one in find_incidents(survey):
            incidents.add_metric([one.kind, one.subject, one.severity], max(1, one.count))
        runs = GaugeMetricFamily("osp_runs", "Runs by status.", labels=["status"])
        for status, count in statistics.runs.items():
            runs.add_metric([status], count)
        ages = GaugeMetricFamily(
            "osp_webhook_oldest_wait_seconds",
            "Age of the oldest event not sent to a webhook.",
            labels=["webhook"],
        )
        for webhook in webhooks:
            ages.add_metric([webhook.name], _age_s(webhook.oldest_at, statistics.at))
        waits = GaugeMetricFamily(
            "osp_decision_wait_seconds",
            "Median time until people decided, for the newest requests.",
            labels=["workflow", "outcome"],
        )
        for names, median_s in decisions.waits_s.items():
            waits.add_metric(names, median_s)
        wait_s = _age_s(statistics.oldest_request_at, statistics.at)
        gauges = (
            (
                "osp_runs_failed_last_day",
                "Failed runs of the last day without a retry.",
                statistics.failed_last_day,
            ),
            ("osp_requests_open", "Open requests.", statistics.open_requests),
            ("osp_requests_oldest_wait_seconds", "Age of the oldest open request.", wait_s),
            ("osp_requests_late", "Open requests past half of the time until they expire.", decisions.late),
            (*DATABASE_UP, 1),
            ("osp_problems", "Problems that make the server unready.", problems),
            ("osp_streams_open", "Open live streams.", self._hub.streams),
        )
        counters = (
            ("osp_stream_events_sent", "Events and log lines queued for live streams.", self._hub.sent),
            ("osp_stream_resets", "Live streams that fell too far behind and were restarted.", self._hub.resets),
        )
        now = [*(GaugeMetricFamily(*one) for one in gauges), *(CounterMetricFamily(*one) for one in counters)]
        now += _schedule_gauges(schedules, skipping_since, statistics.at) + _worker_gauges(workers, statistics.at)
        named = [one for one in queues if one.workflow]
        now += [*_workflow_gauges(named), *_queue_gauges(queues), _duration_histogram(named, durations)]
        now.append(_limited_steps_gauge(queues))
        return generate_latest(_Told([runs, ages, waits, incidents, *now, *self._registry.collect()]))


def _workflow_gauges(queues: Sequence[QueueHealth]) -> Iterable[GaugeMetricFamily]:
    """Yield gauges with a value for every workflow, also 0: an autoscaler takes a missing one for an error."""
    gauges: tuple[tuple[str, str, Callable[[list[QueueHealth]], float]], ...] = (
        ("osp_runs_ready", "Runs that wait only for a worker, including due timers and schedules.",
         lambda own: sum(one.ready for one in own)),
        ("osp_runs_executing", "Runs that a worker holds.", lambda own: sum(one.executing for one in own)),
        ("osp_ready_oldest_seconds", "Time for which the oldest ready run has waited for a worker.",
         lambda own: max(one.oldest_wait_ms for one in own) / 1_000),
        ("osp_workers", "Workers that take runs of a workflow.",
         lambda own: len({worker for one in own for worker in one.workers})),
        ("osp_runs_retrying", "Runs that are retrying a step or an attempt.",
         lambda own: sum(one.retrying.runs for one in own if one.retrying)),
        ("osp_retrying_oldest_seconds", "Longest time for which a run has been retrying.",
         lambda own: max(one.retrying.longest_ms if one.retrying else 0 for one in own) / 1_000),
        ("osp_runs_stopped", "Runs that have stopped for attention.",
         lambda own: sum(one.stopped.runs for one in own if one.stopped)),
    )  # fmt: skip
    for name, text, value_of in gauges:
        family = GaugeMetricFamily(name, text, labels=["workflow"])
        for workflow, own in groupby(queues, lambda one: one.workflow):
            family.add_metric([workflow], value_of(list(own)))
        yield family


def _queue_gauges(queues: Sequence[QueueHealth]) -> Iterable[GaugeMetricFamily]:
    gauges: tuple[tuple[str, str, Callable[[QueueHealth], float]], ...] = (
        ("osp_queue_ready", "As osp_runs_ready, by queue.", lambda one: one.ready),
        ("osp_queue_executing", "As osp_runs_executing, by queue.", lambda one: one.executing),
        ("osp_queue_oldest_seconds", "As osp_ready_oldest_seconds, by queue.", lambda one: one.oldest_wait_ms / 1_000),
        ("osp_queue_workers", "As osp_workers, by queue.", lambda one: len(one.workers)),
        ("osp_queue_limited", "Runs that wait under their limit or that of a step.", lambda one: one.limited),
        ("osp_queue_paused", "1 if the workflow or the queue is paused.", lambda one: bool(one.pauses)),
    )
    for name, text, value_of in gauges:
        family = GaugeMetricFamily(name, text, labels=["workflow", "queue"])
        for one in queues:
            family.add_metric([one.workflow, one.queue], value_of(one))
        yield family


def _limited_steps_gauge(queues: Sequence[QueueHealth]) -> GaugeMetricFamily:
    """Return a series for each reason of each limit that steps wait for. Keys are unbounded, and so are no label."""
    family = GaugeMetricFamily("osp_steps_limited", "Steps that wait for a limit.", labels=["limit", "reason"])
    waiting = [steps for lane in queues for steps in lane.limited_steps]
    steps_by_labels = dict.fromkeys(product(sorted({steps.limit for steps in waiting}), get_args(Reason)), 0)
    for steps in waiting:
        steps_by_labels[steps.limit, steps.reason] += steps.steps
    for labels, number in steps_by_labels.items():
        family.add_metric(labels, number)
    return family


def _duration_histogram(
    queues: Sequence[QueueHealth], durations: Mapping[tuple[str, str, int], tuple[int, int]]
) -> HistogramMetricFamily:
    """Return series that begin at 0, so that rate() sees the first run, and that outlast the runs which they count."""
    text, bounds = "Time from the start of a run's first attempt to its end.", DURATION_BOUNDS_S
    family = HistogramMetricFamily("osp_run_duration_seconds", text, labels=["workflow", "status"])
    workflows = {one.workflow for one in queues} | {workflow for workflow, _, _ in durations}
    for labels in product(sorted(workflows), OUTCOMES):
        runs, total_ms = zip(*(durations.get((*labels, n + 1), (0, 0)) for n in range(len(bounds))), strict=True)
        buckets = list(zip(map(floatToGoString, bounds), accumulate(runs), strict=True))
        family.add_metric(labels, buckets, sum(total_ms) / 1_000)
    return family


def _schedule_gauges(
    schedules: Iterable[ScheduleInfo], skipping_since: Mapping[str, int], now: datetime
) -> list[GaugeMetricFamily]:
    overdue, skipped, failing = (
        GaugeMetricFamily(name, text, labels=["schedule"])
        for name, text in (
            ("osp_schedule_overdue_seconds", "Time since the first tick that started no run, even if it was skipped."),
            ("osp_schedule_skipped_in_a_row", "Newest runs of a schedule that were all skipped."),
            ("osp_schedule_failing", "1 if a schedule is overdue or cannot start its runs."),
        )
    )
    for schedule in schedules:
        skipped_at = skipping_since.get(schedule.name)
        since = schedule.overdue_since if skipped_at is None else to_datetime(skipped_at)
        overdue.add_metric([schedule.name], _age_s(since, now))
        skipped.add_metric([schedule.name], schedule.skipped_in_a_row)
        failing.add_metric([schedule.name], int(schedule.problem is not None))
    return [overdue, skipped, failing]


def _worker_gauges(workers: Iterable[WorkerInfo], now: datetime) -> list[GaugeMetricFamily]:
    blocked, abandoned = (
        GaugeMetricFamily(name, text, labels=["worker", "name"])
        for name, text in (
            ("osp_worker_blocked_seconds", "Time for which the event loop of a worker has been blocked; else 0."),
            ("osp_worker_abandoned_threads", "Threads that still execute a step which timed out or was cancelled."),
        )
    )
    for worker in workers:
        if worker.status == "alive":
            blocked.add_metric([worker.id, worker.name], _age_s(worker.blocked_since, now))
            abandoned.add_metric([worker.id, worker.name], worker.abandoned_threads)
    return [blocked, abandoned]


def _age_s(since: datetime | None, now: datetime) -> float:
    return 0.0 if since is None else max(0.0, (now - since).total_seconds())


class Measured:
    """ASGI middleware that counts and times every request under the template of its route."""

    def __init__(self, app: ASGIApp, metrics: Metrics) -> None:
        self._app = app
        self._metrics = metrics

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass it on, and note how it was answered."""
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        began = monotonic_s()

        async def noted(message: Message) -> None:
            if message["type"] == "http.response.start":
                # The path of the route that answered, with its parameters' names; there may be none.
                template: str = getattr(scope.get("route"), "path", "")
                method = scope["method"] if template else "other"  # anything can be sent as a method
                self._metrics.answered(method, template or "none", message["status"], monotonic_s() - began)
            await send(message)

        await self._app(scope, receive, noted)
