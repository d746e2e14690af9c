"""Finds the situations that operators should hear about, and reports them to `Alerts`, which logs them.

`AlertReporter` has two independent entry points:

- The engine calls `on_changes` after each commit of this process. It reports failures, retries, long journals,
  attention requests, and requests whose rules on who may answer are ineffective or cannot be met.
- `check` is called periodically. It finds ready runs that no live worker can execute, which no commit would reveal.

The check goes through the *lanes* of ready runs. A run's lane is the name of its workflow, together with the queue if
its start chose one. A *queue* here is a queue of workers, and a worker *serves* the queues whose runs it executes.
"""

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._engine.views.workers import has_worker, unserved_queue
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, to_iso
from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._runtime.peers import Peer, codes_in, oldest_key
from osprotocol._runtime.redacted_errors import cause_of
from osprotocol._runtime.stored.events import NEAR_LIMIT
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.quorum import ApproverProblem, Roster
from osprotocol._store.transaction import Change
from osprotocol._text.alerts import Alerts, FailureCause
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import decode
from osprotocol.protocol.run import RunStatus
from osprotocol.workflow import known_workflows

_CHECK_EVERY_US = 5 * US_PER_S
_WATCH_EVERY_US = 2 * US_PER_S
"""The shorter interval between checks that applies while `AlertReporter.watches_queues` is set."""
_UNCLAIMED_GRACE_US = 5 * US_PER_S
"""How long a run must have been ready before its workflow is reported as unknown to all workers."""
_OPENING_EVENTS = ("request.opened", "run.joined")
"""The events that set or narrow who may answer a request. A start that joins a run adds a starter."""


class _UnservedLane(NamedTuple):
    """The ready runs of a lane that no live worker executes, as the arguments of `Alerts.unknown_workflow`.

    Attributes:
        runs: how many runs are ready.
        oldest_run_id: the id of the first of these runs.
        queue: their queue, if the problem is that no worker serves it; otherwise None.
    """

    workflow: str
    runs: int
    oldest_run_id: str
    queue: str | None


class _RestrictedRequest(NamedTuple):
    """An open request that only some people may answer."""

    run: RunState
    request: RequestState


class AlertReporter:
    """Emits alerts for the commits of this process, and for ready runs that no worker can execute.

    Attributes:
        watches_queues: whether to report queues without workers even if this is not the oldest worker. It is set when
            code in this process may be waiting for a run in such a queue.
    """

    def __init__(self, worker: Worker, alerts: Alerts) -> None:
        self._worker = worker
        self._alerts = alerts
        self._errors = ErrorLog()
        self.watches_queues = False
        self._checked_at = 0
        self._understaffed_workflows: set[str] = set()
        """The workflows for which too few people to answer were reported. That check reads every user, so it is not
        repeated."""
        self._unserved_by_lane: dict[str, _UnservedLane] = {}
        """The result of the last check, by lane. A lane is reported only when it first appears."""

    def on_changes(self, changes: dict[int, Change], errors_by_run: Mapping[int, BaseException]) -> None:
        """Report the changes that this process committed. Other processes report their own.

        Both arguments are by run key. `errors_by_run` has the exceptions with which attempts in this process have
        failed.
        """
        requests: list[_RestrictedRequest] = []
        for state, events in changes.values():
            try:
                # Each condition below is a cheap test that spares most runs the closer look.
                if state.ready_at is not None and not self.watches_queues:
                    self.watches_queues = self._is_in_other_queue(state)
                if state.open_requests:
                    requests += [
                        _RestrictedRequest(state, request) for request in _newly_restricted_requests(state, events)
                    ]
                if state.error is not None:
                    self._report_end(state, events, errors_by_run.get(state.key))
                if state.retrying is not None:
                    self._report_tries(state, events)
                if state.chapter_length > limits.EVENTS_PER_RUN // 2:
                    self._report_length(state, events)
                if state.requests:
                    self._report_attention(state)
            except Exception as error:  # noqa: BLE001 - the other runs must still be reported
                self._errors.report(f"cannot report on run {state.id}", error)
        if requests:
            with self._errors.guard("cannot check who may answer a request"):
                self._check_eligibility(requests)

    def _is_in_other_queue(self, state: RunState) -> bool:
        """Return whether a run is known to be in a queue that this worker does not serve."""
        workflow = known_workflows().get(state.workflow)
        if workflow is None or self._worker.queues is None:
            return False
        return (state.queue or workflow.queue) not in self._worker.queues

    def _report_end(self, state: RunState, events: list[Event], exception: BaseException | None) -> None:
        """Report a run with an error if these events ended it. `exception` is None if no attempt here raised it."""
        if not any(event.type in ("run.failed", "run.cancelled") for event in events):
            return
        # A cancelled run has an error only if its cleanup did not finish.
        if state.status is RunStatus.CANCELLED and (problem := cleanup_problem(state)) is not None:
            self._alerts.unfinished_cleanup(state.id, state.workflow, problem)
            return
        error = decode(state.error)
        # Without the exception, only the name of its type is known.
        cause = FailureCause(None, error["type"]) if exception is None else cause_of(exception)
        self._alerts.failed(state.id, state.workflow, error["type"], error["message"], cause)

    def _report_tries(self, state: RunState, events: list[Event]) -> None:
        """Report each failed step or attempt that will be retried."""
        for event in events:
            if event.type in ("step.retrying", "run.retrying"):
                data = decode(event.value)
                # ``run.retrying`` has the next time as text in ``retryAt``, and ``step.retrying`` as an instant in
                # ``until``.
                next_at = data.get("retryAt") or to_iso(data["until"])
                self._alerts.failed_try(state.id, state.workflow, event.name, data["attempt"], data["error"], next_at)

    def _report_length(self, state: RunState, events: list[Event]) -> None:
        """Report a run whose journal is close to the limit on events."""
        for event in events:
            if event.type == NEAR_LIMIT:
                detail = decode(event.value)
                self._alerts.near_limit(state.id, state.workflow, detail["events"], detail["limit"])

    def _report_attention(self, state: RunState) -> None:
        """Report each open attention request of a run."""
        for request in state.requests:
            if request.kind == "attention" and request.is_open:
                self._alerts.needs_attention(state.id, request.id, request.prompt, state.workflow)

    def _check_eligibility(self, requests: list[_RestrictedRequest]) -> None:
        """In the background, compare the rules of new requests with the existing users, and report any problems."""
        now = self._worker.clock.now()

        def check(reader: Reader) -> list[list[ApproverProblem]]:
            # A `Roster` (`_store/quorum.py`) compares the rules of a request with the stored users.
            roster = Roster(reader.query, now)
            problems_per_request = []
            for state, request in requests:
                if state.workflow in self._understaffed_workflows:
                    # Look only for rules that have no effect, and do not count the people again.
                    problems_per_request.append(roster.useless_guards(request))
                else:
                    problems_per_request.append(roster.problems(request, state.workflow))
            return problems_per_request

        def emit(problems_per_request: list[list[ApproverProblem]] | None, _: BaseException | None) -> None:
            # If the read has failed, there are no results, and nothing is reported.
            for (state, request), problems in zip(requests, problems_per_request or (), strict=False):
                for problem in problems:
                    self._alerts.weak_request(state.id, request.id, state.workflow, *problem)
                    if problem.kind in ("quorum", "accounts"):  # Too few people may answer.
                        self._understaffed_workflows.add(state.workflow)

        self._worker.readers.read_later(check, emit)

    async def check(self, *, is_oldest: bool = True) -> None:
        """Report each lane that has ready runs and no live worker, unless the last check was too recent.

        This is part of the periodic check of `Membership`. Only the oldest worker reports, to avoid duplicate alerts;
        `watches_queues` is the exception.
        """
        worker, now = self._worker, self._worker.clock.now()
        interval_us = _WATCH_EVERY_US if self.watches_queues else _CHECK_EVERY_US
        is_responsible = is_oldest or self.watches_queues
        if not is_responsible or now - self._checked_at < interval_us:
            return
        self._checked_at = now
        with self._errors.guard("cannot look for runs that no worker can execute"):
            owned = worker.store.owned
            unserved_by_lane = await worker.readers.read_small(
                lambda reader: _find_unserved_lanes(reader, owned.worker_key, now)
            )
            for lane in unserved_by_lane.keys() - self._unserved_by_lane.keys():
                self._alerts.unknown_workflow(*unserved_by_lane[lane])
            self._unserved_by_lane = unserved_by_lane


def _newly_restricted_requests(state: RunState, events: list[Event]) -> list[RequestState]:
    """Return the requests for which these events have set or narrowed who may answer."""
    if not any(event.type in _OPENING_EVENTS for event in events):
        return []
    return [request for request in state.requests if _has_rules(request) and _is_affected(request, events)]


def _has_rules(request: RequestState) -> bool:
    """Return whether a request is open and restricts who may answer."""
    if not request.is_open or request.kind not in ("approval", "input"):
        return False
    rules = parse_rules(request.rules)
    has_approvers = request.approvers != "[]"  # The column is JSON.
    # `four_eyes` excludes the people who started the run, and `not_by` the people that it names.
    return has_approvers or request.required > 1 or rules.four_eyes or bool(rules.not_by)


def _is_affected(request: RequestState, events: list[Event]) -> bool:
    """Return whether these events opened the request, or excluded more people from it."""
    return any(event.number == request.opening_event or event.type == "run.joined" for event in events)


def _find_unserved_lanes(reader: Reader, worker_key: int | None, now: int) -> dict[str, _UnservedLane]:
    """Return the lanes that have ready runs but no live worker.

    A lane whose queue no worker serves is returned at once. A lane whose workflow no worker has is returned only after
    `_UNCLAIMED_GRACE_US`, and only if `worker_key` is the oldest live worker.
    """
    live_peers = list(map(Peer._make, reader.rows_for_display("living_workers")))
    is_oldest = worker_key is not None and oldest_key(live_peers) == worker_key
    served_workflows = {name for peer in live_peers for name in codes_in(peer.workflows)}
    unserved_by_lane: dict[str, _UnservedLane] = {}
    lane = ""  # This sorts before the name of every lane.
    # Each query skips to the first run of the next lane, so the cost does not grow with the backlog.
    while rows := reader.rows("next_ready_lane", (lane,)):
        lane, run_id, ready_at = rows[0]
        # This shortcut matches only a lane without a chosen queue. `has_worker` makes the full test.
        if lane in served_workflows:
            continue
        run = reader.find(run_id)
        if run is None or has_worker(reader, run):
            continue
        queue = unserved_queue(reader, run)
        is_past_grace = ready_at < now - _UNCLAIMED_GRACE_US
        if queue is not None or (is_oldest and is_past_grace):
            ready_count = scalar(reader.rows("count_ready", (lane,)))
            unserved_by_lane[lane] = _UnservedLane(run.workflow, ready_count, run_id, queue)
    return unserved_by_lane
