"""Words the state of runs and requests, for the terminal, the console, notifications and agents. Pure.

Each of those has its own layout and escaping, but takes the words from here, so that they all agree. Many of the
functions are also called by name from the console's templates (see `server/console/rendering.py`).

A *wait* is an entry of `RunSnapshot.waiting_on`; its kind ``place`` means a slot under a limit. A run is *stuck* if
`RunSnapshot.stuck` says why it cannot continue, in the form "cause; remedy".

A run's *attempt* is one execution of the whole workflow, and a *try* one of a step. A request's *responses* are the
votes or answers so far. `name_key` and `identity` normalize people's names for comparison.
"""

import re
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final, assert_never

from osprotocol._foundation import limits
from osprotocol._lifecycle import calls
from osprotocol._lifecycle.eligibility import identity, name_key
from osprotocol._lifecycle.notices import parse_notice
from osprotocol._lifecycle.snapshot import ROLLBACK_PROGRESS
from osprotocol._lifecycle.state import RequestState
from osprotocol._text.excerpts import items_in, with_items
from osprotocol._text.format import NEARLY, count, listed, rough
from osprotocol.errors._wording import failed_child_workflows, without_run_suffix
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol.request import Request, Response
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import Retrying, RunSnapshot, Waiting

NEEDS_DEVELOPER: Final = "a developer must look at it"
HIDDEN_FAILURE: Final = "a child run of another workflow did not complete"
_WRAPPER_ERRORS: Final = ("StepFailedError", "TerminalError", "RunTimedOutError", "ChildFailedError")
"""The library's errors that only wrap a message, so that their names tell the reader nothing."""
_ENDING_BY_STATUS: Final = {"completed": "has completed", "failed": "has failed", "cancelled": "was cancelled"}
_WORDS_BY_LIMIT_REASON: Final = {"concurrency": "all slots in use", "rate": "rate used up", "pause": "paused"}
WHEN_LIMIT_ALLOWS: Final = "when its limit allows"


# ----------------------------------------------------------------------- runs


def is_rolling_back(run: RunSnapshot) -> bool:
    """Return whether a run says that it is rolling back. This is for wording; rules read `RunState.saga`."""
    return run.progress.message == ROLLBACK_PROGRESS


def status_words(run: RunSnapshot) -> str:
    """Return the status for a sentence or badge: ``failed``, ``cancelling``, ``paused``, ``waiting for Maria``."""
    if is_rolling_back(run) and own_pause(run) is None:
        return "rolling back"
    if run.cancelling:
        return "cancelling"
    if run.status is not RunStatus.AWAITING:
        return "retrying" if run.retrying else run.status.value
    if own_pause(run) is not None:
        return "paused"
    # `who` names the people who may answer. It is empty if anyone may.
    names = sorted({name for wait in run.waiting_on if wait.kind in ("approval", "input") for name in wait.who})
    if not names:
        return run.status.value
    if len(names) == 1:
        return f"waiting for {names[0]}"
    return f"waiting for {count(len(names), 'person', 'people')}"


def state_text(run: RunSnapshot) -> str:
    """Return the status in wire values, for tables that scripts read: ``awaiting approval``, ``pending (place)``."""
    if run.damaged:
        return f"{run.status.value} (damaged)"
    if run.cancelling:
        return "cancelling"
    kinds = ", ".join(dict.fromkeys(wait.kind for wait in run.waiting_on))
    if run.status is RunStatus.AWAITING and kinds:
        return f"awaiting {kinds}"
    return run.status.value + (f" ({kinds})" if kinds else "")


def ending(status: str) -> str:
    """Return the verb phrase for a final status: ``has completed``, ``has failed``, ``was cancelled``."""
    return _ENDING_BY_STATUS[status]


def with_reason(text: str, reason: str | None) -> str:
    """Append the reason for a pause or a cancel, if there is one."""
    return f"{text}: {reason}" if reason else text


def own_pause(run: RunSnapshot) -> Waiting | None:
    """Return the pause of the run itself, as opposed to that of a child run."""
    return next((wait for wait in run.waiting_on if wait.kind == "paused" and wait.run_id is None), None)


def describe_wait(wait: Waiting) -> str:
    """Return what a run waits for, as the object of "waits for": ``message paid``, ``a place, 2 ahead``."""
    match wait.kind:
        case "message":
            # A call is a message whose name has a special suffix. The prompt is that name.
            return f"{'call' if (wait.prompt or '').endswith(calls.SUFFIX) else 'message'} {wait.prompt}"
        # Steps wait for their limit. In the next case, the run waits for its own.
        case "place" if wait.limit is not None:
            return wait.prompt or wait.limit
        case "place":
            # `run_id` is the run that holds the slot, and `prompt` describes the wait, as in "2 ahead".
            return f"a place; run {wait.run_id} has it, {wait.prompt}" if wait.run_id else f"a place, {wait.prompt}"
        case "paused":
            return "a person to resume it" + (f" ({wait.prompt})" if wait.prompt else "")
        case "approval" | "input" | "attention":
            return wait.prompt or "a person"
        case _:
            assert_never(wait.kind)


def limit_waits(run: RunSnapshot) -> list[Waiting]:
    """Return the waits of a run's steps for their limits."""
    return [wait for wait in run.waiting_on if wait.limit is not None]


def limit_reason_words(reason: str) -> str:
    """Return why steps wait for a limit: ``all slots in use``, ``rate used up`` or ``paused``."""
    return _WORDS_BY_LIMIT_REASON.get(reason, reason)


def describe_limit_wait(limit: str, step: str, reason: str) -> str:
    """Return the object of "waits for": ``limit 'carrier' of step buy (paused)``."""
    of_step = "" if step == limit else f" of step {step}"
    return f"limit {limit!r}{of_step} ({limit_reason_words(reason)})"


def describe_limited_steps(health: QueueHealth) -> str:
    """Return which limits the steps of a workflow wait for: ``3 steps waiting for limit 'carrier' (paused)``."""
    return ", ".join(
        f"{count(waiting.steps, 'step')} waiting for limit {waiting.limit!r} ({limit_reason_words(waiting.reason)})"
        for waiting in health.limited_steps
    )


def error_text(run: RunSnapshot) -> str:
    """Return why a run failed, without its id; empty if it did not fail."""
    return "" if run.error is None else error_line(run.error.type, without_run_suffix(run.error.message, run.id))


def failed_try(retrying: Retrying) -> str:
    """Return what failed last, and why: ``try 3 of step sync failed: ConnectionError: refused``."""
    number, error = retrying.failures, retrying.error
    subject = f"attempt {number}" if retrying.step is None else f"try {number} of step {retrying.step}"
    return with_items(f"{subject} failed: {error_line(error.type, error.message)}", items_in(error.details))


def next_try(until: timedelta) -> str:
    """Return ``next try in 5 min`` or ``next try now``, given the time until it is due."""
    return f"next try in {rough(until, NEARLY)}" if until >= timedelta(seconds=1) else "next try now"


def try_waits_for_limit(run: RunSnapshot, now: datetime) -> bool:
    """Return whether the next try of a step is due, and waits for its limit."""
    if run.retrying is None or run.retrying.next_at > now:
        return False
    return any(wait.step == run.retrying.step for wait in limit_waits(run))


def next_try_of(run: RunSnapshot, now: datetime) -> str:
    """Return when a retrying run tries next. A try that is due may still be waiting for its limit."""
    assert run.retrying is not None
    return f"next try {WHEN_LIMIT_ALLOWS}" if try_waits_for_limit(run, now) else next_try(run.retrying.next_at - now)


def error_line(type: str, message: str) -> str:
    """Return an error as ``Type: message``, truncated. The type is left out if it is one of `_WRAPPER_ERRORS`."""
    text = message if type in _WRAPPER_ERRORS and message else f"{type}: {message}"
    return text if len(text) <= limits.ERROR_CHARACTERS else f"{text[: limits.ERROR_CHARACTERS - 1]}…"


# ------------------------------------------------------------------- requests


def starters_text(names: tuple[str, ...], before: str = "") -> str:
    """Return `before`, followed by the people who started a run; "" if there are none.

    Up to ten are listed, because the first is often only the user that an application connects as.
    """
    return before + listed(names, limit=10) if names else ""


def excluded_from(request: Request) -> list[str]:
    """Return the people who may not answer: those in `not_by` and, under `four_eyes`, those who started the run."""
    return [*request.not_by, *(request.started_by if request.four_eyes else ())]


def current_approvers(request: Request) -> list[str]:
    """Return the approvers, with each person from whom the request was reassigned replaced by the new one."""
    delegate_by_approver = {delegation.by: delegation.to for delegation in request.delegations if delegation.reassigned}
    return [delegate_by_approver.get(name, name) for name in request.approvers]


def outstanding_approvers(request: Request) -> list[str]:
    """Return the named approvers who can still answer, and the groups whose members can."""
    # A vote on another's behalf uses up both people.
    voters = [name for response in request.responses for name in (response.by, response.on_behalf_of) if name]
    unavailable = set(map(name_key, (*voters, *excluded_from(request))))
    return [name for name in current_approvers(request) if name_key(name) not in unavailable]


def approvals_of(request: Request) -> int:
    """Return how many people have approved."""
    return sum(response.approved is True for response in request.responses)


def tally(approvals: int, required: int, noun: str = "approval") -> str:
    """Return a count of votes: ``1 of 2 approvals``."""
    return f"{approvals} of {count(required, noun)}"


def vote_word(response: Response) -> str:
    """Return what a person did: ``approved``, ``changed and approved``, ``rejected`` or ``answered``."""
    if response.changed:
        return "changed and approved"
    return {True: "approved", False: "rejected", None: "answered"}[response.approved]


def missing_answers(request: Request) -> str:
    """Return what an open approval or input lacks: ``1 more approval from Ben``, ``an answer``."""
    missing = "an answer"
    if request.kind == "approval":
        approvals = approvals_of(request)
        needed = max(1, request.required_approvals - approvals)
        if approvals:
            missing = count(needed, "more approval")
        else:
            missing = "an approval" if needed == 1 else f"{needed} approvals"
    names = outstanding_approvers(request)
    return f"{missing} from {listed(names)}" if names else missing


def missing_voters(request: Request) -> str:
    """Return who has yet to approve: ``ann, bob``, ``1 of ann, bob`` or ``2 more people``."""
    needed = request.required_approvals - approvals_of(request)
    if not request.approvers:
        noun = "person" if needed == 1 else "people"
        return f"{needed} more {noun}" if request.responses else f"{needed} {noun}"
    candidates = outstanding_approvers(request)
    names = ", ".join(candidates)
    return names if len(candidates) <= needed else f"{needed} of {names}"


def message_without_problem(request: Request | RequestState) -> str | None:
    """Return the message of a request, without the part that says why it was asked again.

    Only a request with a revision above 1 has been asked again. `_lifecycle/notices.py` defines the parts.
    """
    if request.revision == 1:
        return request.message
    return parse_notice(request.message)._replace(problem=None).text


def note_of(request: Request | RequestState) -> str:
    """Return the message of a request for display, prefixed with its kind; "" if no message still applies.

    The reason for asking again is shown only while the request is open.
    """
    message = request.message if request.status == "open" else message_without_problem(request)
    # Each time that a request is asked again, its revision rises.
    is_reopened = request.status == "open" and request.revision > 1
    return parse_notice(message).shown(is_reopened=is_reopened) if message else ""


def expiry_verdict(auto_approve: bool) -> str:
    """Return what becomes of an approval that expires."""
    return "approved automatically" if auto_approve else "rejected"


def on_expiry(kind: str, auto_approve: bool) -> str:
    """Return the clause that follows "Without an answer,"."""
    return f"it is {expiry_verdict(auto_approve)}" if kind == "approval" else "the run continues without one"


def receipt(request: Request, me: str = "") -> str:
    """Return the outcome of a request for the reader named `me`, such as ``You and Ben approved this``.

    While the request is open, return the reader's own vote, or "" if there is none.
    """
    if request.status == "expired":
        if request.kind != "approval":
            return "This expired without an answer"
        return f"This expired without a decision, so it was {expiry_verdict(request.auto_approve_on_timeout)}"
    if request.status == "cancelled":
        return "This was withdrawn, because the run ended or no longer needs an answer"
    my_votes = [response.approved for response in request.responses if identity(response.by) == identity(me)]
    if request.status == "open":
        if not my_votes:
            return ""
        return "You approved this" if my_votes[-1] else "You rejected this"
    # For an answered input this is None, which is also the `approved` of its responses.
    deciding_vote = {"approved": True, "rejected": False}.get(request.status)
    names = [
        response.by
        for response in request.responses
        if response.approved is deciding_vote and identity(response.by) != identity(me)
    ]
    if deciding_vote in my_votes:
        names.insert(0, "You")
    # The remaining statuses are verbs: approved, rejected and answered.
    return f"{listed(names, limit=8)} {request.status} this" if names else f"This was {request.status}"


def describe_pause(kind: str, name: str) -> str:
    """Return why a run of a paused queue or workflow does not continue. `is_pause` must match this text."""
    return f"{kind} {name!r} is paused; resume it with 'osp {kind} resume {name}'"


def is_pause(stuck: str | None) -> bool:
    """Return whether the reason why a run is stuck is a text from `describe_pause`."""
    return re.match(r"(queue|workflow) '[^']+' is paused;", stuck or "") is not None


def split_stuck(stuck: str) -> tuple[str, str]:
    """Return the cause and the remedy in the text that says why a run is stuck."""
    cause, _, remedy = stuck.partition(";")
    return cause, remedy.removeprefix(" ")


def without_hidden_child(text: str, may_see: Callable[[str], bool]) -> str:
    """Return a text, or `HIDDEN_FAILURE` if it quotes the error of a child run that the reader may not see.

    `may_see` takes the name of a workflow.
    """
    return text if all(map(may_see, failed_child_workflows(text))) else HIDDEN_FAILURE
