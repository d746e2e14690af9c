"""Failures: runs that failed, by reason; and the histogram of those that ended."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._values.json import digest
from osprotocol._values.redaction import redact_text
from osprotocol.errors._wording import without_run_suffix
from osprotocol.protocol._varying import split_varying
from osprotocol.protocol._wire import Instant, Wire

COLUMNS = 48
"""Of a histogram: half an hour each, in a day."""
_READ_CHARACTERS = 4 * limits.ERROR_CHARACTERS
_ID_CHARACTERS = 12
_ELSE = "…"


class Reason(NamedTuple):
    """Why a run failed.

    Attributes:
        id: the same for all runs of a workflow that failed for it.
        type: class name of the exception.
        parts: its message without secrets. The odd ones, such as numbers, ids and names, may differ from run to run.
    """

    id: str
    type: str
    parts: tuple[str, ...]

    def joined(self, other: Reason) -> Reason:
        """This one, with a mark for each part that is another one there. Both have the same id."""
        if self.parts == other.parts:
            return self
        pairs = zip(self.parts, other.parts, strict=True)
        return self._replace(parts=tuple(mine if mine == theirs else _ELSE for mine, theirs in pairs))

    @property
    def message(self) -> str:
        """The parts in one text."""
        return "".join(self.parts)[: limits.ERROR_CHARACTERS]


def reason_of(run_id: str, workflow: str, type: str, message: str) -> Reason:
    """Why a run failed. Its id is made of the workflow, the type and the message without the odd parts."""
    text = redact_text(without_run_suffix(message, run_id), fully=True)[:_READ_CHARACTERS]
    parts = split_varying(" ".join(text.split()), type)
    left = limits.ERROR_CHARACTERS
    for place in range(0, len(parts), 2):
        if len(parts[place]) >= left:
            parts[place] = parts[place][:left]
            del parts[place + 1 :]
            break
        left -= len(parts[place]) + 1
    told = "\0".join((workflow, type, *parts[::2]))
    return Reason(digest(told.encode("utf-8", "replace"))[:_ID_CHARACTERS], type, tuple(parts))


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
