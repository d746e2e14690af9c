"""Formats and parses those parts of error messages that other code has to read back.

The error of a failed run is stored as a type and a message, without its attributes. Code that needs a detail, such as
the exception that a step raised, therefore parses the message. Each format stands beside its parser here. Do not change
the wording, because stored messages must still parse.

A *problem* is a ``(path, message)`` pair from the validation of a value, as in `InvalidValueError.problems`.
"""

import re
from collections.abc import Iterable
from typing import Final

RUN_SUFFIX: Final = " (run {run_id})"
"""The template with which the errors of steps and of `ctx.map` name their run."""


def without_run_suffix(message: str, run_id: str) -> str:
    """Remove each `RUN_SUFFIX` of this run from a message, for a page or text that already names the run."""
    return message.replace(RUN_SUFFIX.format(run_id=run_id), "")


def without_run_prefix(message: str, run_id: str) -> str:
    """Remove the leading ``run ID:`` from a message, for a page or text that already names the run."""
    return message.removeprefix(f"run {run_id}: ")


def without_request_prefix(message: str, request_id: str) -> str:
    """Remove the leading ``request ID:`` from a message, for a page or text that already names the request."""
    return message.removeprefix(f"request {request_id}: ")


def format_step_failure(step: str, attempts: int, error_type: str, message: str) -> str:
    """Return the message of a `StepFailedError` without its `RUN_SUFFIX`.

    For example: ``step 'pay' failed after 3 attempts: CardError: declined``.
    """
    tries = f" after {attempts} attempts" if attempts > 1 else ""
    return f"step {step!r} failed{tries}: {error_type}: {message}"


def parse_step_error_type(message: str) -> str | None:
    """Return the `error_type` in a message from `format_step_failure`, such as ``CardError``; None for other text."""
    match = re.match(r"step '[^']*' failed[^:]*: (\w+): ", message)
    return match[1] if match else None


def strip_step_prefix(message: str) -> str:
    """Return only the step's exception from a message of `format_step_failure`, and any other text unchanged.

    ``step 'pay' failed: CardError: declined`` becomes ``CardError: declined``. The type ``TerminalError`` is dropped
    too.
    """
    return re.sub(r"""\Astep (['"]).*?\1 failed(?: after \S+ attempts?)?: (?:TerminalError: )?""", "", message)


def format_child_failure(run_id: str, workflow: str, ending: str) -> str:
    """Return the message of a `ChildFailedError`. `ending` says how the child ended, such as ``was cancelled``."""
    return f"child run {run_id} of workflow {workflow!r} {ending}"


def failed_child_workflows(text: str) -> list[str]:
    """Return the workflow name in each message of `format_child_failure` that a text contains, outermost first.

    `_text/status.py` uses the names to hide the text from people who may not see one of those workflows.
    """
    return re.findall(r"child run \S+ of workflow '([^']+)' ", text)


def problem_count(count: int, *, is_exact: bool) -> tuple[str, str]:
    """Return the extra problem that ends a shortened list, and says how many problems there are in all.

    Its path ``$`` stands for the whole value. `is_exact` is false if `count` is only a lower bound.
    """
    number = f"{count:,}" if is_exact else f"{count:,} or more"
    return "$", f"has {number} problems in all"


def is_problem_count(message: str) -> bool:
    """Return whether the message of a problem comes from `problem_count`."""
    return re.match(r"has [\d,]+ (or more )?problems in all", str(message)) is not None


def format_problems(problems: Iterable[tuple[str, str]]) -> str:
    """Join problems into one line. A `problem_count` goes first, because a long message is truncated at its end."""
    ordered = sorted(problems, key=lambda problem: not is_problem_count(problem[1]))
    return "; ".join(f"{path}: {message}" for path, message in ordered)
