"""Defines how Celery's messages are stored as runs, for both senders and workers.

A message becomes a run of the workflow that is named after its task. The run's input is the three parameters of
`_signature`. The names, labels and input are stored, so later releases must still be able to read them. A delivery is
one handover of a message to Celery's worker.
"""

import re
from datetime import timedelta
from functools import lru_cache
from typing import Annotated, Any
from zlib import crc32

from pydantic import Field

from osprotocol import Context, Workflow

TASK_ID_LABEL = "celery-id"
"""The label that holds Celery's ID of a task. Each Celery retry is another run with the same value."""
RETRY_LABEL = "celery-retry"
"""The label that holds the number of a Celery retry. A task's first run does not have it."""
KEY_PROPERTY = "osp_key"
"""The message property that holds the idempotency key from which the key of the run is made."""
BRIDGE_QUEUE = "celery.bridge"
"""The queue for the bridge's internal tasks. Every worker of the bridge serves it, and no other worker does."""
REVOKE_WORKFLOW = "celery.revoke"
"""The workflow whose runs store revocations, for all workers to read."""
CANCELLED_WORKFLOW = "celery.cancelled"
"""The workflow that notifies Celery's result backend and signals when the run of a task was cancelled."""
MAX_REVOCATION_LAG_S = 0.05
"""A task begins only if its worker has read the revocations within this many seconds."""
BUSY, REQUEUED, THROTTLED, SKIPPED = "BUSY", "REQUEUED", "THROTTLED", "SKIPPED"
"""The outcomes that the bridge adds to Celery's task states. After each, the message is delivered again.

- `BUSY`: Celery's pool had no free slot in time.
- `REQUEUED`: Celery rejected the message with ``requeue=True``.
- `THROTTLED`: the task must wait for its rate limit.
- `SKIPPED`: a person has supplied the task's result, which Celery has yet to report."""
INTERRUPTED = "INTERRUPTED"
"""The outcome of a delivery whose process has ended during a shutdown. It is never stored."""
_MAX_NAME_LENGTH = 128

# A string parameter that is hidden from viewers.
Hidden = Annotated[str, Field(json_schema_extra={"writeOnly": True})]


def name_for(name: str) -> str:
    """Return a valid name in this library for a Celery task, queue or schedule, whose name can be any text.

    A valid name is returned unchanged. In any other, invalid characters become underscores, and a checksum is appended
    to keep different names apart.
    """
    valid = re.sub(r"^\W|[^\w.:<>-]", "_", name, flags=re.ASCII)
    if valid == name and len(name) <= _MAX_NAME_LENGTH:
        return name
    return f"{valid[: _MAX_NAME_LENGTH - 9]}-{crc32(name.encode(errors='replace')):08x}"


def title_for(name: str) -> str:
    """Return a template for the title of a run that shows Celery's name literally, with its braces escaped."""
    return storable_text(name).replace("{", "{{").replace("}", "}}").strip() or name_for(name)


def storable_text(text: object) -> str:
    """Return a value as text that every database can store, with lone surrogates and NUL characters escaped."""
    return str(text).encode(errors="backslashreplace").decode().replace("\0", r"\x00")


def label_for(task_id: object) -> str:
    """Return the value of the label `TASK_ID_LABEL` for a Celery task ID."""
    return name_for(str(task_id))


@lru_cache(maxsize=4_096)
def stub_workflow(name: str, keep: timedelta | float | None) -> Workflow[..., Any]:
    """Return a stub workflow with which a sender starts runs of the Celery task `name`.

    The stub is not registered, so a worker in this process does not execute it. `keep` is how long ended runs are kept.
    """
    return Workflow(_signature, name=name_for(name), title=title_for(name), keep=keep)


# The stub's function is never called. It only declares the input of a run.
async def _signature(ctx: Context, args: str, kwargs: str, message: Hidden) -> Any:
    """People see `args` and `kwargs`, as in Celery's log. Only Celery's worker decodes the body in `message`."""
