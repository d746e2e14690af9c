"""Who could approve under earlier releases. Their stored requests keep that meaning."""

from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._values.json import decode


def at_sign_in(run: RunState) -> str:
    """Return the `RequestState.at_sign` for a new request of a run.

    Early 0.1 had no groups, so ``@ann`` was a person, and a migration has marked its requests with ``person``. The code
    of its runs may or may not have been updated since, so their later requests get ``either``.
    """
    return "either" if run.is_from_first_release else "group"


def was_approved_by_its_editor(request: RequestState) -> bool:
    """Return whether an edited approval was closed when its editor could still approve alone, despite four eyes."""
    return request.status == "approved" and len(decode(request.responses)) == 1
