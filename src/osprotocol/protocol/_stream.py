"""The wire model for the items that `Execution.stream` yields while it follows a run."""

from typing import Any

from osprotocol.protocol._wire import Wire
from osprotocol.protocol.large import LargeValue


class StreamItem(Wire):
    """An item of `Execution.stream`. Skip kinds that you do not know: a newer server may have more.

    The data of a ``request`` has ``requestId``, ``kind``, ``prompt``, ``payload`` and ``schema``. That of an
    ``outcome`` has ``requestId``, ``outcome``, and ``by`` if a person decided. That of ``end`` has ``status``, with
    ``result``, ``error`` or ``reason``.

    Attributes:
        kind: ``part``, ``discard``, ``request``, ``outcome``, ``state``, ``gap`` or ``end``.
        data: plain JSON; for a part, what the step sent.
        cursor: pass it as `after` to get the items that follow this one.
        step: the name of the step, for a part or a discard.
        key: identifies that step in the run. A discard withdraws the earlier parts with its key.
        large: set if `data` has a result or state over 64 KiB. Over 1 MiB, it has only a preview.
    """

    kind: str
    data: Any = None
    cursor: str
    step: str | None = None
    key: str | None = None
    large: LargeValue | None = None
