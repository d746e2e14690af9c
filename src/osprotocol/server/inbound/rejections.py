"""Counts the incoming webhooks that the server rejects, so that ``osp doctor`` can report a misconfigured sender.

Rejections are counted per *receiver*, which is a named endpoint at ``/webhooks/NAME``. Anyone can cause them, so
however many arrive, they cost at most one database write per second and one log line per receiver and hour.
"""

import logging
from contextlib import suppress
from functools import partial
from typing import Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._foundation.clock import US_PER_S
from osprotocol._store.tallies import QUIET_US, Tally, add_tallies, merge_tallies
from osprotocol.errors import EngineClosedError, EngineError, ReceiverNotFoundError
lazy from osprotocol._services.services import Services

_REASON_BY_STATUS: Final = {
    401: "the signature is missing, wrong or too old; compare the receiver's secret with the sender's",
    403: "the Host or Origin header is not this server's; see --public-url and --allow-host",
    404: "the server has not loaded the receiver's workflow",
    413: "the body is too large",
}
_UNAVAILABLE: Final = 503
"""The one error status that is not counted: the sender will retry, and the database may be down."""

_log = logging.getLogger("osprotocol.server")


class RejectionCounterMiddleware:
    """ASGI middleware that counts the error responses of receivers. It stores no part of a request.

    It wraps `SecurityMiddleware`, so that it also sees the rejections of that middleware.
    """

    def __init__(self, app: ASGIApp, services: Services) -> None:
        self._app, self._services = app, services
        self._pending_tallies: list[Tally] = []
        """The counts since the last write. Whenever there are any, a call of `_write` is scheduled."""
        self._logged_at_by_name: dict[str, int] = {}
        """When each receiver's last warning was logged, in microseconds, by the receiver's name."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward a request, and count it if it was for a receiver and got an error."""
        parent_path, _, name = scope.get("path", "").rpartition("/")
        if parent_path != "/webhooks" or scope.get("method") != "POST":
            await self._app(scope, receive, send)
            return

        async def count_and_send(message: Message) -> None:
            # Only the message that starts the response has a status.
            if (status := message.get("status", 0)) >= 400 and status != _UNAVAILABLE:
                # Count only for receivers that exist. If the lookup fails, the sender still gets its response.
                with suppress(ReceiverNotFoundError, EngineError):
                    self._count((await self._services.receivers.find(name)).name, status)
            await send(message)

        await self._app(scope, receive, count_and_send)

    def _count(self, name: str, status: int) -> None:
        """Count one rejection for a receiver, and log a warning unless the receiver had one in the last hour."""
        clock, now = self._services.clock, self._services.clock.now()
        reason = f"status {status}: " + _REASON_BY_STATUS.get(status, "the sender's log has the response")
        # `QUIET_US` is one hour.
        if now - self._logged_at_by_name.get(name, 0) >= QUIET_US:
            self._logged_at_by_name[name] = now
            _log.warning("receiver %s refused a delivery with %s. 'osp doctor' counts further ones", name, reason)
        if not self._pending_tallies:
            clock.call_at(now + US_PER_S, self._write)
        # "refused" is the stored kind of tally for rejections. A new tally counts one occurrence, whose first and last
        # time are both now. `merge_tallies` adds it to any pending tally for the same thing.
        self._pending_tallies = merge_tallies([*self._pending_tallies, Tally("refused", name, now, now, reason=reason)])

    def _write(self) -> None:
        """Queue a write of the pending tallies, without waiting for it. They are lost if the engine has closed."""
        tallies, self._pending_tallies = self._pending_tallies, []
        with suppress(EngineClosedError):
            self._services.database.write_later(partial(add_tallies, tallies=tallies))
