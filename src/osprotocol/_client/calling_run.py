"""Finds the *calling run*: the run on whose behalf the current code executes.

A run that such code starts records the calling run, so that pruning can remove both together. Over HTTP, the id travels
in the header ``OSP-Calling-Run``.
"""

from contextvars import ContextVar

from osprotocol.workflow import running

given_run_id: ContextVar[str | None] = ContextVar("osprotocol_given_run_id", default=None)
"""The calling run outside workflow code and steps: in a callback, and while a server handles a run's request."""


def calling_run_id() -> str | None:
    """Return the id of the calling run; None if the code does not execute for a run."""
    running_code = running.get()
    return given_run_id.get() if running_code is None else running_code.run_id
