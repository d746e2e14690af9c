"""Prints a run for `osp show RUN`: first its status, then its details, steps and result.

The command reads everything into a `ShownRun` and calls `write_run`, so nothing here queries the database. The *brief*
form fits on a screen or two: it summarizes or truncates long sections, and names the command that prints them whole.
*Facts* are ``name: value`` lines, of which `write_facts` omits the empty ones.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.holds import is_about_undo
from osprotocol._terminal.display import custom_title, progress_text
from osprotocol._terminal.text import real_now
from osprotocol._text.changes import changes_of, summary
from osprotocol._text.outlines import count_activities
from osprotocol._text.status import (
    WHEN_LIMIT_ALLOWS,
    describe_wait,
    failed_try,
    note_of,
    starters_text,
    state_text,
    try_waits_for_limit,
)
from osprotocol.cli.output import (
    clean,
    for_terminal,
    instant,
    is_stdout_terminal,
    pretty,
    report_truncation,
    short,
    to_json,
    write,
    write_facts,
)
from osprotocol.cli.show.checkpoints import write_checkpoints
from osprotocol.cli.show.failed_items import write_failed_items
from osprotocol.cli.show.steps import status_of, write_steps
from osprotocol.cli.started_runs import StartedRuns
from osprotocol.protocol.events import StepRecord
from osprotocol.protocol.large import LargeValue
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_NAME_WIDTH = len("Continued as")
"""The length of the longest fact name, which aligns the two blocks of facts."""
_MAX_INPUT_CHARACTERS = 200
_MAX_LISTED_CHILDREN = 5
_MAX_BRIEF_WAITS = 5
_WHOLE_LINES, _WHOLE_CHARACTERS = 20, 2_400
"""The brief form prints a text whole up to this size, which is enough for the usual traceback of a step."""
_END_LINES, _END_CHARACTERS = 8, 1_000
"""How much the brief form prints from each end of a longer text."""


class ShownRun(NamedTuple):
    """A run with everything that `osp show` has read about it.

    Attributes:
        input: the input of the current chapter. If `large_input` is set, it may be only a preview.
        large_input: the description of an input that is too large to show; otherwise None.
        chapter: a description of the current chapter; None for the first.
        requests: the run's open requests.
        steps: all recorded operations, including sleeps and child runs. A step's `key` is its position.
        started: the runs that its steps have started, with a summary of each in `outline_by_key`.
        result: None unless the run has completed. If `large_result` is set, it is only a preview.
        large_result: the description of a result that is too large to show; otherwise None.
    """

    run: RunSnapshot
    input: Any
    large_input: LargeValue | None
    chapter: str | None
    requests: Sequence[Request]
    steps: Sequence[StepRecord]
    started: StartedRuns
    result: Any
    large_result: LargeValue | None


def write_run(shown: ShownRun, *, is_brief: bool) -> None:
    """Print all sections of a run, in the brief form if `is_brief` is set."""
    run = shown.run
    write_facts(_state_facts(run, is_brief=is_brief), name_width=_NAME_WIDTH)
    write_failed_items(run, shown.steps, is_brief=is_brief)
    write_facts(_other_facts(shown), name_width=_NAME_WIDTH)
    _write_cause(run, shown.steps, is_brief=is_brief)
    _write_open_requests(run, shown.requests, is_brief=is_brief)
    # The brief form may leave steps out, and returns only the steps that it has printed.
    listed_steps = write_steps(run.id, shown.steps, shown.started.outline_by_key, is_brief=is_brief)
    write_checkpoints(run.id, shown.steps, is_brief=is_brief)
    if shown.result is not None:
        write("Result:")
        _write_text(pretty(shown.result), f"osp show {run.id} --value result", is_brief=is_brief)
    # For each value of which only a preview was shown, name the command that prints all of it.
    report_truncation(run.id, "input", shown.large_input)
    report_truncation(run.id, "result", shown.large_result)
    for step in listed_steps:
        report_truncation(run.id, step.key, step.large)


def _state_facts(run: RunSnapshot, *, is_brief: bool) -> dict[str, object]:
    """Return the first block of facts: which run this is, its status, and why it has that status."""
    return {
        "Run": run.id,
        "Title": custom_title(run),
        "Workflow": run.workflow + (f" (version {run.version})" if run.version else ""),
        "Status": state_text(run),
        "Error": short(f"{run.error.type}: {run.error.message}", limits.ERROR_CHARACTERS) if run.error else None,
        "Waits for": _waits_text(run, is_brief=is_brief),
        "Starts": instant(run.start_at) if run.start_at else None,
        "Stuck": run.stuck,
        "Retrying": run.retrying and failed_try(run.retrying),
        "Next try": _next_try_text(run),
        "Damaged": run.damaged,
        "Cancelled by": run.cancelled_by,
        "Reason": run.cancel_reason,
        "Paused": next((wait.prompt or "yes" for wait in run.waiting_on if wait.kind == "paused"), None),
        "Progress": progress_text(run.progress).strip(),
    }


def _next_try_text(run: RunSnapshot) -> str | None:
    """Return when a retrying run makes its next try, or None if the run is not retrying."""
    if run.retrying is None:
        return None
    return WHEN_LIMIT_ALLOWS if try_waits_for_limit(run, real_now()) else instant(run.retrying.next_at)


def _other_facts(shown: ShownRun) -> dict[str, object]:
    """Return the second block of facts: the run's input, its related runs, and where and when it ran."""
    run = shown.run
    origin = f"{run.origin.kind} of {run.origin.run_id}" if run.origin else None
    if run.origin and run.origin.after_step:
        origin = f"{origin} after {run.origin.after_step}"
    return {
        "Spent": run.spending,
        "Chapter": shown.chapter,
        "Attempt": run.attempt or None,
        "Input": _input_text(shown),
        "Labels": ", ".join(f"{name}={text}" for name, text in run.labels.items()),
        "Key": run.idempotency_key,
        "Origin": origin,
        "Continued as": run.successor,
        "Parent": run.parent_id,
        "Children": _children_text(run, shown.steps, shown.started),
        "Queue": run.queue,
        "Worker": run.worker,
        "Created": instant(run.created_at),
        "Ended": instant(run.ended_at) if run.ended_at else None,
    }


def _input_text(shown: ShownRun) -> str | None:
    """Return the beginning of the input, or None if the run has no input."""
    if shown.input is None:
        return None
    text = shown.input if isinstance(shown.input, str) else to_json(shown.input)
    beginning = short(text, _MAX_INPUT_CHARACTERS)
    # For a large input, `report_truncation` prints the advice instead.
    needs_advice = len(text) > _MAX_INPUT_CHARACTERS and shown.large_input is None and is_stdout_terminal()
    return f"{beginning} ('osp show {shown.run.id} --value input' prints all)" if needs_advice else beginning


def _waits_text(run: RunSnapshot, *, is_brief: bool) -> str:
    """Return the fact "Waits for". Open requests and pauses are not in it, because they are printed elsewhere."""
    waits = list(filter(None, map(_wait_text, run.waiting_on)))
    if is_brief and len(waits) > _MAX_BRIEF_WAITS:
        waits[_MAX_BRIEF_WAITS:] = [
            f"and {len(waits) - _MAX_BRIEF_WAITS:,} more, which 'osp show {run.id} --all' lists"
        ]
    return "; ".join(waits)


def _wait_text(wait: Waiting) -> str | None:
    """Describe a wait for a message or for a slot of a limit (the kind ``place``). Return None for other waits."""
    until = f", until {instant(wait.until)}" if wait.until else ""
    if wait.kind == "message":
        return f"{describe_wait(wait)}, key {wait.key}{until}"
    return describe_wait(wait) + until if wait.kind == "place" else None


def _children_text(run: RunSnapshot, steps: Sequence[StepRecord], started: StartedRuns) -> str:
    """Return the ids of a run's child runs. If there are many, a terminal gets counts by status instead."""
    if len(started.child_ids) <= _MAX_LISTED_CHILDREN or not is_stdout_terminal():
        return ", ".join(started.child_ids)
    children = (step for step in steps if step.kind == "child")
    counts = count_activities(status_of(step, started.outline_by_key.get(step.key)) for step in children)
    counts_text = ", ".join(f"{number:,} {activity}" for activity, number in counts.items())
    advice = f"see 'osp list --parent {run.id}'"
    return f"{counts_text}; {advice}" if counts_text else advice


def _write_cause(run: RunSnapshot, steps: Sequence[StepRecord], *, is_brief: bool) -> None:
    """Print the traceback of a run's error, and the arguments of the step that caused it."""
    if run.error is None:
        return
    command = f"osp show {run.id} --all"
    if run.error.traceback:
        _write_text(clean(run.error.traceback, lines=True), command, is_brief=is_brief)
    for step in steps:
        # The error of a failed step has that step's position in its details.
        if step.key == run.error.details.get("position") and step.arguments:
            write(f"Arguments of {clean(step.name)}:")
            _write_text(pretty(step.arguments), command, is_brief=is_brief)


def _write_text(text: str, command: str, *, is_brief: bool) -> None:
    """Print a text. With `is_brief`, replace the middle of a long text with a note that `command` prints all of it."""
    text = for_terminal(text)  # Mask passwords before truncating, because half a URL would not be recognized.
    lines = text.split("\n")
    is_long = len(lines) > _WHOLE_LINES or len(text) > _WHOLE_CHARACTERS
    if not (is_brief and is_long):
        write(text)
        return
    # Both ends matter: a traceback begins with the cause, and ends with the workflow's own line.
    head = "\n".join(lines[:_END_LINES])[:_END_CHARACTERS]
    tail = "\n".join(text[len(head) :].split("\n")[-_END_LINES:])[-_END_CHARACTERS:]
    write(f"{head}\n… '{command}' prints all\n{tail}")


def _write_open_requests(run: RunSnapshot, requests: Sequence[Request], *, is_brief: bool) -> None:
    """Print the open requests, each with its approvers' edits, its starters and its note."""
    listed = requests[:_MAX_BRIEF_WAITS] if is_brief else requests
    for request in listed:
        line = f"  {request.id}  {request.kind}: {short(request.prompt)}"
        line += f" (changed: {clean(summary(changes))})" if (changes := changes_of(request)) else ""
        line += clean(starters_text(request.started_by, ", started by "))
        line += f"\n  {clean(note_of(request))}" if request.message else ""
        # This is an attention request from the rollback of a saga.
        if is_about_undo(request.kind, request.payload):
            line += f"\n  'osp show {request.id}' explains the answers retry and skip"
        write("Open request:\n" + line)
    if len(listed) < len(requests):
        write(f"and {len(requests) - len(listed):,} more open requests; 'osp show {run.id} --all' lists them")
