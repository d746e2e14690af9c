"""`Courier`: reads the journal for one webhook, and has sent what the webhook has yet to be told."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Any, Final, NamedTuple

from osprotocol._clock import US_PER_S
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._error_log import ErrorLog
from osprotocol._services.webhooks import outbox
from osprotocol._services.webhooks.outbox import READ_AHEAD, Answer, Delivery, Found, Webhook
from osprotocol._services.webhooks.payloads import FAR, LOOKED_AT, read_on
from osprotocol._store.interface import Reading
from osprotocol._store.queries import ALL_ROWS
from osprotocol.errors import EngineClosedError

Send = Callable[[Webhook, list[Delivery]], Awaitable[list[Answer]]]
"""Tries deliveries of different runs, all at the same time; gives what came of each."""

_AGAIN_US: Final = 5 * US_PER_S
_PAUSE_S: Final = 0.05
"""Between two looks at the journal: what happens meanwhile is read together."""

_log = logging.getLogger("osprotocol.server")


class Work(NamedTuple):
    """What there is to do for a webhook.

    Attributes:
        found: what it has to read on.
        due_at: when its next try is due.
        has_more: there may be more in the journal.
    """

    found: Found | None = None
    due_at: int | None = None
    has_more: bool = False


class Courier:
    """Works for one webhook. Several processes may have one each; together they lose nothing.

    Args:
        name: of the webhook.
        ask: answers questions to the store.
        commit: does something in a transaction of its own, which is synced when this returns.
        now: gives the time.
        chance: gives random numbers from 0 to 1.
        send: tries deliveries.
        address: of the server, for links.
    """

    def __init__(
        self,
        name: str,
        *,
        ask: Callable[[Callable[[Reading], Work]], Awaitable[Work]],
        commit: Callable[[Callable[..., Any]], Awaitable[Any]],
        now: Callable[[], int],
        chance: Callable[[], float],
        send: Send,
        address: str,
    ) -> None:
        self.name = name
        self._ask, self._commit, self._now, self._chance = ask, commit, now, chance
        self._send = send
        self._address = address
        self._seen_from: tuple[int, str] | None = None
        self._seen = 0
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)

    async def work(self) -> int | None:
        """Do what can be done now; gives when there is more to do if nothing happens before."""
        tried: list[tuple[Delivery, Answer]] = []
        while True:
            work = await self._ask(self._look)
            is_due = work.due_at is not None and work.due_at <= self._now()
            if not (tried or work.found or is_due):
                if work.has_more:
                    continue
                return work.due_at
            done = partial(outbox.turn, name=self.name, tried=tried, found=work.found, chance=self._chance)
            webhook, claimed = await self._commit(done)
            if webhook is not None and webhook.off_at is not None and tried:
                _log.warning("webhook %s is off: %s; 'osp webhook on %s'", self.name, webhook.off_reason, self.name)
            tried = await self._try(webhook, claimed) if claimed else []

    async def _try(self, webhook: Webhook, claimed: list[Delivery]) -> list[tuple[Delivery, Answer]]:
        try:
            answers = await self._send(webhook, claimed)
        except asyncio.CancelledError:
            await self._commit(partial(outbox.release, name=self.name, claimed=claimed))
            raise
        problem = next((answer.problem for answer in answers if answer.problem is not None), None)
        if problem is not None and not webhook.failures:
            _log.warning("webhook %s: %s; it is tried again", self.name, problem)
        return list(zip(claimed, answers, strict=True))

    def _look(self, reading: Reading) -> Work:
        """What the webhook has yet to read, unless much waits already, and what is due next."""
        rows = reading.rows("find_webhook", (self.name,))
        webhook = Webhook._make(rows[0]) if rows else None
        if webhook is None or webhook.off_at is not None:
            return Work()
        found, has_more = None, False
        if reading.rows("count_deliveries", (self.name,))[0][0] < READ_AHEAD:
            start = self._seen if self._seen_from == (webhook.place, webhook.events) else webhook.place
            found = read_on(reading, webhook, start, self._address, self._errors)
            has_more = found.upto - start >= LOOKED_AT
            if not found.new and found.upto - webhook.place < FAR:
                self._seen_from, self._seen = (webhook.place, webhook.events), found.upto
                found = None
        first = [Delivery._make(row) for row in reading.rows("due_deliveries", (self.name, ALL_ROWS, 1))]
        due_at = max(first[0].next_at or 0, webhook.next_at) if first else None
        return Work(found, due_at, has_more)


# ------------------------------------------------------------------- all of them


@asynccontextmanager
async def delivering(engine: EmbeddedEngine, send: Send, address: str) -> AsyncIterator[None]:
    """Deliver to all webhooks of an engine while the block lasts, those included that are added meanwhile."""
    working = asyncio.create_task(_employ(engine, send, address))
    try:
        yield
    finally:
        working.cancel()
        await asyncio.gather(working, return_exceptions=True)


async def _employ(engine: EmbeddedEngine, send: Send, address: str) -> None:
    async def ask(question: Callable[[Reading], Any]) -> Any:
        await asyncio.sleep(0)  # where an answer takes no time, a long journal would hold up everybody
        return await engine.readers.look(question)

    employed, errors = set[str](), ErrorLog("osprotocol.server")
    async with asyncio.TaskGroup() as couriers:
        with _bell(engine) as bell:
            while True:
                bell.clear()
                try:
                    rows = await ask(lambda reading: reading.rows("all_webhooks"))
                except EngineClosedError:
                    return
                except Exception as error:  # noqa: BLE001 - asked again with the next event
                    errors.report("cannot read the webhooks", error)
                    rows = []
                for name in [row[0] for row in rows if row[0] not in employed]:
                    employed.add(name)
                    courier = Courier(
                        name,
                        ask=ask,
                        commit=partial(engine.writer.execute, human=True),
                        now=engine.clock.now,
                        chance=engine.ids.fraction,
                        send=send,
                        address=address,
                    )
                    couriers.create_task(keep_at_it(engine, courier.work, f"webhook {name}", lambda: _PAUSE_S))
                await bell.wait()
                await asyncio.sleep(_PAUSE_S)


async def keep_at_it(
    engine: EmbeddedEngine, work: Callable[[], Awaitable[int | None]], what: str, pause_s: Callable[[], float]
) -> None:
    """Work whenever something happened or is due.

    Args:
        engine: where it happens.
        work: does what can be done now; gives when there is more to do if nothing happens before.
        what: it is, for the log.
        pause_s: how long to wait after each time, so that what happens meanwhile is seen to together.
    """
    errors = ErrorLog("osprotocol.server", handles_credentials=True)
    with _bell(engine) as bell:
        while True:
            bell.clear()
            try:
                due_at = await work()
            except EngineClosedError:
                return
            except Exception as error:  # noqa: BLE001 - nothing must end it for good
                errors.report(f"{what}: failed, trying again", error)
                due_at = engine.clock.now() + _AGAIN_US
            timer = None if due_at is None else engine.clock.call_at(due_at, bell.set)
            try:
                await bell.wait()
            finally:
                if timer is not None:
                    timer.cancel()
            await asyncio.sleep(pause_s())


@contextmanager
def _bell(engine: EmbeddedEngine) -> Iterator[asyncio.Event]:
    """An event that is set whenever something was committed."""
    bell = asyncio.Event()
    stop = engine.ring(bell)
    try:
        yield bell
    finally:
        stop()
