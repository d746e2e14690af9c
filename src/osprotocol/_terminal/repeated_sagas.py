"""What the retry of one run does with its sagas, for the hint before a retry and the confirmation after it."""

from __future__ import annotations

from typing import Any

from osprotocol._client.engine_access import engine_of
from osprotocol._text.retries import repetition_clause
from osprotocol.execution import Execution


async def saga_clause(source: Execution[Any], retry_id: str | None = None) -> str:
    """Return that a retry repeats the sagas that an ended run has rolled back; "" if it repeats none.

    A server does not tell what a retry will repeat, so its runs also get "".

    Args:
        source: the failed or cancelled run.
        retry_id: its retry, if that exists already.
    """
    # These are slow to import, and the commands that steer the runs of a server do without them.
    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._engine.runs.previews import read_repeated_sagas

    engine = engine_of(source)
    if not isinstance(engine, EmbeddedEngine):
        return ""
    now = engine.clock.now()
    sagas = await engine.readers.read(lambda reader: read_repeated_sagas(reader, now, source.id, retry_id))
    return repetition_clause(sagas)
