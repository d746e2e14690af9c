"""The internal exceptions with which the runtime stops code that must not continue.

Those that pass through workflow code derive from `BaseException`, so that ``except Exception`` cannot swallow them.
They are unrelated to the signals of the operating system.
"""


class Unwind(BaseException):
    """Unwinds a run's code so that it leaves this worker's memory, for example when the run is parked."""


class BranchStopped(BaseException):
    """Ends an operation whose branch was told to end, as when it loses a race or a sibling branch fails.

    The user's code gets a `CancelledError` instead; see `core/groups.py`.
    """


class ChapterEnded(BaseException):
    """Ends the code of a run that has called `ctx.continue_with`, and so starts a new chapter with other input.

    Steps in ``finally`` blocks run before the new chapter starts.

    Attributes:
        data: the input of the next chapter, as JSON.
        unread: an ordered set with the positions of the requests whose answers the code has not seen. The requests add
            themselves as this exception unwinds the code, and are carried over to the next chapter.
    """

    def __init__(self, data: bytes) -> None:
        super().__init__("the code called ctx.continue_with")
        self.data = data
        self.unread: dict[str, None] = {}


class StoppedEarly(Exception):
    """Ends a try that was cut off or asked to stop. Its return value is discarded, and no workflow sees this error."""
