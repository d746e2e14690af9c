"""The run on whose behalf code executes. A run that starts there records it, so that a prune can follow."""

from contextvars import ContextVar

from osprotocol.workflow import running

given_run_id: ContextVar[str | None] = ContextVar("osprotocol_given_run_id", default=None)
"""Set around a callback, and around an HTTP request that a run has sent."""


def calling_run_id() -> str | None:
    """Return the id of that run; None outside of any."""
    here = running.get()
    return given_run_id.get() if here is None else here.run_id
