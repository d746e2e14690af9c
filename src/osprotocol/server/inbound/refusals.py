"""Counts the webhooks that receivers refuse. However many arrive, that is a write a second and a log line an hour."""

from __future__ import annotations

import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._foundation.clock import US_PER_S
from osprotocol._store.tallies import QUIET_US, Tally, add_tallies, merge_tallies
from osprotocol.errors import EngineClosedError, EngineError, ReceiverNotFoundError

if TYPE_CHECKING:
    from osprotocol._services.services import Services

_REASON_BY_STATUS: Final = {
    401: "the signature is missing, wrong or too old; compare the receiver's secret with the sender's",
    403: "the Host or Origin header is not this server's; see --public-url and --allow-host",
    404: "the server has not loaded the receiver's workflow",
    413: "the body is too large",
}
_UNAVAILABLE: Final = 503
"""The sender tries again, and the database may be unable to count."""

_log = logging.getLogger("osprotocol.server")


class CountedRefusals:
    """ASGI middleware. It wraps the other middleware, which also refuses requests. It stores nothing of a request."""

    def __init__(self, app: ASGIApp, services: Services) -> None:
        self._app, self._services = app, services
        self._unwritten: list[Tally] = []
        self._logged_at: dict[str, int] = {}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward a request, and count it if it was for a receiver and got an error."""
        folder, _, name = scope.get("path", "").rpartition("/")
        if folder != "/webhooks" or scope.get("method") != "POST":
            await self._app(scope, receive, send)
            return

        async def counted(message: Message) -> None:
            if (status := message.get("status", 0)) >= 400 and status != _UNAVAILABLE:
                with suppress(ReceiverNotFoundError, EngineError):  # the sender still gets its answer
                    self._count((await self._services.receivers.find(name)).name, status)
            await send(message)

        await self._app(scope, receive, counted)

    def _count(self, name: str, status: int) -> None:
        clock, now = self._services.clock, self._services.clock.now()
        reason = f"status {status}: " + _REASON_BY_STATUS.get(status, "the sender's log has the response")
        if now - self._logged_at.get(name, 0) >= QUIET_US:
            self._logged_at[name] = now
            _log.warning("receiver %s refused a delivery with %s. 'osp doctor' counts further ones", name, reason)
        if not self._unwritten:
            clock.call_at(now + US_PER_S, self._write)
        self._unwritten = merge_tallies([*self._unwritten, Tally("refused", name, now, now, reason=reason)])

    def _write(self) -> None:
        tallies, self._unwritten = self._unwritten, []
        with suppress(EngineClosedError):
            self._services.database.write_later(partial(add_tallies, tallies=tallies))
