"""`Notifier`: finds out who has yet to be told of what, and has each address told when it is time."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Final, NamedTuple

from osprotocol._clock import US_PER_S, monotonic_s
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._error_log import ErrorLog, is_outage
from osprotocol._services.notifications import outbox
from osprotocol._services.notifications.outbox import News, Notification, Settled
from osprotocol._services.notifications.recipients import Place, Recipients
from osprotocol._services.notifications.run_results import Found, note_outcomes, read_outcomes
from osprotocol._services.webhooks.dispatcher import keep_at_it
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode

Tell = Callable[[News], Awaitable[str | None]]
"""Sends a message; gives why it did not arrive, or None."""

AT_ONCE: Final = 4
"""Messages that go out over one channel at the same time."""
_ROWS: Final = 100
"""That are written in one commit, so that it holds up nobody."""
_EVENTS: Final = 10_000
"""After more events than this since the last look, all open requests are read, not those of the changed runs."""
_LOOK_US: Final = 60 * US_PER_S
"""Users, their groups and absences change without an event."""
_PAUSE_S: Final = 0.2
_SHARE: Final = 20
"""One part in so many of the time is spent on looking, however many requests are open."""
_GRACE_S: Final = 5.0

_log = logging.getLogger("osprotocol.server")


class Compared(NamedTuple):
    """Up to which event the open requests were compared with the notifications, and for which `Recipients.facts`."""

    event: int
    facts: tuple[object, ...]


class Work(NamedTuple):
    """What a look at the open requests found.

    Attributes:
        new: what is to be told from now on.
        closed: the runs that have notifications of closed requests.
        outcomes: what the journal has for those who want to know how their runs end.
        due: where something can be sent now.
        due_at: when something else is due.
        compared: from where the next look goes on, once all of this is written.
    """

    new: list[Notification]
    closed: list[int]
    outcomes: Found | None
    due: list[Place]
    due_at: int
    compared: Compared | None


class Notifier:
    """Several processes may have one each; an address is told by one of them at a time.

    Args:
        ask: answers questions to the store.
        commit: does something in a transaction of its own, which is synced when this returns.
        now: gives the time.
        chance: gives random numbers from 0 to 1.
        tell: sends a message.
        channels: the names of those that this process has.
        strict: nobody approves a run that they started, as long as somebody else could and they are not named.
        wake: called after each message, when there may be more to do.
    """

    def __init__(
        self,
        *,
        ask: Callable[[Callable[[Reading], Any]], Awaitable[Any]],
        commit: Callable[[Callable[[Transaction], Any]], Awaitable[Any]],
        now: Callable[[], int],
        chance: Callable[[], float],
        tell: Tell,
        channels: Collection[str],
        strict: bool = True,
        wake: Callable[[], None] = lambda: None,
    ) -> None:
        self._ask, self._commit, self._now, self._chance = ask, commit, now, chance
        self._tell, self._strict, self._wake = tell, strict, wake
        self._rooms = {name: asyncio.Semaphore(AT_ONCE) for name in channels}
        self._telling: dict[str, asyncio.Task[None]] = {}
        self._troubled = set[str]()
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)
        self._seen = 0
        self._compared: Compared | None = None
        self._took_s = 0.0

    @property
    def pause_s(self) -> float:
        """How long to wait until the next look."""
        return max(_PAUSE_S, _SHARE * self._took_s)

    async def work(self) -> int:
        """Begin to send what is due; gives when to look again if nothing happens before."""
        while True:
            began = monotonic_s()
            work: Work = await self._ask(self._look)
            self._took_s = monotonic_s() - began
            if not await self._note(work):
                break
        for place in work.due:
            if place.id not in self._telling:
                task = self._telling[place.id] = asyncio.create_task(self._try(place))
                task.add_done_callback(partial(self._finished, place.id))
        return work.due_at

    async def idle(self) -> None:
        """Wait until all messages that were begun have arrived, or failed."""
        while self._telling:
            await asyncio.gather(*self._telling.values(), return_exceptions=True)

    async def close(self) -> None:
        """Let messages arrive for a moment. What does not is sent again by whoever looks in a minute."""
        telling = list(self._telling.values())
        if telling:
            await asyncio.wait(telling, timeout=_GRACE_S)
        for task in telling:
            task.cancel()
        await asyncio.gather(*telling, return_exceptions=True)

    # ---------------------------------------------------------------------- looking

    def _look(self, reading: Reading) -> Work:
        """Compare whom the open requests ask with whom they were told."""
        now = self._now()
        recipients = Recipients(reading, now, errors=self._errors)
        newest = reading.shown("newest_events", (1,))
        compared: Compared | None = Compared(newest[0][0] if newest else 0, recipients.facts)
        rows, questions = self._to_compare(reading, recipients)
        known = {(row.request, row.address): row.revision for row in rows}
        new, open_requests = list[Notification](), {0}
        for run, key, revision, approvers, rules in questions:
            open_requests.add(key)
            try:
                owners = recipients.asked(approvers, rules)
            except Exception as error:
                if is_outage(error):
                    raise
                self._errors.report(f"cannot find whom the request in row {key} asks", error)
                compared = self._compared
                continue
            for owner in owners:
                for place in recipients.places_of(owner):
                    if place.channel in self._rooms and known.get((key, place.id), 0) < revision:
                        new.append(Notification(run, key, place.id, revision, now + place.after_us))
        closed = sorted({row.run for row in rows if row.revision and row.request not in open_requests})
        due_at = {} if closed else dict(reading.rows("next_notifications"))
        due, later = self._due(reading, recipients.everywhere(), due_at, now)
        outcomes = read_outcomes(reading, recipients, self._seen, now, self._errors)
        return Work(new, closed, outcomes, due, min(later), compared)

    def _to_compare(self, reading: Reading, recipients: Recipients) -> tuple[list[Notification], list[tuple[Any, ...]]]:
        """The notifications and open requests of the runs that changed since the last look; all if people did."""
        last, changed = self._compared, None
        if last is not None and last.facts == recipients.facts:
            runs = [run for (run,) in reading.rows("runs_of_events_after", (last.event, _EVENTS))]
            if len(runs) < _EVENTS and 0 not in runs:  # an event of no run says that some were deleted
                changed = (encode(sorted(set(runs))),)
        if changed is None:
            rows, questions = reading.rows("all_notifications"), reading.rows("open_questions")
        else:
            rows = reading.rows("notifications_of_runs", changed)
            questions = reading.rows("open_questions_of_runs", changed)
        return list(map(Notification._make, rows)), questions

    def _due(
        self, reading: Reading, places: Iterable[Place], due_at: dict[str, int], now: int
    ) -> tuple[list[Place], list[int]]:
        """Where something can be sent now, and when something else can."""
        free_at = {address: next_at for address, next_at, *_ in reading.rows("all_addresses")}
        due, later = list[Place](), [now + _LOOK_US]
        for place in places:
            if place.id in due_at and place.channel in self._rooms:
                at = max(due_at[place.id], free_at.get(place.id, 0))
                if at <= now:
                    due.append(place)
                else:
                    later.append(at)
        return due, later

    async def _note(self, work: Work) -> bool:
        """Write down what was found; True if one has to look again."""
        for start in range(0, len(work.closed), _ROWS):
            await self._commit(partial(_forget, work.closed[start : start + _ROWS]))
        for start in range(0, len(work.new), _ROWS):
            await self._commit(partial(_add, work.new[start : start + _ROWS]))
        found, self._compared = work.outcomes, work.compared
        if found is not None:
            if found.is_news:
                await self._commit(partial(note_outcomes, found=found))
            self._seen = found.upto
        return bool(work.closed or work.new or (found is not None and (found.new or found.has_more)))

    # ---------------------------------------------------------------------- telling

    async def _try(self, place: Place) -> None:
        """Tell an address what is due there. Others wait neither for it nor for its channel."""
        async with self._rooms[place.channel]:
            claimed = await self._commit(partial(outbox.claim, address=place.id))
            if claimed is None:
                return
            read = partial(outbox.read_news, place=place, now=self._now(), strict=self._strict, errors=self._errors)
            news, settled = await self._ask(read)
            sent = bool(news.questions or news.outcomes)
            problem = await self._send(news) if sent else None
            if sent:
                self._report(place.channel, problem)
            if problem is not None:
                given_up = outbox.given_up(settled, claimed.pace, self._now())
                settled = [*(one for one in settled if not one.is_told), *given_up]
            await self._settle(place.id, settled)
            await self._commit(
                partial(outbox.release, claimed=claimed, problem=problem, sent=sent, chance=self._chance)
            )

    async def _send(self, news: News) -> str | None:
        try:
            return await self._tell(news)
        except Exception as error:
            if is_outage(error):
                raise
            self._errors.report(f"cannot send a notification by {news.place.channel}", error)
            return f"unexpected {type(error).__name__}; see the server's log"

    async def _settle(self, address: str, settled: list[Settled]) -> None:
        for start in range(0, len(settled), _ROWS):
            part = settled[start : start + _ROWS]
            await self._commit(partial(outbox.settle, address=address, settled=part))

    def _report(self, channel: str, problem: str | None) -> None:
        """Say in the log when a channel begins to fail."""
        if problem is None:
            self._troubled.discard(channel)
        elif channel not in self._troubled:
            self._troubled.add(channel)
            _log.warning("notifications by %s fail: %s; they are tried again for a day", channel, problem)

    def _finished(self, address: str, task: asyncio.Task[None]) -> None:
        del self._telling[address]
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self._errors.report("cannot send a notification", error)
        self._wake()


def _add(new: list[Notification], transaction: Transaction) -> None:
    transaction.change_many("add_notification", new)


def _forget(runs: list[int], transaction: Transaction) -> None:
    transaction.change_many("forget_notifications", [(run,) for run in runs])


@asynccontextmanager
async def notifying(
    engine: EmbeddedEngine, tell: Tell, channels: Collection[str], *, strict: bool
) -> AsyncIterator[None]:
    """Notify people over some channels while the block lasts; without a channel, do nothing."""
    if not channels:
        yield
        return
    notifier = Notifier(
        ask=engine.readers.ask,
        commit=partial(engine.writer.execute, human=True),
        now=engine.clock.now,
        chance=engine.ids.fraction,
        tell=tell,
        channels=channels,
        strict=strict,
        wake=engine.wake_readers,
    )
    working = asyncio.create_task(keep_at_it(engine, notifier.work, "notifications", lambda: notifier.pause_s))
    try:
        yield
    finally:
        working.cancel()
        await asyncio.gather(working, return_exceptions=True)
        await notifier.close()
