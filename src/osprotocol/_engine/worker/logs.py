"""`RunLogs`, which buffers the log lines of runs and stores them in the table ``logs``.

Lines come from the run's code, from standard logging (see `log_capture.py`) and from the engine. `add` buffers a line,
and `flush` queues the buffer for the writer, after `_FLUSH_EVERY_S` or before the run's end. Lines are not part of the
journal, and nothing waits for their commit.

Each line and each run's log has a size limit. A run's log is counted in memory, from zero, and the size of its stored
lines is added once a background read has finished. So the limits are approximate.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock
from osprotocol._runtime.core.claim import Claim, StepRef
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.json import encode
from osprotocol._values.problems import find_problem
from osprotocol.errors import EngineClosedError

_FLUSH_EVERY_S = 0.02
_LINES_PER_COMMIT = 2_000
_MAX_REMEMBERED = 10_000
"""How many log sizes, and how many warnings, are remembered. Beyond that, the oldest entry is dropped."""


class _LogSize(NamedTuple):
    """How much of its limits the log of a run has used."""

    lines: int = 0
    size: int = 0  # The size of the messages and fields, as counted against `LOG_BYTES_PER_RUN`.


_EMPTY = _LogSize()


class RunLogs:
    """Stores log lines in periodic batches, so that a flood of lines never delays a step.

    Args:
        on_stored: called after each commit that has stored lines.
    """

    def __init__(self, readers: ReaderPool, writer: Writer, clock: Clock, on_stored: Callable[[], None]) -> None:
        self._readers = readers
        self._writer = writer
        self._clock = clock
        self._on_stored = on_stored
        self._buffered_rows: list[LogRow] = []
        self._size_by_run: dict[int, _LogSize] = {}
        """The size of each run's log, including buffered lines, by run key."""
        self._warned: dict[tuple[str, str], None] = {}
        """The run id and message of each recent `warn_once`. The dict serves as an ordered set."""
        self._is_flush_scheduled = False

    @property
    def is_idle(self) -> bool:
        """Whether no line is waiting to be stored."""
        return not self._buffered_rows

    def add(
        self,
        claim: Claim,
        level: str,
        message: str,
        step: StepRef | None,
        fields: dict[str, Any],
        *,
        always: bool = False,
    ) -> None:
        """Add a line to a run's log. `step` is the name and position of the step that logs, or None.

        When the log reaches `LOG_LINES_PER_RUN` or `LOG_BYTES_PER_RUN`, one line says so, and later lines are dropped.
        A line with `always` is exempt and is not counted. The error that ended an attempt is added that way, so that
        even a full log says why the run failed.
        """
        run_key, run_id, attempt = claim.key, claim.id, claim.state.attempt
        if run_key not in self._size_by_run:
            self._start_counting(run_key)
        lines, size = self._size_by_run.get(run_key, _EMPTY)
        # A count at the limit means that the notice is due, and one above it that the notice was written.
        if lines > limits.LOG_LINES_PER_RUN and not always:
            return
        reached_limit = None
        if lines == limits.LOG_LINES_PER_RUN:
            reached_limit = f"LOG_LINES_PER_RUN = {lines}"
        elif size >= limits.LOG_BYTES_PER_RUN:
            reached_limit = f"LOG_BYTES_PER_RUN = {limits.LOG_BYTES_PER_RUN}"
        if reached_limit is not None and not always:
            # The notice replaces this line. Whichever limit was reached, the count of lines ends up above its limit,
            # which drops all later lines.
            lines = limits.LOG_LINES_PER_RUN
            level, fields = "warning", {}
            message = f"the log of run {run_id} is full ({reached_limit}); further lines are dropped"
        data = message.encode("utf-8", "replace")[: limits.LOG_LINE_BYTES]
        # The cut may have split a character, and PostgreSQL cannot store NUL in text.
        text = data.decode("utf-8", "ignore").replace("\x00", "␀")
        fields_json = _encode_fields(fields)
        # The entry is missing if the read of the stored size has failed at once.
        if run_key in self._size_by_run and not always:
            self._size_by_run[run_key] = _LogSize(lines + 1, size + len(data) + len(fields_json or ""))
        name, position = step or (None, None)
        self._buffered_rows.append(
            LogRow(run_key, self._clock.now(), level, text, attempt, name, fields_json, position)
        )
        if not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            asyncio.get_running_loop().call_later(_FLUSH_EVERY_S, self.flush)

    def warn_once(self, claim: Claim, message: str) -> None:
        """Add a warning to a run's log, unless this process or another has added the same message before.

        The warning bypasses the buffer and the limits.
        """
        run_key, run_id, attempt = claim.key, claim.id, claim.state.attempt
        if (run_id, message) in self._warned:
            return
        self._warned[run_id, message] = None
        if len(self._warned) > _MAX_REMEMBERED:
            self._warned.pop(next(iter(self._warned)))
        self._put([LogRow(run_key, self._clock.now(), "warning", message, attempt)], only_new=True)

    def is_half_full(self, run_key: int) -> bool:
        """Return whether a run's log, as counted in this process, is over half of its limit."""
        lines, size = self._size_by_run.get(run_key, _EMPTY)
        return lines > limits.LOG_LINES_PER_RUN // 2 or size > limits.LOG_BYTES_PER_RUN // 2

    def recount(self, run_key: int) -> None:
        """Forget the size of a run's log because lines were deleted. The next line causes a new count."""
        self._size_by_run.pop(run_key, None)

    def _start_counting(self, run_key: int) -> None:
        """Begin counting a run's log at zero, and add its stored size once a background read has finished.

        If the read fails, the next line tries again.
        """

        def read_stored(reader: Reader) -> _LogSize:
            [(lines, size)] = reader.rows("count_logs", (run_key,))
            return _LogSize(lines, size)

        def add_stored(stored: _LogSize | None, error: BaseException | None) -> None:
            if stored is None:
                self._size_by_run.pop(run_key, None)
            elif run_key in self._size_by_run:
                counted = self._size_by_run[run_key]
                self._size_by_run[run_key] = _LogSize(counted.lines + stored.lines, counted.size + stored.size)

        self._size_by_run[run_key] = _EMPTY
        if len(self._size_by_run) > _MAX_REMEMBERED:
            self._size_by_run.pop(next(iter(self._size_by_run)))
        # Empty `needs` let the read share a snapshot with others. If it fails, `add_stored` gets None.
        self._readers.read_later(read_stored, add_stored, needs=())

    def flush(self) -> None:
        """Queue the buffered lines for the writer."""
        self._is_flush_scheduled = False
        while self._buffered_rows:
            rows = self._buffered_rows[:_LINES_PER_COMMIT]
            self._buffered_rows = self._buffered_rows[_LINES_PER_COMMIT:]
            self._put(rows)

    def _put(self, rows: list[LogRow], *, only_new: bool = False) -> None:
        """Queue rows for the writer. With `only_new`, skip each row whose message the run's log already has."""

        def write(transaction: Transaction) -> bool:
            new_rows = rows
            if only_new:
                new_rows = [row for row in rows if not transaction.rows("log_with_message", row.run, row.message)]
            for row in new_rows:
                transaction.log(row)
            return bool(new_rows)

        def written(operation: Operation) -> None:
            if operation.error is None and operation.result:
                self._on_stored()

        with suppress(EngineClosedError):  # An abandoned thread may log after the engine has closed.
            # A pure operation may get dry runs, which collect its reads. Only `only_new` has any.
            self._writer.put(FunctionOperation(write, written, is_pure=only_new))


def _encode_fields(fields: dict[str, Any]) -> str | None:
    """Return the JSON of a line's fields; None if there are none.

    A value that JSON cannot express is stored as its `repr`. Fields that are too large are replaced by a note.
    """
    if not fields:
        return None
    plain = {name: value if find_problem(value) is None else repr(value) for name, value in fields.items()}
    try:
        text = encode(plain)
    except ValueError:
        text = encode({name: repr(value) for name, value in fields.items()})
    return text if len(text) <= limits.LOG_LINE_BYTES else encode({"dropped": f"{len(text)} bytes of fields"})
