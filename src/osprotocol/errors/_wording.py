"""The parts of error messages that other code reads back, and their only readers.

The error of a failed run is stored as a type and a message, without its fields. So this wording may not change.
"""

import re
from collections.abc import Iterable
from typing import Final

RUN_SUFFIX: Final = " (run {run_id})"


def without_run_suffix(message: str, run_id: str) -> str:
    """Return a message for a place that already names its run."""
    return message.replace(RUN_SUFFIX.format(run_id=run_id), "")


def without_run_prefix(message: str, run_id: str) -> str:
    """Return why an action was rejected, for a place that already names its run."""
    return message.removeprefix(f"run {run_id}: ")


def without_request_prefix(message: str, request_id: str) -> str:
    """Return why an answer was rejected, for a place that already names its request."""
    return message.removeprefix(f"request {request_id}: ")


def step_failure(step: str, attempts: int, error_type: str, message: str) -> str:
    """Return the message of a `StepFailedError`, up to its run."""
    tries = f" after {attempts} attempts" if attempts > 1 else ""
    return f"step {step!r} failed{tries}: {error_type}: {message}"


def step_error_type(message: str) -> str | None:
    """Return the `error_type` of a `step_failure`; None for any other text."""
    found = re.match(r"step '[^']*' failed[^:]*: (\w+): ", message)
    return found[1] if found else None


def cause_in(message: str) -> str:
    """Return only what the step of a `step_failure` has raised, and any other text unchanged."""
    return re.sub(r"""\Astep (['"]).*?\1 failed(?: after \S+ attempts?)?: (?:TerminalError: )?""", "", message)


def child_failure(run_id: str, workflow: str, ending: str) -> str:
    """Return the message of a `ChildFailedError`."""
    return f"child run {run_id} of workflow {workflow!r} {ending}"


def failed_child_workflows(text: str) -> list[str]:
    """Return the workflow of each `child_failure` that a text quotes."""
    return re.findall(r"child run \S+ of workflow '([^']+)' ", text)


def problem_count(count: int, *, is_exact: bool) -> tuple[str, str]:
    """Return the pair that ends a shortened list of problems."""
    number = f"{count:,}" if is_exact else f"{count:,} or more"
    return "$", f"has {number} problems in all"


def is_problem_count(message: str) -> bool:
    """Return whether a message is that of a `problem_count`."""
    return re.match(r"has [\d,]+ (or more )?problems in all", str(message)) is not None


def problem_list(problems: Iterable[tuple[str, str]]) -> str:
    """Return problems as one line. Their count comes first, because a long line loses its end."""
    ordered = sorted(problems, key=lambda problem: not is_problem_count(problem[1]))
    return "; ".join(f"{path}: {message}" for path, message in ordered)
