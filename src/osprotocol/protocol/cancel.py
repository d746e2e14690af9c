"""Cancel: options for cancelling a run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, TypedDict

from osprotocol import _compat
from osprotocol.protocol._options import DURATION, FUNCTION, Options, duration_ms


@dataclass(frozen=True, init=False)
class Cancel(Options):
    """How a run is cancelled.

    Attributes:
        reason: the default reason, used if you pass none to `cancel()`.
        graceful: whether cleanup code runs before the run ends. It may use steps.
        graceful_timeout_ms: milliseconds, or a timedelta, that the cleanup code may take. Under the default of ten
            seconds, the retry delays of its steps do not count, up to an hour in all.
        before_cancel: called without arguments before the cancellation. If it returns False, the run continues. Not
            stored.
        after_cancel: called when the run is cancelled, with the reason if it takes an argument. Not stored.
    """

    reason: str | None = None
    graceful: bool = True
    graceful_timeout_ms: int = field(default=10_000, metadata=DURATION)
    before_cancel: Callable[[], Any] | None = field(default=None, metadata=FUNCTION)
    after_cancel: Callable[..., Any] | None = field(default=None, metadata=FUNCTION)

    @_compat.also_accepts(_compat.positional_options)
    def __init__(
        self,
        reason: str | None = None,
        *,
        graceful: bool = True,
        graceful_timeout_ms: int | timedelta = 10_000,
        before_cancel: Callable[[], Any] | None = None,
        after_cancel: Callable[[str | None], Any] | Callable[[], Any] | None = None,
    ) -> None:
        super().__init__(
            reason=reason,
            graceful=graceful,
            graceful_timeout_ms=duration_ms(graceful_timeout_ms, "Cancel.graceful_timeout_ms"),
            before_cancel=before_cancel,
            after_cancel=after_cancel,
        )


class CancelDict(TypedDict, total=False):
    """A `Cancel` as a dict."""

    reason: str | None
    graceful: bool
    graceful_timeout_ms: int | timedelta
    gracefulTimeoutMs: int | timedelta
    before_cancel: Callable[[], Any] | None
    beforeCancel: Callable[[], Any] | None
    after_cancel: Callable[[str | None], Any] | Callable[[], Any] | None
    afterCancel: Callable[[str | None], Any] | Callable[[], Any] | None
