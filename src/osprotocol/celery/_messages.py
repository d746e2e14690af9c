"""How Celery's messages are stored as runs. Later releases must read these names and this input."""

from __future__ import annotations

import re
from datetime import timedelta
from functools import lru_cache
from typing import Annotated, Any
from zlib import crc32

from pydantic import Field

from osprotocol import Context, Workflow

ID = "celery-id"
"""The label with Celery's ID of a task, which its retries share."""
RETRY = "celery-retry"
KEY = "osp_key"
"""The property of a message with the idempotency key of its run."""
OWN_QUEUE = "celery.bridge"
"""Every worker of the bridge serves this queue, and no other worker does."""
REVOKE = "celery.revoke"
CANCELLED = "celery.cancelled"
FRESH_S = 0.05
"""A task begins only if its worker has read the revocations this recently."""
BUSY, REQUEUED, THROTTLED, SKIPPED = "BUSY", "REQUEUED", "THROTTLED", "SKIPPED"
"""The outcomes of a delivery, besides the states of Celery, after which the message is delivered again."""
INTERRUPTED = "INTERRUPTED"
"""The outcome of a delivery whose process has ended during a shutdown. It is never stored."""
_NAME_CHARACTERS = 128

Hidden = Annotated[str, Field(json_schema_extra={"writeOnly": True})]


def name_for(name: str) -> str:
    """Return our name for a task, queue or schedule. Celery allows any text."""
    valid = re.sub(r"^\W|[^\w.:<>-]", "_", name, flags=re.ASCII)
    if valid == name and len(name) <= _NAME_CHARACTERS:
        return name
    return f"{valid[: _NAME_CHARACTERS - 9]}-{crc32(name.encode(errors='replace')):08x}"


def title_for(name: str) -> str:
    """Return the template of a title that shows Celery's name as it is."""
    return readable(name).replace("{", "{{").replace("}", "}}").strip() or name_for(name)


def readable(text: object) -> str:
    """Return text that every database can store."""
    return str(text).encode(errors="backslashreplace").decode().replace("\0", r"\x00")


def label_for(task_id: object) -> str:
    """Return the value of the label `ID`."""
    return name_for(str(task_id))


@lru_cache(maxsize=4_096)
def remote(name: str, keep: timedelta | float | None) -> Workflow[..., Any]:
    """Return what starts the runs of a task. It is not registered, so no worker in this process takes them."""
    return Workflow(_signature, name=name_for(name), title=title_for(name), keep=keep)


async def _signature(ctx: Context, args: str, kwargs: str, message: Hidden) -> Any:
    """People see `args` and `kwargs`, as in Celery's log. Only Celery's worker decodes the body in `message`."""
