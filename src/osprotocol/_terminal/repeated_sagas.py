"""Describes which sagas a retry executes again, for the hint before a retry and the confirmation after it.

A retry normally reuses completed steps. The steps of a saga that was rolled back have been undone, so they execute
again, and the user should know that.
"""

from typing import Any

from osprotocol._client.engine_access import engine_of
from osprotocol._text.retries import repetition_clause
from osprotocol.execution import Execution
lazy from osprotocol._engine.engine import EmbeddedEngine
lazy from osprotocol._engine.runs.previews import read_repeated_sagas


async def saga_clause(source: Execution[Any], retry_id: str | None = None) -> str:
    """Return a clause that says which rolled-back sagas a retry repeats, or "" if it repeats none.

    A server does not report this, so the result for its runs is "" too.

    Args:
        source: the failed or cancelled run.
        retry_id: the id of the retry, or None if the run has not been retried yet.
    """
    engine = engine_of(source)
    if not isinstance(engine, EmbeddedEngine):
        return ""
    now = engine.clock.now()
    sagas = await engine.readers.read(lambda reader: read_repeated_sagas(reader, now, source.id, retry_id))
    return repetition_clause(sagas)
