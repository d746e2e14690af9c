"""Alerts for operators: runs that failed, that need attention, or that no worker can execute."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._engine.views.workers import has_worker, unserved_queue
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, to_iso
from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._runtime.redacted_errors import cause_of
from osprotocol._runtime.stored.events import NEAR_LIMIT
from osprotocol._runtime.versions import Peer, codes_in
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.quorum import Problem, Roster
from osprotocol._store.transaction import Change
from osprotocol._text.alerts import Alerts, Cause
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import decode
from osprotocol.workflow import known_workflows

_CHECK_EVERY_US = 5 * US_PER_S
_WATCH_EVERY_US = 2 * US_PER_S
_UNCLAIMED_US = 5 * US_PER_S
_OPENING_EVENTS = ("request.opened", "run.joined")


class _Unserved(NamedTuple):
    """The ready runs of a workflow that no worker executes; `queue` is set if the reason is its queue."""

    workflow: str
    runs: int
    oldest: str
    queue: str | None


class _RestrictedRequest(NamedTuple):
    """An open request that only some people may answer."""

    run: RunState
    request: RequestState


class AlertReporter:
    """Emits alerts for the commits of this process, and for runs that wait for a worker in vain.

    Attributes:
        watches_queues: it reports queues without workers even if another worker is older, because somebody in this
            process may be waiting for one of their runs.
    """

    def __init__(self, worker: Worker, notices: Alerts) -> None:
        self._worker = worker
        self._notices = notices
        self._errors = ErrorLog()
        self.watches_queues = False
        self._checked_at = 0
        self._understaffed: set[str] = set()  # workflows reported for too few people; finding that out reads every user
        self._unknown_workflows: dict[str, _Unserved] = {}

    def on_changes(self, changes: dict[int, Change], errors_by_run: Mapping[int, BaseException]) -> None:
        """Report the changes that this process committed. Other processes report their own."""
        requests: list[_RestrictedRequest] = []
        for state, events in changes.values():
            try:
                if state.ready_at is not None and not self.watches_queues:
                    self.watches_queues = self._is_in_other_queue(state)
                if state.open_requests:
                    requests += [_RestrictedRequest(state, request) for request in _newly_restricted(state, events)]
                if state.error is not None:
                    self._report_end(state, events, errors_by_run.get(state.key))
                if state.retrying is not None:
                    self._report_tries(state, events)
                if state.length > limits.EVENTS_PER_RUN // 2:
                    self._report_length(state, events)
                if state.requests:
                    self._report_attention(state)
            except Exception as raised:  # noqa: BLE001 - the other runs must still be reported
                self._errors.report(f"cannot report on run {state.id}", raised)
        if requests:
            with self._errors.guard("cannot check who may answer a request"):
                self._check_people(requests)

    def _is_in_other_queue(self, state: RunState) -> bool:
        """Return whether a run is known to be in a queue that this worker does not serve."""
        workflow = known_workflows().get(state.workflow)
        if workflow is None or self._worker.queues is None:
            return False
        return (state.queue or workflow.queue) not in self._worker.queues

    def _report_end(self, state: RunState, events: list[Event], exception: BaseException | None) -> None:
        if not any(event.type in ("run.failed", "run.cancelled") for event in events):
            return
        if (problem := cleanup_problem(state)) is not None:
            self._notices.unfinished_cleanup(state.id, state.workflow, problem)
            return
        error = decode(state.error)
        cause = Cause(None, error["type"]) if exception is None else cause_of(exception)
        self._notices.failed(state.id, state.workflow, error["type"], error["message"], cause)

    def _report_tries(self, state: RunState, events: list[Event]) -> None:
        for event in events:
            if event.type in ("step.retrying", "run.retrying"):
                data = decode(event.value)
                next_at = data.get("retryAt") or to_iso(data["until"])
                self._notices.failed_try(state.id, state.workflow, event.name, data["attempt"], data["error"], next_at)

    def _report_length(self, state: RunState, events: list[Event]) -> None:
        for event in events:
            if event.type == NEAR_LIMIT:
                detail = decode(event.value)
                self._notices.near_limit(state.id, state.workflow, detail["events"], detail["limit"])

    def _report_attention(self, state: RunState) -> None:
        for request in state.requests:
            if request.kind == "attention" and request.is_open:
                self._notices.needs_attention(state.id, request.id, request.prompt, state.workflow)

    def _check_people(self, requests: list[_RestrictedRequest]) -> None:
        now = self._worker.clock.now()

        def check(reader: Reader) -> list[list[Problem]]:
            roster = Roster(reader.query, now)
            return [
                roster.useless_guards(request)
                if state.workflow in self._understaffed
                else roster.problems(request, state.workflow)
                for state, request in requests
            ]

        def emit(found: list[list[Problem]] | None, _: BaseException | None) -> None:
            for (state, request), problems in zip(requests, found or (), strict=False):
                for problem in problems:
                    self._notices.weak_request(state.id, request.id, state.workflow, *problem)
                    if problem.kind in ("quorum", "accounts"):
                        self._understaffed.add(state.workflow)

        self._worker.readers.read_later(check, emit)

    async def check(self, *, is_oldest: bool = True) -> None:
        """Report each workflow that has ready runs and no living worker. That is the job of the oldest worker."""
        worker, now = self._worker, self._worker.clock.now()
        pause_us = _WATCH_EVERY_US if self.watches_queues else _CHECK_EVERY_US
        if now - self._checked_at < pause_us or not (is_oldest or self.watches_queues):
            return
        self._checked_at = now
        with self._errors.guard("cannot look for runs that no worker can execute"):
            owned = worker.store.owned
            unknown = await worker.readers.read_small(lambda reader: _unknown_workflows(reader, owned.worker_key, now))
            for name in unknown.keys() - self._unknown_workflows.keys():
                self._notices.unknown_workflow(*unknown[name])
            self._unknown_workflows = unknown


def _newly_restricted(state: RunState, events: list[Event]) -> list[RequestState]:
    """Return the requests for which these events have set or narrowed who may answer."""
    if not any(event.type in _OPENING_EVENTS for event in events):
        return []
    return [request for request in state.requests if _has_rules(request) and _is_affected(request, events)]


def _has_rules(request: RequestState) -> bool:
    """Return whether a request is open and restricts who may answer."""
    if not request.is_open or request.kind not in ("approval", "input"):
        return False
    rules = parse_rules(request.rules)
    return request.approvers != "[]" or request.required > 1 or rules.four_eyes or bool(rules.not_by)


def _is_affected(request: RequestState, events: list[Event]) -> bool:
    """Return whether these events opened the request, or excluded more people from it."""
    number = int(request.id.rpartition("-")[2])
    return any(event.number == number or event.type == "run.joined" for event in events)


def _unknown_workflows(reader: Reader, me: int | None, now: int) -> dict[str, _Unserved]:
    """Return the lanes without a worker: all if `me` is the oldest worker, else those whose queue has none."""
    living = list(map(Peer._make, reader.rows_for_display("living_workers")))
    is_oldest = bool(living) and living[0].key == me
    known = {name for peer in living for name in codes_in(peer.workflows)}
    unknown, name = dict[str, _Unserved](), ""
    while rows := reader.rows("next_ready_lane", (name,)):
        name, run_id, ready_at = rows[0]
        run = reader.find(run_id) if name not in known else None
        if run is not None and not has_worker(reader, run):
            queue = unserved_queue(reader, run)
            if queue is not None or (is_oldest and ready_at < now - _UNCLAIMED_US):
                unknown[name] = _Unserved(run.workflow, scalar(reader.rows("count_ready", (name,))), run_id, queue)
    return unknown
