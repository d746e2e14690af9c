# Written by `make docs` from the async classes. Do not edit.

from collections.abc import (
    Iterator,
    Mapping,
    Sequence,
)
from datetime import datetime, timedelta, tzinfo
from pathlib import Path
from typing import Any, Generic, Literal, overload

from pydantic import TypeAdapter

from osprotocol._blocking.handles import BlockingExecution, BlockingListing, BlockingRequest, BlockingSchedule
from osprotocol._blocking.mirror import Mirror
from osprotocol._client.filters import Labels, Statuses
from osprotocol._foundation import limits
from osprotocol._foundation.variance import R_co
from osprotocol._run import Run
from osprotocol.documents import File
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol._wire import Instant
from osprotocol.protocol.approval import ApprovalConfig, ApprovalConfigDict
from osprotocol.protocol.events import BulkResult, Event, LogLine, Part, StepRecord, WorkerInfo, WorkflowInfo
from osprotocol.protocol.failures import COLUMNS, Failures, Histogram
from osprotocol.protocol.large import LargeValue
from osprotocol.protocol.request import Approval, Delegation, RequestKind, RequestStatus, Response
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.schedule import Overlap
from osprotocol.protocol.snapshot import ExecutionProgress, RunSnapshot, Waiting
from osprotocol.protocol.statistics import Statistics
from osprotocol.workflow import Workflow

class ClientMirror(Mirror):
    @property
    def capabilities(self) -> Mapping[str, bool]:
        """What the engine supports."""
    @property
    def person(self) -> str:
        """The default for `by`: the operating-system user, or the signed-in person over HTTP.

        Over HTTP, you can act only as this person: any other `by` raises `NotPermittedError`.
        """
    @overload
    def get(self, run_id: str) -> BlockingExecution[Any]:
        """Return the handle to a run.

        Args:
            run_id: the id of the run, a unique prefix, or its short id.
            workflow: the workflow whose return type the result is restored to. Default: the run's workflow if this
                process has imported it; otherwise the result is plain JSON.

        Raises:
            RunNotFoundError: no run has that id.
            AmbiguousRunIdError: several runs match.
        """
    @overload
    def get[R](self, run_id: str, workflow: Workflow[..., R]) -> BlockingExecution[R]:
        """Return the handle to a run.

        Args:
            run_id: the id of the run, a unique prefix, or its short id.
            workflow: the workflow whose return type the result is restored to. Default: the run's workflow if this
                process has imported it; otherwise the result is plain JSON.

        Raises:
            RunNotFoundError: no run has that id.
            AmbiguousRunIdError: several runs match.
        """
    def runs(
        self,
        *,
        status: Statuses | None = None,
        workflow: str | Workflow[..., Any] | None = None,
        label: Labels | None = None,
        text: str | None = None,
        started_after: datetime | None = None,
        started_before: datetime | None = None,
        parent: str | None = None,
        ended_after: datetime | None = None,
        ended_before: datetime | None = None,
        failure: str | None = None,
        continued: bool | None = None,
        children: bool | None = None,
        arguments: str | None = None,
        limit: int = limits.PAGE_SIZE_DEFAULT,
        cursor: str | None = None,
    ) -> BlockingListing[RunSnapshot]:
        """List runs, newest first. Read `items` for one page, or loop over all runs.

        The items are snapshots. To act on a run, use `get`.

        Args:
            status: one or more statuses.
            workflow: a workflow or its name.
            label: ``{"name": "value"}``, ``"name=value"`` or a list of these. All must match.
            text: text in the id, title, workflow, progress message, error or labels.
            started_after: only runs created at or after this time. Needs a time zone.
            started_before: only runs created before this time. Needs a time zone.
            parent: only children of this run.
            ended_after: only runs that ended at or after this time. Needs a time zone.
            ended_before: only runs that ended before this time. Needs a time zone.
            failure: only runs that failed for this reason, the `id` of an item of `failures`.
            continued: True for runs that have a successor from a retry or fork, False for the others.
            children: True for child runs, False for the others.
            arguments: words that are all in the run's arguments, in any case. Secrets never match. Without a time such
                as `started_after`, only the last 24 hours are searched.
            limit: the size of the page, from 1 to `PAGE_SIZE`. Default: 50.
            cursor: `next_cursor` of the previous page.
        """
    def requests(
        self,
        *,
        open: bool | None = True,
        person: str | None = None,
        kind: str | None = None,
        run_id: str | None = None,
        limit: int = limits.PAGE_SIZE_DEFAULT,
        cursor: str | None = None,
    ) -> BlockingListing[BlockingRequest]:
        """List requests, oldest first. Read `items` for one page, or loop over all requests.

        Args:
            open: True (the default) for open requests, False for closed ones, None for both.
            person: only requests that this person may answer.
            kind: ``approval``, ``input`` or ``attention``.
            run_id: only requests of this run.
            limit: the size of the page, from 1 to `PAGE_SIZE`. Default: 50.
            cursor: `next_cursor` of the previous page.
        """
    def find_request(self, request_id: str) -> tuple[BlockingExecution[Any], BlockingRequest]:
        """Return the handle to a request's run, and the request.

        Args:
            request_id: the id of the request, or a unique prefix.

        Raises:
            RequestNotFoundError: no request has that id.
            AmbiguousRunIdError: several requests match.
        """
    def events(self, after: int = 0) -> Iterator[Event]:
        """Yield the events of all runs with a cursor above `after`, then new events as they happen.

        Args:
            after: the `cursor` of the last event that you have. Default: read from the start.
        """
    def send(self, name: str, value: Any = None, *, key: str, id: str | None = None, by: str | None = None) -> int:
        """Send a message to all runs that wait for it with `Context.wait_for_message`.

        Returns the number of waiting runs that received it. The message is also kept for runs that wait for it later:
        for at least seven days, and then as long as any earlier run is unfinished, failed or cancelled.

        Args:
            name: name of the message, for example ``"payment"``.
            value: a JSON value, or a value that pydantic can convert to JSON.
            key: the correlation key that runs wait for, such as an order number.
            id: your own id, for deduplication. Messages with the same name, key and id count only once.
            by: the sender. Default: `Client.person`.

        Survives a crash: the message, once this returns.
        """
    def schedule(
        self,
        name: str,
        rule: str | timedelta,
        run: Run[Any],
        *,
        zone: str | tzinfo = "UTC",
        overlap: Overlap = "skip",
        by: str | None = None,
    ) -> BlockingSchedule:
        """Create a schedule, or replace the schedule of that name. It starts a run each time the rule is due.

        A paused schedule stays paused when you replace it. If no worker was running when runs were due, the latest of
        them starts late, and the others are skipped.

        Args:
            name: name of the schedule. Its runs have the label ``schedule=NAME``.
            rule: a five-field cron expression, a name such as ``@daily``, or a `timedelta`, counted from now.
            run: the run to start. Its options cannot contain functions.
            zone: time zone of the cron expression, such as ``"Europe/Berlin"``. Default: UTC.
            overlap: what to do when the previous run has not ended: ``skip`` the new run, ``allow`` both, or
                ``cancel`` the previous one. A run that waits for a person has not ended. Default: ``skip``.
            by: who creates it. Default: `Client.person`.

        Survives a crash: the schedule, once this returns.

        Raises:
            InvalidOptionError: the rule or the time zone is not valid.
        """
    def schedules(self) -> list[BlockingSchedule]:
        """List all schedules, sorted by name."""
    def cancel_many(
        self, *, reason: str | None = None, by: str | None = None, graceful: bool | None = None, **filter: Any
    ) -> list[BulkResult]:
        """Cancel all runs that match a filter, including child runs, and return a result for each.

        Parents are cancelled before their children, so a parent runs its cleanup and not its failure path. If a
        parent's ``before_cancel`` vetoes, a child that matches the filter is still cancelled, unless you pass
        ``children=False``.

        Args:
            reason: recorded with each run.
            by: who cancels. Default: `Client.person`.
            graceful: False ends the runs immediately, without cleanup or undos. Default: each run's `Cancel.graceful`.
            **filter: the filters of `runs`; none may be empty. `limit` is the most runs to act on, parents first.
        """
    def pause_many(self, *, reason: str | None = None, by: str | None = None, **filter: Any) -> list[BulkResult]:
        """Pause all runs that match a filter, and return a result for each.

        Args:
            reason: recorded with each pause.
            by: who pauses. Default: `Client.person`.
            **filter: the filters of `runs`; none may be empty. `limit` is the most runs to act on.
        """
    def resume_many(self, *, by: str | None = None, **filter: Any) -> list[BulkResult]:
        """Resume all runs that match a filter, oldest first, and return a result for each.

        Args:
            by: who resumes. Default: `Client.person`.
            **filter: the filters of `runs`; none may be empty. `limit` is the most runs to act on.
        """
    def retry_many(self, *, again: bool = False, by: str | None = None, **filter: Any) -> list[BulkResult]:
        """Retry all failed runs that match a filter, oldest first, and return a result for each.

        To check first how many runs failed, and why, use `failures`.

        Args:
            again: also retry runs that already have a successor.
            by: who retries. Default: `Client.person`.
            **filter: the filters of `runs`. To retry cancelled runs, pass ``status="cancelled"``. Child runs are
                included only if you pass `parent` or ``children=True``, because retrying their parent resumes them.
        """
    def pause_queue(self, name: str, *, reason: str | None = None, by: str | None = None) -> None:
        """Stop executing the runs of a queue until `resume_queue`. Running steps finish, and new runs wait.

        Logs a warning for each worker that may still begin steps.

        The call waits up to three seconds for all workers to confirm the pause. A run that was started with ``queue=``
        belongs to that queue, not to its workflow's. If other workflows share a concurrency limit with the paused runs,
        the database scans the paused backlog for each of their runs. So give them separate limits if that backlog can
        reach many tens of thousands.

        Args:
            name: the name of the queue.
            reason: recorded with the pause.
            by: who pauses. Default: `Client.person`.

        Survives a crash: the pause, once this returns.
        """
    def resume_queue(self, name: str, *, by: str | None = None) -> None:
        """End the pause of a queue. Paused workflows and paused runs in it stay paused.

        Args:
            name: the name of the queue.
            by: who resumes. Default: `Client.person`.
        """
    def pause_workflow(
        self, name: str | Workflow[..., Any], *, reason: str | None = None, by: str | None = None
    ) -> None:
        """Like `pause_queue`, for the runs of a workflow or task in all queues.

        Args:
            name: the workflow or task, or its name.
            reason: recorded with the pause.
            by: who pauses. Default: `Client.person`.
        """
    def resume_workflow(self, name: str | Workflow[..., Any], *, by: str | None = None) -> None:
        """End the pause of a workflow. Paused queues and paused runs stay paused.

        Args:
            name: the workflow or task, or its name.
            by: who resumes. Default: `Client.person`.
        """
    def delete(self, run_id: str) -> None:
        """Delete a final run and its children.

        Args:
            run_id: the id of the run.

        Raises:
            InvalidTransitionError: the run is not final, or an unfinished run needs it.
        """
    def prune(
        self,
        *,
        older_than: float | timedelta | datetime,
        workflow: str | Workflow[..., Any] | None = None,
        label: Labels | None = None,
        started: bool = False,
    ) -> int:
        """Delete final runs that ended before a time, or longer ago than a duration. Returns their number.

        A child run is deleted with its parent, or on its own once the parent is in a later chapter. The runs that
        remain are logged with the reason: as a warning if you pass a label. ``keep=`` does not protect a run.

        ``started`` does not find an existing run that a start returned because of its key or ``when_full="join"``. Nor
        does it find a run that a step started from a thread without the step's context variables; `asyncio.to_thread`
        passes them on. After a prune, a SQLite file shrinks, whereas PostgreSQL only reuses the space.

        Args:
            older_than: a time with a time zone, or a duration. A number is seconds.
            workflow: only runs of this workflow.
            label: only runs with these labels, as in `runs`.
            started: also the runs that their code, steps and callbacks started, if those ended before that time too.
        """
    def backup(self, target: str | Path) -> None:
        """Copy the whole database to a new file. Workers can keep running.

        Args:
            target: the path of the new file.

        Raises:
            NotSupportedError: the client is connected to a server. Run ``osp backup`` on the server's machine.
        """
    def workflows(self) -> list[WorkflowInfo]:
        """List the workflows that this client can start: those of this process, or of the server."""
    def workflow(self, name: str) -> Workflow[..., Any]:
        """Return the workflow with that name. A workflow that only the server has takes and returns plain JSON.

        Args:
            name: the name of the workflow or task.

        Raises:
            UnknownWorkflowError: no workflow has that name.
        """
    def statistics(self) -> Statistics:
        """Return counts of all runs and requests. They can be a few seconds old."""
    def failures(self, *, columns: int = COLUMNS, **filter: Any) -> Failures:
        """Return the runs that failed in a period, grouped and counted by reason. The default is the last 24 hours.

        These are the runs that `retry_many` retries with the same filter. `ended_after` and `ended_before` choose the
        period.

        Args:
            columns: the number of time buckets in which each reason is counted, from 1 to `PAGE_SIZE`. Default: 48.
            **filter: the filters of `runs`, except `text` and `arguments`.
        """
    def histogram(self, *, columns: int = COLUMNS, **filter: Any) -> Histogram:
        """Count ended runs per time bucket, by default over the last 24 hours.

        Args:
            columns: the number of time buckets, from 1 to `PAGE_SIZE`. Default: 48.
            **filter: the filters of `failures`.
        """
    def workers(self) -> list[WorkerInfo]:
        """List running and stopped workers, newest first."""
    def evict(self, worker_id: str) -> int:
        """Release all runs of a hung worker, and return their number. The worker's later writes are rejected.

        Args:
            worker_id: the `id` of an item of `workers`.

        Raises:
            WorkerNotFoundError: no running worker has that id.
        """

class ExecutionRequestsMirror(Mirror):
    def approve(
        self,
        reason: str | None = None,
        *,
        value: Any = None,
        request_id: str | None = None,
        by: str | None = None,
        seen: str | None = None,
    ) -> BlockingRequest:
        """Approve a request of this run, and return the updated request. A graph's ``interrupt()`` returns True.

        Args:
            reason: recorded with the vote.
            value: approve this instead of the payload. Possible if the approval was requested with ``edit=``. Earlier
                votes no longer count.
            request_id: the request. Default: the only open approval of the run, or else its only open interrupt.
            by: who votes. Default: `Client.person`. Each person has one vote.
            seen: `request.seen` of the request that the person saw. If the request has changed, the vote is rejected.
                Required after an approver changed the payload, unless you pass the same `value`.

        Survives a crash: the vote.

        Raises:
            RequestNotFoundError: the run has no such approval.
            AmbiguousRequestError: the run has several open approvals; pass `request_id`.
            RequestClosedError: the request is already closed.
            StaleRequestError: the request has changed since the person saw it.
            NotAnApproverError: the person may not vote on this request.
            VoteConflictError: the person has already voted differently.
            InvalidAnswerError: the value is not valid, or the payload cannot be changed.
        """
    def reject(
        self,
        reason: str | None = None,
        *,
        request_id: str | None = None,
        by: str | None = None,
        seen: str | None = None,
    ) -> BlockingRequest:
        """Reject a request of this run, and return the updated request. A graph's ``interrupt()`` returns False.

        It raises the same errors as `approve`.

        Args:
            reason: recorded with the vote.
            request_id: the request. Default: the only open approval of the run, or else its only open interrupt.
            by: who votes. Default: `Client.person`. Each person has one vote.
            seen: `request.seen` of the request that the person saw. If the request has changed, this raises
                `StaleRequestError`.
        """
    def respond(
        self, value: Any, *, request_id: str | None = None, by: str | None = None, seen: str | None = None
    ) -> BlockingRequest:
        """Answer an input or attention request with a JSON value, or a value that pydantic can convert to JSON.

        Args:
            value: the answer.
            request_id: the request. Default: the only open input or attention request of the run.
            by: who answers. Default: `Client.person`.
            seen: `request.seen` of the request that the person saw. If the request has changed, this raises
                `StaleRequestError`.

        Survives a crash: the answer.

        Raises:
            InvalidAnswerError: the answer is not valid. The request stays open.
            RequestNotFoundError: the run has no such request.
            AmbiguousRequestError: the run has several such requests open; pass `request_id`.
            RequestClosedError: the request is already closed.
            StaleRequestError: the request has changed since the person saw it.
            NotAnApproverError: the person may not answer this request.
        """
    def delegate(
        self, to: str, reason: str | None = None, *, request_id: str | None = None, by: str | None = None
    ) -> BlockingRequest:
        """Let another person answer a request of this run on your behalf, and return the updated request.

        You can still answer it yourself until that person does.

        Args:
            to: name of that person.
            reason: recorded with the request.
            request_id: the request. Default: the only open approval or input of the run.
            by: who delegates. Default: `Client.person`.

        Survives a crash: the delegation.

        Raises:
            NotAnApproverError: `by` has no answer of their own to delegate.
            InvalidOptionError: `to` is not allowed to answer, or can already answer.
            RequestNotFoundError: the run has no such request.
            AmbiguousRequestError: the run has several open requests; pass `request_id`.
            RequestClosedError: the request is already closed.
        """
    @overload
    def wait_for_approval(
        self,
        message: str = "Continue?",
        *,
        payload: Any = None,
        edit: Mapping[str, Any] | None = None,
        approvers: Sequence[str] | None = None,
        required: int | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
        config: ApprovalConfig | ApprovalConfigDict | None = None,
        on_reject: Literal["cancel", "continue"] = "cancel",
    ) -> Approval:
        """Add a gate to the run: it stops before its next step until people approve. Returns the decision.

        Args:
            message: the question. Default: ``Continue?``.
            payload: data for the decision. Must be JSON, and can hold a `File` or a `Link` anywhere.
            edit: type of the payload, or its JSON Schema. Approvers may then change the payload, and `approval.value`
                is what they approved.
            approvers: names of the people who may vote, or of groups: ``@finance`` is the group ``finance``. An empty
                list is an error. Default: everyone who may answer requests.
            required: how many people must approve. Default: 1.
            four_eyes: True excludes the people who started, retried or forked the run. A start from Python
                needs ``by=`` for that.
            not_by: names of additional people who may not vote, for example ``[first.approved_by]``.
            remind: seconds, or a timedelta, after which people who have not voted get another notification. This
                repeats until the request closes. Default: never.
            escalate: seconds, or a timedelta, after which the people in `escalate_to` may vote as well. Default: never.
            escalate_to: names of the people or groups to escalate to.
            timeout: seconds, or a timedelta, until the request expires. Default: never.
            config: all of these options and more, as an `ApprovalConfig` or a dict. The other arguments override it.
            on_reject: after a rejection or an expiry, ``cancel`` the run (the default), or let it ``continue``.

        Survives a crash: the request, its votes and the decision.

        Raises:
            InvalidTransitionError: the run has ended.
        """
    @overload
    def wait_for_approval[T](
        self,
        message: str = "Continue?",
        *,
        payload: Any,
        edit: type[T] | TypeAdapter[T],
        approvers: Sequence[str] | None = None,
        required: int | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
        config: ApprovalConfig | ApprovalConfigDict | None = None,
        on_reject: Literal["cancel", "continue"] = "cancel",
    ) -> Approval[T]:
        """Add a gate to the run: it stops before its next step until people approve. Returns the decision.

        Args:
            message: the question. Default: ``Continue?``.
            payload: data for the decision. Must be JSON, and can hold a `File` or a `Link` anywhere.
            edit: type of the payload, or its JSON Schema. Approvers may then change the payload, and `approval.value`
                is what they approved.
            approvers: names of the people who may vote, or of groups: ``@finance`` is the group ``finance``. An empty
                list is an error. Default: everyone who may answer requests.
            required: how many people must approve. Default: 1.
            four_eyes: True excludes the people who started, retried or forked the run. A start from Python
                needs ``by=`` for that.
            not_by: names of additional people who may not vote, for example ``[first.approved_by]``.
            remind: seconds, or a timedelta, after which people who have not voted get another notification. This
                repeats until the request closes. Default: never.
            escalate: seconds, or a timedelta, after which the people in `escalate_to` may vote as well. Default: never.
            escalate_to: names of the people or groups to escalate to.
            timeout: seconds, or a timedelta, until the request expires. Default: never.
            config: all of these options and more, as an `ApprovalConfig` or a dict. The other arguments override it.
            on_reject: after a rejection or an expiry, ``cancel`` the run (the default), or let it ``continue``.

        Survives a crash: the request, its votes and the decision.

        Raises:
            InvalidTransitionError: the run has ended.
        """
    @overload
    def wait_for_input(self, prompt: str, *, timeout: float | timedelta | None = None) -> str:
        """Add a gate to the run: it stops before its next step until a person answers. Returns the answer.

        Args:
            prompt: the question.
            type: the type of the answer, as in `Context.wait_for_input`.
            timeout: seconds, or a timedelta, until the request expires. Default: never.

        Raises:
            InputExpiredError: the request expired without an answer.
            InvalidTransitionError: the run has ended.
        """
    @overload
    def wait_for_input[T](
        self, prompt: str, type: type[T] | TypeAdapter[T], *, timeout: float | timedelta | None = None
    ) -> T:
        """Add a gate to the run: it stops before its next step until a person answers. Returns the answer.

        Args:
            prompt: the question.
            type: the type of the answer, as in `Context.wait_for_input`.
            timeout: seconds, or a timedelta, until the request expires. Default: never.

        Raises:
            InputExpiredError: the request expired without an answer.
            InvalidTransitionError: the run has ended.
        """

class ExecutionMirror(ExecutionRequestsMirror, Generic[R_co]):
    @property
    def snapshot(self) -> RunSnapshot:
        """All fields of the run, as this process last saw them."""
    @property
    def progress(self) -> ExecutionProgress:
        """The progress that the run reported."""
    @property
    def attempt(self) -> int:
        """The number of the current attempt, from 1; 0 before the first."""
    @property
    def cancelling(self) -> bool:
        """Whether the run is being cancelled."""
    @property
    def waiting_on(self) -> tuple[Waiting, ...]:
        """What the run is waiting for, such as open requests or a resume."""
    @property
    def logs(self) -> list[str]:
        """The newest log lines, at most `LOG_LINES_IN_MEMORY`. For all lines, use `read_logs`."""
    @property
    def requests(self) -> list[BlockingRequest]:
        """The open requests, oldest first."""
    def send(self, name: str, value: Any = None, *, id: str | None = None, by: str | None = None) -> bool:
        """Send a message to this run. Returns True if the run was waiting for it. See `Client.send`.

        Args:
            name: the name that the run passes to `Context.wait_for_message`.
            value: a JSON value, or a value that pydantic can convert to JSON.
            id: your own id, for deduplication. Messages with the same name and id count only once.
            by: the sender. Default: `Client.person`.

        Raises:
            InvalidTransitionError: the run has ended.
            InvalidAnswerError: the run is waiting for this message, but the value does not fit its type.
        """
    def call(
        self, name: str, value: Any = None, *, timeout: float | timedelta | None = None, id: str | None = None
    ) -> Any:
        """Call the run, and return its reply once that is durable. The run reads it with `Context.wait_for_call`.

        If the run is already waiting for the call, it counts as read on arrival, even during a pause or without a
        worker. A retry or fork may read the call again, but does not change its first reply. The timeout counts real
        time, even in tests.

        Args:
            name: name of the call.
            value: what the run receives.
            timeout: seconds, or a timedelta, to wait. An unread call is then withdrawn. Default: no limit.
            id: your own id. The run reads a call with the same name and id once, and repetitions get the same answer.

        Raises:
            CallError: the call was rejected, had a wrong type or timed out, or the run ended without replying.
        """
    def state(self) -> dict[str, Any]:
        """Return what the run has set with `Context.publish`. This needs no worker, and works after the run's end."""
    def refresh(self) -> BlockingExecution[R_co]:
        """Read the current state of the run from the database or server."""
    def wait(self, timeout: float | timedelta | None = None) -> RunStatus:
        """Wait until the run ends, and return its status.

        Args:
            timeout: seconds, or a timedelta, after which this returns the current status. Default: no limit.
        """
    def read_value(self, large: LargeValue) -> Any:
        """Read a large value in full, as plain JSON. Over 1 MiB, events, steps and requests have only a preview.

        Args:
            large: the `large` field of an event, step or request.

        Raises:
            ValueNotFoundError: this run has no such value.
        """
    def steps(self) -> list[StepRecord]:
        """List the steps, sleeps, requests and child runs of the run in the order in which they started."""
    def read_logs(self, after: int = 0, limit: int = limits.PAGE_SIZE) -> list[LogLine]:
        """Return log lines with a number above `after`, oldest first.

        The log also has what the run's code writes with `logging`. By default, that is your own code's records from
        ``INFO`` up, and a library's warnings and errors. An installed package counts as your code if it defines a
        workflow, a task or a step. What a thread logs after its run has ended is left out.

        Args:
            after: the `number` of the last line that you have. Default: read from the start.
            limit: the most lines to return. Default: `PAGE_SIZE`, which is 200.
        """
    def events(self, after: int = 0) -> Iterator[Event]:
        """Yield the events with a number above `after`, then new ones until the run ends.

        After each event, the properties of this handle are at least as new as the event.

        Args:
            after: the `number` of the last event that you have. Default: read from the start.
        """
    def parts(self) -> Iterator[Part]:
        """Yield what the running steps send with `current_step().send`, until the run ends.

        It starts with what the running steps have already sent. When `part.ended` is true, drop the parts of that step:
        its result replaces them, or the step runs again. There is no backpressure: a slow reader misses parts.
        """
    def stream(self, after: str | None = None) -> Iterator[StreamItem]:
        """Yield the run's parts, requests and their outcomes, published state and end, in order.

        A request appears again after an edit or an invalid answer. Waits for messages and calls do not appear. A crash
        of PostgreSQL can delete a run's last parts without a ``gap``.

        Survives a crash: every item and its cursor; parts only with ``@workflow(keep_stream=True)``.

        Args:
            after: the `cursor` of the last item that you have. Default: read from the start.

        Raises:
            InvalidValueError: `after` is not a cursor of this run.
        """
    def pause(self, reason: str | None = None, *, by: str | None = None) -> None:
        """Pause the run and its child runs. Running steps finish, and nothing new starts.

        Once the running steps have finished, sleeps, retry delays and the run's timeout stop counting, unless the
        timeout has ``clock="wall"``. Open requests still escalate and expire on time, and can still be answered.

        Args:
            reason: recorded with the pause.
            by: who pauses. Default: `Client.person`.

        Survives a crash: the pause.

        Raises:
            InvalidTransitionError: the run is already paused, is being cancelled, or has ended.
        """
    def resume(self, *, by: str | None = None) -> None:
        """Resume a paused run. Open requests stay open.

        Args:
            by: who resumes. Default: `Client.person`.

        Raises:
            InvalidTransitionError: the run is not paused.
        """
    def retry_now(self, *, by: str | None = None) -> None:
        """Skip the delay before the next attempt of the run, or of each of its steps that is retrying.

        It adds no attempt, and shortens no sleep. For a run that has failed, use `retry`.

        If a child run is retrying, call this on the child, not on its parent.

        Args:
            by: who skips the delay. Default: `Client.person`.

        Survives a crash: that the delay was skipped.

        Raises:
            InvalidTransitionError: the run is not retrying, or is paused.
        """
    def cancel(
        self, reason: str | None = None, *, by: str | None = None, graceful: bool | None = None
    ) -> Literal["cancelled", "cancelling"]:
        """Cancel the run. Returns `cancelled`, or `cancelling` while its cleanup code is running.

        Args:
            reason: recorded with the run. Overrides `Cancel.reason`.
            by: who cancels. Default: `Client.person`.
            graceful: False ends the run immediately, without cleanup or undos. Default: `Cancel.graceful`.

        Survives a crash: the cancellation, its reason and its deadline.

        Raises:
            InvalidTransitionError: the run has already ended.
            CancelVetoedError: `before_cancel` returned False.
        """
    def retry(self, *, again: bool = False, by: str | None = None) -> BlockingExecution[R_co]:
        """Retry a failed or cancelled run as a new run. Completed steps are kept, and failed ones run again.

        Approvals are kept too, except in a second retry, which requests them again like `fork`.
        It keeps its options, but takes a longer timeout from the deployed decorator, unless its start set one.

        Rejected and undecided requests start over, without their votes. A wait for a message or a person that lost a
        race opens again, and can win. A step that returned after a timeout or cancel, without having seen `cancelled`,
        keeps its result if that was stored before the retry began.

        Args:
            again: retry the run even if it already has a `successor` from an earlier retry or fork.
            by: who retries. Default: `Client.person`.

        Raises:
            AlreadyRetriedError: the run already has a successor.
            InvalidTransitionError: the run has not failed or been cancelled, or its cleanup steps have run.
        """
    def fork(self, after_step: str | None = None, *, by: str | None = None) -> BlockingExecution[R_co]:
        """Start a new run that keeps the journal of this run up to a completed step.

        The new run requests the kept approvals again, unless one vote was enough and `by` may cast it. Kept steps
        that follow these approvals do not run again. Its options and timeout are those that a `retry` gets.

        A fork repeats every later step with a new idempotency key, even one with ``at_most_once``, so it can pay twice.
        Child runs with approvals are forked too, and ask again. Approvals of earlier chapters are not requested again.

        Args:
            after_step: key or unique name of the last step to keep. Default: keep only the input.
            by: who forks. Default: `Client.person`.

        Raises:
            InvalidOptionError: `after_step` does not name exactly one completed step.
        """

class RequestMirror(Mirror):
    @property
    def id(self) -> str: ...
    @property
    def run_id(self) -> str: ...
    @property
    def workflow(self) -> str: ...
    @property
    def kind(self) -> RequestKind: ...
    @property
    def status(self) -> RequestStatus: ...
    @property
    def prompt(self) -> str: ...
    @property
    def payload(self) -> Any: ...
    @property
    def original(self) -> Any: ...
    @property
    def digest(self) -> str: ...
    @property
    def revision(self) -> int: ...
    @property
    def schema_(self) -> dict[str, Any] | None: ...
    @property
    def approvers(self) -> tuple[str, ...]: ...
    @property
    def not_by(self) -> tuple[str, ...]: ...
    @property
    def four_eyes(self) -> bool: ...
    @property
    def started_by(self) -> tuple[str, ...]: ...
    @property
    def escalate_to(self) -> tuple[str, ...]: ...
    @property
    def escalates_at(self) -> Instant | None: ...
    @property
    def delegations(self) -> tuple[Delegation, ...]: ...
    @property
    def required_approvals(self) -> int: ...
    @property
    def reject_threshold(self) -> int: ...
    @property
    def auto_approve_on_timeout(self) -> bool: ...
    @property
    def channels(self) -> tuple[str, ...]: ...
    @property
    def opened_at(self) -> Instant: ...
    @property
    def expires_at(self) -> Instant | None: ...
    @property
    def closed_at(self) -> Instant | None: ...
    @property
    def responses(self) -> tuple[Response, ...]: ...
    @property
    def answer(self) -> Any: ...
    @property
    def large(self) -> LargeValue | None: ...
    @property
    def message(self) -> str | None: ...
    @property
    def gate(self) -> bool: ...
    @property
    def damaged(self) -> str | None: ...
    def approve(self, reason: str | None = None, *, value: Any = None, by: str | None = None) -> BlockingRequest:
        """Approve this request, and return the updated request. If the request has changed, the vote is rejected.

        It also answers a graph's ``interrupt()`` with True, if that has no schema or asks for a boolean.

        Args:
            reason: recorded with the vote.
            value: approve this instead of the payload. Possible if the approval was requested with ``edit=``. Earlier
                votes no longer count.
            by: who votes. Default: `Client.person`. Each person has one vote.

        Survives a crash: the vote.

        Raises:
            RequestClosedError: the request is already closed.
            StaleRequestError: the request has changed since you read it.
            NotAnApproverError: the person may not vote on this request.
            VoteConflictError: the person has already voted differently.
            InvalidAnswerError: the value is not valid, or the payload cannot be changed.
            RequestNotFoundError: the request is neither an approval nor such an interrupt.
        """
    def reject(self, reason: str | None = None, *, by: str | None = None) -> BlockingRequest:
        """Reject this request, or answer an interrupt with False. See `approve`."""
    def respond(self, value: Any, *, by: str | None = None) -> BlockingRequest:
        """Answer an input or attention request with a JSON value, or a value that pydantic can convert to JSON.

        Survives a crash: the answer.

        Raises:
            InvalidAnswerError: the answer is not valid. The request stays open.
            RequestClosedError: the request is already closed.
            StaleRequestError: the request has changed since you read it.
            NotAnApproverError: the person may not answer this request.
            RequestNotFoundError: the request is an approval.
        """
    def delegate(self, to: str, reason: str | None = None, *, by: str | None = None) -> BlockingRequest:
        """Let another person answer this request on your behalf, and return the updated request.

        You can still answer it yourself until that person does.

        Args:
            to: name of that person.
            reason: recorded with the request.
            by: who delegates. Default: `Client.person`.

        Survives a crash: the delegation.

        Raises:
            NotAnApproverError: `by` has no answer of their own to delegate.
            InvalidOptionError: `to` is not allowed to answer, or can already answer.
            RequestClosedError: the request is closed.
        """
    def read_file(self, name: str) -> File:
        """Read a `File` of the payload, by its name or its ``sha256``.

        Raises:
            AttachmentNotFoundError: the payload has no such file.
            InvalidOptionError: different files have that name.
        """
    def to_wire(self) -> dict[str, Any]: ...
    def model_dump(self, **options: Any) -> dict[str, Any]: ...
    def model_dump_json(self, **options: Any) -> str: ...

class ScheduleMirror(Mirror):
    @property
    def name(self) -> str:
        """The name of the schedule."""
    def pause(self, *, by: str | None = None) -> None:
        """Pause the schedule. Runs that are due during the pause are skipped.

        Args:
            by: who pauses. Default: `Client.person`.
        """
    def resume(self, *, by: str | None = None) -> None:
        """Resume the schedule. The next run starts when the rule is due again.

        Args:
            by: who resumes. Default: `Client.person`.
        """
    def delete(self, *, by: str | None = None) -> None:
        """Delete the schedule. Its runs are kept.

        Args:
            by: who deletes. Default: `Client.person`.
        """
    def trigger(self, *, by: str | None = None) -> BlockingExecution[Any]:
        """Start one run as if the schedule were due now, even if it is paused, and return the handle to that run.

        The run has the schedule's input and options, and `ctx.scheduled_at` is the current time. If the rule is due in
        that very millisecond, or another run has it, the run gets the next free one. No later tick moves.

        Args:
            by: who starts the run. Default: `Client.person`.

        Raises:
            InvalidTransitionError: the schedule has ``overlap="skip"``, and its run `run_id` has not ended.
            ScheduleNotFoundError: the schedule was deleted.
            UnknownWorkflowError: this process, or else the server, has not imported the workflow.

        Survives a crash: the run, once this returns.
        """
    def backfill(self, start: datetime, end: datetime, *, by: str | None = None) -> list[str]:
        """Start all runs that were due from `start` to `end`, and return their ids.

        Runs that already started do not start again, even if they were deleted; those are not in the result. Future
        times are left to the schedule. Unless the schedule allows overlap, the runs execute one after another.

        The runs do not wait for other runs of the schedule. If they have a `Limit`, that alone decides how many execute
        at once.

        Args:
            start: the start of the period. Needs a time zone.
            end: the end of the period. Needs a time zone.
            by: who starts the runs. Default: `Client.person`.

        Raises:
            LimitExceededError: the period has more runs than the limit `BACKFILLED_RUNS`.
            ScheduleNotFoundError: the schedule was deleted.
        """
