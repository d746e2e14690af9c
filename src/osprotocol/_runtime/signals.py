"""The signals that end code which is not to go on. No `Exception`s: ``except Exception`` cannot swallow them."""

from __future__ import annotations


class Unwind(BaseException):
    """Takes a run's code out of memory. Not an `Exception`, so that ``except Exception`` cannot swallow it."""


class BranchStopped(BaseException):
    """Ends an operation whose branch was stopped. Code gets a `CancelledError` instead; see `core/groups.py`."""


class ChapterEnded(BaseException):
    """Ends the code of a run that begins again with other input. Steps in ``finally`` run before that.

    Attributes:
        data: JSON of what it begins with.
        unread: where in the code people were asked, and it has not seen the answer.
    """

    def __init__(self, data: bytes) -> None:
        super().__init__("the code called ctx.continue_with")
        self.data = data
        self.unread: dict[str, None] = {}


class StoppedEarly(Exception):
    """A step ended because its run told it to stop. What it returned is no result, and no workflow receives this."""
