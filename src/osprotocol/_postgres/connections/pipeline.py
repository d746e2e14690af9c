"""`Pipeline`: several statements and their answers in one round trip.

psycopg has a pipeline mode too. It takes further round trips to begin and end, and several times the processor time.
"""

from __future__ import annotations

import select
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

import psycopg
from psycopg import errors, pq
from psycopg.adapt import PyFormat, Transformer

_MOST_PREPARED: Final = 500
"""Lists make their own SQL, in many forms. Beyond so many, statements are planned each time."""
_ROWS, _DONE, _END = pq.ExecStatus.TUPLES_OK, pq.ExecStatus.COMMAND_OK, pq.ExecStatus.PIPELINE_SYNC
_FAILED = pq.ExecStatus.FATAL_ERROR
_Form = tuple[str, tuple[int, ...]]
"""SQL, and the types of its arguments."""


class SqlStatement(NamedTuple):
    """One statement with its arguments."""

    sql: str
    arguments: Sequence[object] = ()


class Binary(list[bytes | None]):
    """Arguments that need no conversion: they are in the binary form of the types that the SQL casts them to."""


Dumped = tuple[_Form, Sequence[Any], Sequence[int] | None]
"""A statement as it is sent: with the bytes of its arguments, and their formats."""


class Result(NamedTuple):
    """What a statement returned, and how many rows it changed."""

    rows: list[tuple[Any, ...]]
    changed: int


class Pipeline:
    """Sends statements on a connection of psycopg, which converts arguments and rows.

    Attributes:
        prepares: whether a statement that is sent a second time is kept in the session.
        timeout_ms: how long to wait for an answer; None for no limit.
        is_rolling_back: the answer to `roll_back` is still unread.
    """

    def __init__(self, session: psycopg.Connection[Any]) -> None:
        self._wire = session.pgconn
        self._converter = Transformer(session)
        self._names: dict[_Form, bytes | None] = {}
        self._prepared = 0
        self.prepares = self.is_rolling_back = False
        self.timeout_ms: float | None = None

    def exchange(self, statements: Sequence[Dumped]) -> tuple[list[Result], psycopg.Error | None]:
        """The results of the statements up to the first that fails, and its error. Those after it are not executed.

        Raises:
            psycopg.OperationalError: the connection is lost.
        """
        wire = self._wire
        wire.enter_pipeline_mode()
        try:
            if not self.prepares:  # a pooler may give our session away in the middle of what follows a rollback
                self._finish_rollback()
            expected = [answer for statement in statements for answer in self._send(*statement)]
            wire.pipeline_sync()
            self._finish_rollback()
            answers = self._receive()
            wire.exit_pipeline_mode()
        except BaseException:
            wire.finish()  # answers that nobody reads would be taken for those of the next statements
            raise
        results: list[Result] = []
        for number, (prepared, answer) in enumerate(zip(expected, answers, strict=False)):
            if answer.status not in (_ROWS, _DONE):
                self._names |= dict.fromkeys(filter(None, expected[number:]))  # the server has skipped those
                return results, errors.error_from_result(answer)
            if prepared is None:
                results.append(self._loaded(answer))
        if len(answers) > len(expected):  # the last statement has failed at its commit
            return results[:-1], errors.error_from_result(answers[-1])
        return results, None

    def roll_back(self) -> None:
        """Send ``ROLLBACK`` now, and leave its answer to the next `exchange`."""
        self._wire.enter_pipeline_mode()
        self._wire.send_query_params(b"ROLLBACK", None)
        self._wire.pipeline_sync()
        self.is_rolling_back = True

    def _finish_rollback(self) -> None:
        is_unread, self.is_rolling_back = self.is_rolling_back, False
        if is_unread and (answer := self._receive()[0]).status != _DONE:
            raise psycopg.OperationalError(str(errors.error_from_result(answer)))

    def dump(self, call: SqlStatement) -> Dumped:
        """Convert the arguments of a statement."""
        if isinstance(call.arguments, Binary) or not call.arguments:
            return (call.sql, ()), call.arguments, [1] * len(call.arguments)
        converter = self._converter
        values = converter.dump_sequence(call.arguments, [PyFormat.AUTO] * len(call.arguments))
        return (call.sql, converter.types or ()), values, converter.formats

    def _send(self, form: _Form, values: Sequence[Any], formats: Sequence[int] | None) -> tuple[_Form | None, ...]:
        """Queue a statement. Returns its answers to come: a form that is prepared, or None for the result."""
        name, values = self._names.get(form), list(values)  # psycopg 3.2 takes no other sequence
        if name is not None:
            self._wire.send_query_prepared(name, values, formats)
            return (None,)
        sql, types = form
        if form in self._names:
            self._prepared += 1
            name = self._names[form] = b"osp%d" % self._prepared
            self._wire.send_prepare(name, sql.encode(), types or None)
            self._wire.send_query_prepared(name, values, formats)
            return form, None
        if self.prepares and len(self._names) < _MOST_PREPARED:
            self._names[form] = None
        self._wire.send_query_params(sql.encode(), values, types or None, formats)
        return (None,)

    def _receive(self) -> list[pq.abc.PGresult]:
        wire, waiting = self._wire, select.poll()
        answers: list[pq.abc.PGresult] = []
        try:
            while wire.flush():
                waiting.register(wire.socket, select.POLLIN | select.POLLOUT)
                waiting.poll()
                wire.consume_input()
            waiting.register(wire.socket, select.POLLIN)
            while True:
                while wire.is_busy():
                    if not waiting.poll(self.timeout_ms):
                        raise psycopg.OperationalError("the server does not answer")
                    wire.consume_input()
                answer = wire.get_result()
                if answer is not None and answer.status == _END:
                    return answers
                if answer is not None:
                    answers.append(answer)
                if wire.status == pq.ConnStatus.BAD:
                    raise psycopg.OperationalError("the connection is lost")
        except psycopg.OperationalError as lost:
            # A server that ends the session says why.
            told = next((one for one in answers if one.status == _FAILED), None)
            raise lost if told is None else psycopg.OperationalError(str(errors.error_from_result(told))) from None

    def _loaded(self, answer: pq.abc.PGresult) -> Result:
        if not answer.ntuples:
            return Result([], answer.command_tuples or 0)
        self._converter.set_pgresult(answer)
        try:
            return Result(self._converter.load_rows(0, answer.ntuples, tuple), answer.ntuples)
        finally:
            self._converter.set_pgresult(None)
