"""Sends several SQL statements and reads their results in one round trip, with libpq's pipeline mode.

psycopg has a pipeline mode too, but it takes further round trips to begin and end, and several times the CPU time. So
this module drives libpq directly, and uses psycopg only to convert arguments and rows. `Connection`, the only user,
converts each statement with `dump` and passes them all to `exchange`.

`exchange` queues the statements and then a *sync point*, at which the server commits unless a ``BEGIN`` is open. The
server sends one *response* for each statement, and one more if the statement is also being prepared, which happens the
second time that it is sent. Only the former become *results*.
"""

import select
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

import psycopg
from psycopg import errors, pq
from psycopg.adapt import PyFormat, Transformer

_MAX_PREPARED: Final = 500
"""How many different statements a connection tracks for preparing. Further ones are planned each time.

The limit is needed because list views build their own SQL, in many variants.
"""
_TUPLES_OK, _COMMAND_OK, _PIPELINE_SYNC = pq.ExecStatus.TUPLES_OK, pq.ExecStatus.COMMAND_OK, pq.ExecStatus.PIPELINE_SYNC
_FATAL_ERROR = pq.ExecStatus.FATAL_ERROR
_StatementKey = tuple[str, tuple[int, ...]]
"""The SQL of a statement and the type OIDs of its arguments, which together identify a prepared statement."""


class SqlStatement(NamedTuple):
    """One statement with its arguments."""

    sql: str
    arguments: Sequence[object] = ()


class BinaryArguments(list[bytes | None]):
    """Arguments that are already in the binary format of the types to which the SQL casts them."""


DumpedStatement = tuple[_StatementKey, Sequence[Any], Sequence[int] | None]
"""A statement that is ready to be sent: its `_StatementKey`, the bytes of its arguments, and their formats (1 for
binary)."""


class StatementResult(NamedTuple):
    """The rows that a statement returned, and how many rows it returned or changed."""

    rows: list[tuple[Any, ...]]
    rowcount: int


class Pipeline:
    """Sends batches of statements on a psycopg connection.

    Attributes:
        prepares: whether a statement is prepared when it is sent a second time. This stays False behind a pooler.
        timeout_ms: how long to wait for a response; None for no limit.
        is_rolling_back: whether the response to `roll_back` is still unread.
    """

    def __init__(self, session: psycopg.Connection[Any]) -> None:
        self._pgconn = session.pgconn
        self._converter = Transformer(session)
        # The name of each prepared statement. A statement that was sent once has None, and is prepared when it is next
        # sent. A statement that is missing has not been sent, or is not to be prepared.
        self._prepared_names: dict[_StatementKey, bytes | None] = {}
        self._prepared_count = 0
        self.prepares = self.is_rolling_back = False
        self.timeout_ms: float | None = None

    def exchange(self, statements: Sequence[DumpedStatement]) -> tuple[list[StatementResult], psycopg.Error | None]:
        """Execute statements in one round trip. Return their results up to the first that fails, and its error or None.

        The statements after a failed one are not executed.

        Raises:
            psycopg.OperationalError: the connection is lost.
        """
        pgconn = self._pgconn
        pgconn.enter_pipeline_mode()
        try:
            # A pooler may give our session away after a rollback, in the middle of the statements that follow it. So
            # the rollback must finish first.
            if not self.prepares:
                self._finish_rollback()
            expected_responses = [entry for statement in statements for entry in self._send(*statement)]
            pgconn.pipeline_sync()
            # On a direct connection, the rollback's response is read only now, which saves waiting for it.
            self._finish_rollback()
            responses = self._receive()
            pgconn.exit_pipeline_mode()
        except BaseException:
            # Close the connection, because unread responses would be mistaken for those of the next statements.
            pgconn.finish()
            raise
        results: list[StatementResult] = []
        # `prepared_key` is None for a statement's result, and otherwise names the statement that was prepared.
        for index, (prepared_key, response) in enumerate(zip(expected_responses, responses, strict=False)):
            if response.status not in (_TUPLES_OK, _COMMAND_OK):
                # The server has skipped the remaining statements, so those that were to be prepared are not.
                for key in expected_responses[index:]:
                    if key is not None:
                        self._prepared_names[key] = None
                return results, errors.error_from_result(response)
            if prepared_key is None:
                results.append(self._load_result(response))
        # An extra response is the error of the implicit commit, which counts as a failure of the last statement.
        if len(responses) > len(expected_responses):
            return results[:-1], errors.error_from_result(responses[-1])
        return results, None

    def roll_back(self) -> None:
        """Send ``ROLLBACK`` without waiting. The next `exchange` reads the response."""
        self._pgconn.enter_pipeline_mode()
        self._pgconn.send_query_params(b"ROLLBACK", None)
        self._pgconn.pipeline_sync()
        self.is_rolling_back = True

    def _finish_rollback(self) -> None:
        """Read the response to `roll_back` if it is still unread."""
        is_unread, self.is_rolling_back = self.is_rolling_back, False
        if is_unread and (response := self._receive()[0]).status != _COMMAND_OK:
            raise psycopg.OperationalError(str(errors.error_from_result(response)))

    def dump(self, statement: SqlStatement) -> DumpedStatement:
        """Convert the arguments of a statement to bytes, so that it can be passed to `exchange`."""
        # There is nothing to convert. The empty tuple leaves the types to the casts in the SQL.
        if isinstance(statement.arguments, BinaryArguments) or not statement.arguments:
            return (statement.sql, ()), statement.arguments, [1] * len(statement.arguments)
        converter = self._converter
        values = converter.dump_sequence(statement.arguments, [PyFormat.AUTO] * len(statement.arguments))
        return (statement.sql, converter.types or ()), values, converter.formats

    def _send(
        self, key: _StatementKey, values: Sequence[Any], formats: Sequence[int] | None
    ) -> tuple[_StatementKey | None, ...]:
        """Queue a statement, preparing it first if it has been sent before.

        Returns one entry for each response to expect: `key` for the response to a prepare, and None for the
        statement's result.
        """
        name = self._prepared_names.get(key)
        values = list(values)  # psycopg 3.2 takes no other sequence
        if name is not None:
            self._pgconn.send_query_prepared(name, values, formats)
            return (None,)
        sql, types = key
        if key in self._prepared_names:
            self._prepared_count += 1
            name = self._prepared_names[key] = b"osp%d" % self._prepared_count
            self._pgconn.send_prepare(name, sql.encode(), types or None)
            self._pgconn.send_query_prepared(name, values, formats)
            return key, None
        if self.prepares and len(self._prepared_names) < _MAX_PREPARED:
            self._prepared_names[key] = None
        self._pgconn.send_query_params(sql.encode(), values, types or None, formats)
        return (None,)

    def _receive(self) -> list[pq.abc.PGresult]:
        """Flush the queued statements, and return the server's responses up to the next sync point."""
        pgconn, poller = self._pgconn, select.poll()
        responses: list[pq.abc.PGresult] = []
        try:
            # Keep reading while sending, because both sides could otherwise block on full buffers.
            while pgconn.flush():
                poller.register(pgconn.socket, select.POLLIN | select.POLLOUT)
                poller.poll()
                pgconn.consume_input()
            poller.register(pgconn.socket, select.POLLIN)
            while True:
                while pgconn.is_busy():
                    if not poller.poll(self.timeout_ms):
                        raise psycopg.OperationalError("the server does not answer")
                    pgconn.consume_input()
                # libpq returns None between the responses of two statements.
                response = pgconn.get_result()
                if response is not None and response.status == _PIPELINE_SYNC:
                    return responses
                if response is not None:
                    responses.append(response)
                if pgconn.status == pq.ConnStatus.BAD:
                    raise psycopg.OperationalError("the connection is lost")
        except psycopg.OperationalError as lost:
            # A server that ends the session first sends an error with the reason, which is more useful.
            fatal_response = next((received for received in responses if received.status == _FATAL_ERROR), None)
            if fatal_response is None:
                raise lost from None
            raise psycopg.OperationalError(str(errors.error_from_result(fatal_response))) from None

    def _load_result(self, response: pq.abc.PGresult) -> StatementResult:
        """Convert a successful response to a `StatementResult`."""
        if not response.ntuples:
            return StatementResult([], response.command_tuples or 0)
        self._converter.set_pgresult(response)
        try:
            return StatementResult(self._converter.load_rows(0, response.ntuples, tuple), response.ntuples)
        finally:
            self._converter.set_pgresult(None)
