"""The wire models that report on a *prune*, the bulk deletion of runs that ended before a given time.

`_engine/pruning.py` builds the report.
"""

from typing import Literal

from osprotocol.protocol._wire import Wire

KeptReason = Literal["unfinished", "newer", "child", "needed", "webhook", "started"]
"""Why a prune has not deleted a run:

- ``unfinished``: the run has not ended.
- ``newer``: it ended after the given time.
- ``child``: it is a child of a run that stays.
- ``needed``: an unfinished run or a retry needs it.
- ``webhook``: a webhook has yet to read its events.
- ``started``: it was started by a run that matches the filter.
"""


class Remaining(Wire):
    """Runs that a prune has left for the same reason.

    Attributes:
        runs: their number, without their children.
        run_ids: the first 20. After a prune by label, all that were ``started``, which no filter finds later.
        message: the reason in words, and what to do.
    """

    reason: KeptReason
    runs: int
    run_ids: tuple[str, ...]
    message: str

    def __str__(self) -> str:
        more = f" and {self.runs - len(self.run_ids)} more" if self.runs > len(self.run_ids) else ""
        subject = "1 run remains" if self.runs == 1 else f"{self.runs} runs remain"
        return f"{subject} ({self.message}): {' '.join(self.run_ids)}{more}"


class Removed(Wire):
    """The number of runs that were deleted, or taken away from a worker.

    Attributes:
        remaining: what a prune has left; omitted if that is nothing.
    """

    runs: int
    remaining: tuple[Remaining, ...] = ()
