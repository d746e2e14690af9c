"""Who is connected, before anybody has said who they are: how many, for how long, and what of it is logged.

A connection is *owed* something while its client has not sent a whole request, or does not read the answer. Those are
the ones that cost a stranger nothing, so they are the ones that go when somebody else needs the room.
"""

from __future__ import annotations

import logging
import resource
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

import h11
from uvicorn.protocols.http.h11_impl import H11Protocol

from osprotocol._clock import monotonic_s
from osprotocol.server.auth.rate_limit import address_of
from osprotocol.server.http.middleware import GIVE_UP

if TYPE_CHECKING:
    import asyncio

CONNECTIONS = 1_000
"""How many may be open; fewer where the system gives this process few descriptors."""
OWED_S = 40.0
"""How long a client may owe something. The limits that answer in words, of the guard and for idle ones, are shorter."""
DESCRIPTORS = 65_536
"""What a server asks the system for. More helps nobody, and programs that its steps start would inherit it."""
TOLD_EVERY_S = 60.0

_LINES = {
    "socket.accept() out of system resource": "not accepted: no more file descriptors",
    "Invalid HTTP request received.": "sent something that is not HTTP",
}
"""What asyncio and uvicorn log for each such connection; and what we say of it."""

C = TypeVar("C")
_log = logging.getLogger("osprotocol.server")


class Room(Generic[C]):
    """Which connections are open, which of them owe something, and which one goes for another. Pure.

    Args:
        places: how many may be open.
        owed_s: how long one may owe something.
    """

    def __init__(self, places: int, owed_s: float = OWED_S) -> None:
        self.places = places
        self._owed_s = owed_s
        self._addresses: dict[C, str] = {}
        self._owing: dict[str, dict[C, float]] = {}  # of each address the oldest debt first

    def __len__(self) -> int:
        return len(self._addresses)

    def enter(self, one: C, address: str, now: float) -> C | None:
        """Let a new one in, which owes a request. Gives the one that has to go for it, if one has to.

        That is the one that owes for the longest time, of the address with the most of them. If none owes anything, it
        is the new one.
        """
        leaving: C | None = None
        if len(self) >= self.places:
            most = max(self._owing.values(), key=len, default=None)
            if most is None:
                return one
            leaving = next(iter(most))
            self.leave(leaving)
        self._addresses[one] = address
        self.owes(one, now)
        return leaving

    def owes(self, one: C, now: float) -> None:
        """From now on its client owes something, or something else than before."""
        address = self._addresses.get(one)
        if address is not None:
            self.served(one)
            self._owing.setdefault(address, {})[one] = now

    def served(self, one: C) -> None:
        """It owes nothing: the server has to act."""
        address = self._addresses.get(one, "")
        owing = self._owing.get(address, {})
        owing.pop(one, None)
        if not owing:
            self._owing.pop(address, None)

    def leave(self, one: C) -> None:
        """It is not there any more."""
        self.served(one)
        self._addresses.pop(one, None)

    def late(self, now: float) -> list[C]:
        """Those that owe something for too long."""
        found: list[C] = []
        for owing in self._owing.values():
            for one, since in owing.items():
                if now - since < self._owed_s:
                    break
                found.append(one)
        return found


class Tally(logging.Filter):
    """Counts what strangers can bring about any number of times, and says it in one line a minute at most.

    As a filter it also takes such lines from other loggers.
    """

    def __init__(self, now: Callable[[], float] = monotonic_s) -> None:
        super().__init__()
        self._now = now
        self._counts: Counter[str] = Counter()
        self._told_at: float | None = None

    def filter(self, record: logging.LogRecord) -> bool:
        """Whether a record is written as it is."""
        what = _LINES.get(record.getMessage().partition("\n")[0])
        if what is not None:
            self.count(what)
        return what is None

    def count(self, what: str) -> None:
        """One more connection of which that is true."""
        self._counts[what] += 1
        self.tell()

    def tell(self) -> None:
        """Say what was counted, unless something was said within the last minute."""
        now = self._now()
        if self._counts and (self._told_at is None or now - self._told_at >= TOLD_EVERY_S):
            told = "; ".join(f"{number:,} {what}" for what, number in self._counts.items())
            self._counts.clear()
            self._told_at = now
            _log.warning("connections: %s", told)


class Connections:
    """All connections of a running server.

    Args:
        places: how many may be open.
        now: seconds of a clock that never goes back.
    """

    def __init__(self, places: int, now: Callable[[], float] = monotonic_s) -> None:
        self.now = now
        self.room: Room[Connection] = Room(places)
        self.tally = Tally(now)

    def protocol(self, **options: Any) -> Connection:
        """What uvicorn makes for each connection."""
        return Connection(self, **options)

    def end_late(self) -> None:
        """End those that owe something for too long. Call it about once a second."""
        for one in self.room.late(self.now()):
            self._end(one)
        self.tally.tell()

    def enter(self, new: Connection) -> None:
        """Let one in, or end it when every other one is being served."""
        leaving = self.room.enter(new, address_of({"client": new.client}, False), self.now())
        if leaving is not None:
            self._end(leaving)
            self.tally.count(
                "closed to make room for others" if leaving is not new else "rejected because the limit is reached"
            )

    def _end(self, one: Connection) -> None:
        self.room.leave(one)
        one.transport.abort()


class Connection(H11Protocol):
    """One connection. It tells the room whose turn it is: the client's or the server's.

    The parser is always h11, which a test looks at; uvicorn alone would take whichever is installed.
    """

    def __init__(self, all_of_them: Connections, **options: Any) -> None:
        super().__init__(**options)
        self._all = all_of_them
        self._is_idle = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Begin, if there is room or room can be made."""
        super().connection_made(transport)
        self._all.enter(self)

    def connection_lost(self, exc: Exception | None) -> None:
        """Make room, and end what is done for nobody any more."""
        self._all.room.leave(self)
        super().connection_lost(exc)
        asked = cast("dict[str, Any] | None", self.scope)  # None before the first request
        if asked is not None and GIVE_UP in asked:
            asked[GIVE_UP]()

    def data_received(self, data: bytes) -> None:
        """Take bytes. The time for a request begins with its first one."""
        if self._is_idle:
            self._is_idle = False
            self._all.room.owes(self, self._all.now())
        super().data_received(data)
        if self._has_whole_request():
            self._all.room.served(self)

    def on_response_complete(self) -> None:
        """Wait for the next request, unless it is there already."""
        super().on_response_complete()
        if not self._has_whole_request():
            self._is_idle = self.conn.their_state is h11.IDLE
            self._all.room.owes(self, self._all.now())

    def pause_writing(self) -> None:
        """The client does not read as fast as it is answered."""
        super().pause_writing()
        self._all.room.owes(self, self._all.now())

    def resume_writing(self) -> None:
        """The client has read."""
        super().resume_writing()
        if self._has_whole_request():
            self._all.room.served(self)

    def _unsupported_upgrade_warning(self) -> None:
        self._all.tally.count("asked for another protocol than HTTP/1.1")

    def _has_whole_request(self) -> bool:
        return self.conn.their_state not in (h11.IDLE, h11.SEND_BODY, h11.ERROR) and not self.transport.is_closing()


def places() -> int:
    """How many connections this process has room for, beside the files that it needs."""
    descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return CONNECTIONS if descriptors < 0 else min(CONNECTIONS, descriptors // 2)


def raise_descriptor_limit() -> None:
    """Let this process open as many files as the system allows it, up to what a server can use."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, DESCRIPTORS)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        except (ValueError, OSError):  # macOS names no limit and has one
            _log.info("could not raise the limit of %d open files", soft)
