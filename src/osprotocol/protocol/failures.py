"""Groups failed runs by their reason, and defines the wire models for those groups and for the histogram of ended runs.

Runs have the same *reason* if they have the same workflow, exception type and message, apart from data that varies from
run to run. For example, ``order 17 not found`` and ``order 18 not found`` are shown as one failure, ``order … not
found``. `_varying.py` decides what varies, and `_engine/views/failures.py` builds the reports.
"""

from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._values.json import digest
from osprotocol._values.redaction import redact_text
from osprotocol.errors._wording import without_run_suffix
from osprotocol.protocol._wire import Instant, Wire
lazy from osprotocol.protocol._varying import split_varying

COLUMNS = 48
"""The default number of time buckets in a histogram. For one day, each is half an hour."""
_MAX_EXAMINED_CHARACTERS = 4 * limits.ERROR_CHARACTERS
"""How much of a message is examined. It is more than is shown, because varying data may take up much of it."""
_ID_CHARACTERS = 12
_ELLIPSIS = "…"
"""Replaces a part of the message that differs between runs."""


class Reason(NamedTuple):
    """Why a run failed.

    Attributes:
        id: a short digest that is the same for all runs of a workflow that failed for this reason.
        type: the class name of the exception.
        parts: the message without secrets, in pieces. Those at even indexes are stable. Those at odd indexes, such as
            numbers, ids and names, may differ from run to run.
    """

    id: str
    type: str
    parts: tuple[str, ...]

    def joined(self, other: Reason) -> Reason:
        """Return this reason with ``…`` for each part that differs in `other`, which must have the same id."""
        if self.parts == other.parts:
            return self
        pairs = zip(self.parts, other.parts, strict=True)
        return self._replace(parts=tuple(mine if mine == theirs else _ELLIPSIS for mine, theirs in pairs))

    @property
    def message(self) -> str:
        """The parts as one text, truncated to the length of an error message."""
        return "".join(self.parts)[: limits.ERROR_CHARACTERS]


def reason_of(run_id: str, workflow: str, type: str, message: str) -> Reason:
    """Return the reason of a failed run, given the class name (`type`) and the message of its error.

    The reason's id is a digest of the workflow, the type and the stable parts of the message.
    """
    text = redact_text(without_run_suffix(message, run_id), fully=True)[:_MAX_EXAMINED_CHARACTERS]
    parts = split_varying(" ".join(text.split()), type)
    # Truncate by the length of the stable parts, and count each varying part as one character. The cut, and so the id,
    # then does not depend on how long the varying data is.
    remaining = limits.ERROR_CHARACTERS
    for index in range(0, len(parts), 2):
        if len(parts[index]) >= remaining:
            parts[index] = parts[index][:remaining]
            del parts[index + 1 :]
            break
        remaining -= len(parts[index]) + 1
    stable_text = "\0".join((workflow, type, *parts[::2]))
    return Reason(digest(stable_text.encode("utf-8", "replace"))[:_ID_CHARACTERS], type, tuple(parts))


class Failure(Wire):
    """Runs that failed for one reason: the same workflow, type of error and message.

    Numbers, ids, quoted names, addresses and paths in the message may differ.

    Attributes:
        id: the id of the reason, for filters such as ``client.runs(failure=...)``.
        type: the class name of the exception.
        message: the text of the exception, with ``…`` for the parts that differ between runs.
        runs: number of these runs.
        first_at: when the first of them failed.
        last_at: when the last of them failed.
        run_ids: ids of the most recent ones, at most five.
        columns: number of runs in each column of a histogram of the same period.
    """

    id: str
    workflow: str
    type: str
    message: str
    runs: int
    first_at: Instant
    last_at: Instant
    run_ids: tuple[str, ...]
    columns: tuple[int, ...]


class Failures(Wire):
    """The runs that failed in a period, by reason. Child runs and runs that were retried or forked do not count.

    Attributes:
        start: when the period begins. If more than `FAILURES` runs failed, it covers only the most recent ones.
        end: when the period ends.
        runs: number of failed runs.
        items: the reasons, most frequent first, at most `PAGE_SIZE`.
    """

    start: Instant
    end: Instant
    runs: int
    items: tuple[Failure, ...]


class HistogramColumn(Wire):
    """The number of runs that ended from `start` until before `end`."""

    start: Instant
    end: Instant
    completed: int = 0
    failed: int = 0
    cancelled: int = 0


class Histogram(Wire):
    """The number of runs that ended in each time bucket.

    Child runs do not count, nor do failed or cancelled runs that were retried or forked.

    Attributes:
        columns: oldest first, all of the same length. With a filter for labels or a start time, the oldest ones are
            missing if too many runs ended in them.
    """

    columns: tuple[HistogramColumn, ...]
