"""Produces the server's Prometheus metrics.

There are two kinds. `Metrics` counts HTTP requests, webhook deliveries and notifications in this process as they
happen. Everything about runs, queues, schedules and workers is computed at each scrape, from what the route in
`routes/health.py` reads from the database and passes to `Metrics.text`.

In prometheus_client, a *family* is one metric with all its series, and `add_metric` adds the series for some label
values.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby, product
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
from osprotocol._services.incidents.health_snapshot import HealthSnapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol.events import WorkerInfo
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.statistics import Statistics
from osprotocol.server.streaming.hub import Hub

DATABASE_UP = "osp_database_up", "Whether the server reaches its database. At 0, this is the only metric."
"""The name and help text of the metric that `outage.py` reports as 0 during an outage."""
CONTENT_TYPE = CONTENT_TYPE_LATEST
_BUCKETS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)
"""The upper bounds of the buckets for the duration of HTTP requests."""


@dataclass
class _StaticCollector(Collector):
    """A fixed list of metrics in the form of a collector, which `generate_latest` requires."""

    metrics: Iterable[Metric]

    def collect(self) -> Iterable[Metric]:
        return self.metrics


class Metrics:
    """The metrics of one application. They have their own registry, so several applications can share a process.

    Args:
        hub: the application's live streams, whose counters are reported too.
    """

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._registry = CollectorRegistry()
        self._responses = Counter(
            "osp_http_requests", "HTTP requests answered.", ["method", "route", "status"], registry=self._registry
        )
        self._durations = Histogram(
            "osp_http_request_duration_seconds",
            "Time until the response was sent, or until a stream began.",
            ["method", "route"],
            buckets=_BUCKETS_S,
            registry=self._registry,
        )
        self._webhook_tries = Counter(
            "osp_webhook_tries", "Messages sent to webhooks.", ["webhook", "outcome"], registry=self._registry
        )
        self._notifications = Counter(
            "osp_notification_tries", "Notifications sent to people.", ["channel", "outcome"], registry=self._registry
        )

    def answered(self, method: str, route: str, status: int, seconds: float) -> None:
        """Record an HTTP response. `route` is the route's template, such as ``/api/v1/runs/{run_id}``."""
        self._responses.labels(method, route, str(status)).inc()
        self._durations.labels(method, route).observe(seconds)

    def record_webhook_try(self, webhook: str, accepted: bool) -> None:
        """Count one try to deliver to an outgoing webhook, and whether the endpoint accepted it."""
        self._webhook_tries.labels(webhook, "accepted" if accepted else "failed").inc()

    def record_notification_try(self, channel: str, accepted: bool) -> None:
        """Count one try to notify a person, and whether the channel accepted it."""
        self._notifications.labels(channel, "accepted" if accepted else "failed").inc()

    def text(
        self,
        statistics: Statistics,
        problems: int,
        decisions: DecisionTimes,
        health: HealthSnapshot,
        skipping_since: Mapping[str, int],
        durations: Mapping[tuple[str, str, int], tuple[int, int]],
    ) -> bytes:
        """Return all metrics in Prometheus's text format.

        Args:
            statistics: the counts of runs and requests. Its time is used to compute all ages.
            problems: the number of problems that make the server unready.
            decisions: how long people take to answer requests.
            health: the health snapshot of webhooks, schedules, workers and queues.
            skipping_since: by schedule name, the time in microseconds since which all its ticks were skipped.
            durations: the number of ended runs and their total milliseconds, by workflow, status and bucket number.
        """
        now = statistics.at
        # A paused queue without any workflow has an entry with an empty workflow name.
        # Each entry of `health.queues` describes one workflow in one queue.
        workflow_queues = [queue for queue in health.queues if queue.workflow]
        families = [
            _runs_gauge(statistics),
            _webhook_ages_gauge(health, now),
            _decision_waits_gauge(decisions),
            _incidents_gauge(health),
            *self._unlabeled_metrics(statistics, problems, decisions),
            *_schedule_gauges(health.schedules, skipping_since, now),
            *_worker_gauges(health.workers or (), now),
            *_workflow_gauges(workflow_queues),
            *_queue_gauges(health.queues),
            _duration_histogram(workflow_queues, durations),
            _limited_steps_gauge(health.queues),
            *self._registry.collect(),
        ]
        return generate_latest(_StaticCollector(families))

    def _unlabeled_metrics(self, statistics: Statistics, problems: int, decisions: DecisionTimes) -> list[Metric]:
        """Return the gauges and counters that have a single value for the whole server."""
        wait_s = _age_s(statistics.oldest_request_at, statistics.at)
        # Each entry is the name, the help text and the value.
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
            ("osp_streams_open", "Open live streams.", self._hub.stream_count),
        )
        counters = (
            ("osp_stream_events_sent", "Events and log lines queued for live streams.", self._hub.sent),
            ("osp_stream_resets", "Live streams that fell too far behind and were restarted.", self._hub.reset_count),
        )
        return [
            *(GaugeMetricFamily(*gauge) for gauge in gauges),
            *(CounterMetricFamily(*counter) for counter in counters),
        ]


def _runs_gauge(statistics: Statistics) -> GaugeMetricFamily:
    family = GaugeMetricFamily("osp_runs", "Runs by status.", labels=["status"])
    for status, count in statistics.runs.items():
        family.add_metric([status], count)
    return family


def _webhook_ages_gauge(health: HealthSnapshot, now: datetime) -> GaugeMetricFamily:
    family = GaugeMetricFamily(
        "osp_webhook_oldest_wait_seconds", "Age of the oldest event not sent to a webhook.", labels=["webhook"]
    )
    for webhook in health.webhooks:
        family.add_metric([webhook.name], _age_s(webhook.oldest_at, now))
    return family


def _decision_waits_gauge(decisions: DecisionTimes) -> GaugeMetricFamily:
    family = GaugeMetricFamily(
        "osp_decision_wait_seconds",
        "Median time until people decided, for the newest requests.",
        labels=["workflow", "outcome"],
    )
    for labels, median_s in decisions.waits_s.items():
        family.add_metric(labels, median_s)
    return family


def _incidents_gauge(health: HealthSnapshot) -> GaugeMetricFamily:
    """Return the gauge of how many things, such as runs, each current incident affects.

    An incident has a value of at least 1, even if it affects nothing.
    """
    family = GaugeMetricFamily(
        "osp_incidents", "What each incident affects, such as its runs.", labels=["kind", "subject", "severity"]
    )
    for incident in find_incidents(health):
        family.add_metric([incident.kind, incident.subject, incident.severity], max(1, incident.count))
    return family


def _workflow_gauges(queues: Sequence[QueueHealth]) -> Iterable[GaugeMetricFamily]:
    """Yield the gauges that aggregate each workflow's queues. The queues of one workflow must be adjacent.

    Every workflow gets a value, even 0, because an autoscaler treats a missing series as an error.
    """
    gauges: tuple[tuple[str, str, Callable[[list[QueueHealth]], float]], ...] = (
        ("osp_runs_ready", "Runs that wait only for a worker, including due timers and schedules.",
         lambda group: sum(queue.ready for queue in group)),
        ("osp_runs_executing", "Runs that a worker holds.", lambda group: sum(queue.executing for queue in group)),
        ("osp_ready_oldest_seconds", "Time for which the oldest ready run has waited for a worker.",
         lambda group: max(queue.oldest_wait_ms for queue in group) / 1_000),
        ("osp_workers", "Workers that take runs of a workflow.",
         lambda group: len({worker for queue in group for worker in queue.workers})),
        ("osp_runs_retrying", "Runs that are retrying a step or an attempt.",
         lambda group: sum(queue.retrying.runs for queue in group if queue.retrying)),
        ("osp_retrying_oldest_seconds", "Longest time for which a run has been retrying.",
         lambda group: max(queue.retrying.longest_ms if queue.retrying else 0 for queue in group) / 1_000),
        ("osp_runs_stopped", "Runs that have stopped for attention.",
         lambda group: sum(queue.stopped.runs for queue in group if queue.stopped)),
    )  # fmt: skip
    for name, help_text, value_of in gauges:
        family = GaugeMetricFamily(name, help_text, labels=["workflow"])
        for workflow, group in groupby(queues, lambda queue: queue.workflow):
            family.add_metric([workflow], value_of(list(group)))
        yield family


def _queue_gauges(queues: Sequence[QueueHealth]) -> Iterable[GaugeMetricFamily]:
    gauges: tuple[tuple[str, str, Callable[[QueueHealth], float]], ...] = (
        ("osp_queue_ready", "As osp_runs_ready, by queue.", lambda queue: queue.ready),
        ("osp_queue_executing", "As osp_runs_executing, by queue.", lambda queue: queue.executing),
        (
            "osp_queue_oldest_seconds",
            "As osp_ready_oldest_seconds, by queue.",
            lambda queue: queue.oldest_wait_ms / 1_000,
        ),
        ("osp_queue_workers", "As osp_workers, by queue.", lambda queue: len(queue.workers)),
        ("osp_queue_limited", "Runs that wait under their limit or that of a step.", lambda queue: queue.limited),
        ("osp_queue_paused", "1 if the workflow or the queue is paused.", lambda queue: bool(queue.pauses)),
    )
    for name, help_text, value_of in gauges:
        family = GaugeMetricFamily(name, help_text, labels=["workflow", "queue"])
        for queue in queues:
            family.add_metric([queue.workflow, queue.queue], value_of(queue))
        yield family


def _limited_steps_gauge(queues: Sequence[QueueHealth]) -> GaugeMetricFamily:
    """Return the gauge of the steps that wait for a limit, with a series for every reason of each such limit.

    `Reason` (see `_lifecycle/step_limits.py`) lists why a step can wait. A limit's keys are not a label, because
    their number is unbounded.
    """
    family = GaugeMetricFamily("osp_steps_limited", "Steps that wait for a limit.", labels=["limit", "reason"])
    waiting = [steps for queue in queues for steps in queue.limited_steps]
    # Begin with 0 for every pair of a limit and a reason. `Reason` is a `Literal`, and `get_args` lists its values.
    steps_by_labels = dict.fromkeys(product(sorted({steps.limit for steps in waiting}), get_args(Reason)), 0)
    for steps in waiting:
        steps_by_labels[steps.limit, steps.reason] += steps.steps
    for labels, count in steps_by_labels.items():
        family.add_metric(labels, count)
    return family


def _duration_histogram(
    queues: Sequence[QueueHealth], durations: Mapping[tuple[str, str, int], tuple[int, int]]
) -> HistogramMetricFamily:
    """Return the histogram of run durations, from the all-time counters in `durations`.

    It covers completed and failed runs (`OUTCOMES`), but not cancelled runs. Every workflow has series that begin at 0,
    so that Prometheus's ``rate()`` sees its first run. The counts remain after the runs are deleted.
    """
    help_text = "Time from the start of a run's first attempt to its end."
    family = HistogramMetricFamily("osp_run_duration_seconds", help_text, labels=["workflow", "status"])
    workflows = {queue.workflow for queue in queues} | {workflow for workflow, _, _ in durations}
    for workflow, status in product(sorted(workflows), OUTCOMES):
        cumulative_counts = []
        cumulative_runs = 0  # In Prometheus, a bucket includes all buckets before it.
        total_ms = 0
        for bucket_number in range(1, len(DURATION_BOUNDS_S) + 1):
            runs, milliseconds = durations.get((workflow, status, bucket_number), (0, 0))
            cumulative_runs += runs
            total_ms += milliseconds
            cumulative_counts.append(cumulative_runs)
        buckets = list(zip(map(floatToGoString, DURATION_BOUNDS_S), cumulative_counts, strict=True))
        family.add_metric([workflow, status], buckets, total_ms / 1_000)
    return family


def _schedule_gauges(
    schedules: Iterable[ScheduleInfo], skipping_since: Mapping[str, int], now: datetime
) -> list[GaugeMetricFamily]:
    """Return the gauges of each schedule. A schedule whose ticks are all skipped is overdue since the first of them."""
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
    """Return the seconds since an instant; 0 if it is None or in the future."""
    return 0.0 if since is None else max(0.0, (now - since).total_seconds())


class MetricsMiddleware:
    """ASGI middleware that counts and times every request under the template of its route."""

    def __init__(self, app: ASGIApp, metrics: Metrics) -> None:
        self._app = app
        self._metrics = metrics

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward a request, and record its status and duration when the response starts."""
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        started_at = monotonic_s()

        async def record_and_send(message: Message) -> None:
            if message["type"] == "http.response.start":
                # FastAPI stores the matched route in the scope. Its template keeps the number of series bounded.
                template: str = getattr(scope.get("route"), "path", "")
                # Without a route, the method can be any text, which must not become a label.
                method = scope["method"] if template else "other"
                self._metrics.answered(method, template or "none", message["status"], monotonic_s() - started_at)
            await send(message)

        await self._app(scope, receive, record_and_send)
