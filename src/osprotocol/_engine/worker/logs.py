"""`RunLogs`: buffers and stores the log lines of runs, bounded per run."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock
from osprotocol._runtime.core.claim import Claim, StepRef
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import FunctionOperation, Operation, Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.json import encode
from osprotocol._values.problems import find_problem
from osprotocol.errors import EngineClosedError

_FLUSH_EVERY_S = 0.02
_LINES_PER_COMMIT = 2_000
_RUNS_COUNTED = 10_000


class _LogSize(NamedTuple):
    """How much of its limits the log of a run has used."""

    lines: int = 0
    size: int = 0  # of their messages and fields, as counted against LOG_BYTES_PER_RUN


_EMPTY = _LogSize()


class RunLogs:
    """Stores lines in periodic batches, so that a flood of lines never delays a step."""

    def __init__(self, readers: ReaderPool, writer: Writer, clock: Clock, on_stored: Callable[[], None]) -> None:
        self._readers = readers
        self._writer = writer
        self._clock = clock
        self._on_stored = on_stored
        self._waiting: list[LogRow] = []
        self._written: dict[int, _LogSize] = {}
        self._warned: dict[tuple[str, str], None] = {}
        self._scheduled = False

    @property
    def is_idle(self) -> bool:
        """Whether no line is waiting to be stored."""
        return not self._waiting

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
        """Add a line. Beyond LOG_LINES_PER_RUN or LOG_BYTES_PER_RUN, one line says so and the rest is dropped.

        The error that ended an attempt is added with `always`, so that even a full log says why the run failed.
        """
        run, run_id, attempt = claim.key, claim.id, claim.state.attempt
        if run not in self._written:
            self._count(run)
        lines, size = self._written.get(run, _EMPTY)
        if lines > limits.LOG_LINES_PER_RUN and not always:
            return
        full = None
        if lines == limits.LOG_LINES_PER_RUN:
            full = f"LOG_LINES_PER_RUN = {lines}"
        elif size >= limits.LOG_BYTES_PER_RUN:
            full = f"LOG_BYTES_PER_RUN = {limits.LOG_BYTES_PER_RUN}"
        if full is not None and not always:
            lines, level, fields = limits.LOG_LINES_PER_RUN, "warning", {}
            message = f"the log of run {run_id} is full ({full}); further lines are dropped"
        data = message.encode("utf-8", "replace")[: limits.LOG_LINE_BYTES]
        text, more = data.decode("utf-8", "ignore").replace("\x00", "␀"), _fields_text(fields)
        if run in self._written and not always:
            self._written[run] = _LogSize(lines + 1, size + len(data) + len(more or ""))
        name, position = step or (None, None)
        self._waiting.append(LogRow(run, self._clock.now(), level, text, attempt, name, more, position))
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_later(_FLUSH_EVERY_S, self.flush)

    def warn_once(self, claim: Claim, message: str) -> None:
        """Add a warning, unless this process or another one has added it before."""
        run, run_id, attempt = claim.key, claim.id, claim.state.attempt
        if (run_id, message) in self._warned:
            return
        self._warned[run_id, message] = None
        if len(self._warned) > _RUNS_COUNTED:
            self._warned.pop(next(iter(self._warned)))
        self._put([LogRow(run, self._clock.now(), "warning", message, attempt)], only_new=True)

    def is_half_full(self, run: int) -> bool:
        """Return whether a run's log, as counted in this process, is over half of its limit."""
        lines, size = self._written.get(run, _EMPTY)
        return lines > limits.LOG_LINES_PER_RUN // 2 or size > limits.LOG_BYTES_PER_RUN // 2

    def recount(self, run: int) -> None:
        """Discard the count of a run's lines, because some were deleted."""
        self._written.pop(run, None)

    def _count(self, run: int) -> None:
        """Add a run's stored lines and bytes to those counted here. If the read fails, the next line retries it."""

        def read_stored(reader: Reader) -> _LogSize:
            [(lines, size)] = reader.rows("count_logs", (run,))
            return _LogSize(lines, size)

        def add_stored(stored: _LogSize | None, error: BaseException | None) -> None:
            if stored is None:
                self._written.pop(run, None)
            elif run in self._written:
                counted = self._written[run]
                self._written[run] = _LogSize(counted.lines + stored.lines, counted.size + stored.size)

        self._written[run] = _EMPTY
        if len(self._written) > _RUNS_COUNTED:
            self._written.pop(next(iter(self._written)))
        self._readers.read_later(read_stored, add_stored, needs=())

    def flush(self) -> None:
        """Queue the buffered lines for the writer."""
        self._scheduled = False
        while self._waiting:
            rows, self._waiting = self._waiting[:_LINES_PER_COMMIT], self._waiting[_LINES_PER_COMMIT:]
            self._put(rows)

    def _put(self, rows: list[LogRow], *, only_new: bool = False) -> None:
        def write(transaction: Transaction) -> bool:
            new = [row for row in rows if not (only_new and transaction.rows("log_with_message", row.run, row.message))]
            for row in new:
                transaction.log(row)
            return bool(new)

        def written(operation: Operation) -> None:
            if operation.error is None and operation.result:
                self._on_stored()

        with suppress(EngineClosedError):  # an abandoned thread may log after the engine has closed
            self._writer.put(FunctionOperation(write, written, is_pure=only_new))


def _fields_text(fields: dict[str, Any]) -> str | None:
    if not fields:
        return None
    plain = {name: value if find_problem(value) is None else repr(value) for name, value in fields.items()}
    try:
        text = encode(plain)
    except ValueError:
        text = encode({name: repr(value) for name, value in fields.items()})
    return text if len(text) <= limits.LOG_LINE_BYTES else encode({"dropped": f"{len(text)} bytes of fields"})
