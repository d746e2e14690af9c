"""Webhooks on virtual time: two processes deliver what happens, and die, stop and take turns at any instant.

The couriers, their queries and their transactions are the real ones, on a database in memory. The receiver is down now
and then, refuses some messages for good, and sometimes takes one whose answer gets lost. People switch the webhook off
and on, and replay. In the end everything that the webhook wants was received, the events of each run in their order.
"""

import asyncio
import random
import types
from collections import defaultdict
from collections.abc import Callable, Coroutine, Generator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import apsw

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.state import Event
from osprotocol._services.background import SendResult
from osprotocol._services.webhooks import outbox
from osprotocol._services.webhooks.dispatcher import WebhookDispatcher
from osprotocol._services.webhooks.outbox import Delivery
from osprotocol._sqlite.queries import QUERIES
from osprotocol._sqlite.reader import SqliteReader
from osprotocol._sqlite.transaction import LastIds, SqliteTransaction
from osprotocol._store.consumers import Webhook
from osprotocol._store.interface import Reader
from tests.lab.harness import Harness, Tally, Violation, main
from tests.lab.tables import opened
from tests.lifecycle.situations import start_command

NAME, START_US = "ci", 1_700_000_000 * US_PER_S
EVENTS = '["run.started","run.paused","request.*"]'
KINDS = ("run.paused", "request.voted", "run.progress", "step.completed")
_TABLES = ("runs", "journal", "webhooks", "deliveries")
_STEPS, _MOST_STEPS = 100, 100_000
_PAUSES_S = (0.001, 0.001, 1, 6, 61, 400, 4_000)
_LONG_S = 86_400


class Died(Exception):
    """A process ended here."""


@types.coroutine
def pause() -> Generator[None]:
    """Somebody else may do something here."""
    yield


class World:
    """One database, two processes, and the receiver."""

    def __init__(self, number: int, connection: apsw.Connection, tally: Tally) -> None:
        self.chance = random.Random(f"deliveries {number}")
        self.connection, self.reading, self.ids = connection, SqliteReader(Path("memory"), connection), LastIds()
        self.tally = tally
        self.now = START_US
        self.is_calm = self.is_down = False
        self.refuses_some = self.chance.random() < 0.03
        self.refused, self.received = set[str](), defaultdict[int, list[int]](list)
        self.wanted = defaultdict[int, list[int]](list)
        self.sending: dict[str, int] = defaultdict(int)
        self.processes = [Process(self) for _ in range(2)]
        for table in _TABLES:
            connection.execute(f"DELETE FROM {table}")
        made = Webhook(NAME, "https://x", EVENTS, 0, "whsec_", None, None, 0, 0, None, 0, None, None, self.now)
        self.event_types = made.event_types
        self.do(lambda transaction: transaction.execute("add_webhook", *made))

    # ------------------------------------------------------------------ what happens

    def do(self, change: Callable[[SqliteTransaction], Any], *, dies: Callable[[], None] = lambda: None) -> Any:
        """One commit, or none if the process dies in it."""
        self.connection.execute("BEGIN IMMEDIATE")
        try:
            transaction = SqliteTransaction(self.connection, self.ids, {}, self.now)
            result = change(transaction)
            transaction.keep_staged()
            if transaction.has_rows():
                transaction.write()
            dies()
            self.connection.execute("COMMIT")
        except BaseException:
            self.connection.execute("ROLLBACK")
            raise
        transaction.committed()
        return result

    def happen(self) -> None:
        """A run starts, or something happens to one."""
        runs = list(self.wanted)
        if len(runs) < 2 or self.chance.random() < 0.1:
            self.begin()
            return
        run, kind = self.chance.choice(runs), self.chance.choice(KINDS)
        [(number,)] = self.connection.execute("SELECT max(number) + 1 FROM journal WHERE run = ?", (run,))
        self.ids.journal += 1
        event = Event(number, self.now, kind)
        self.connection.execute(QUERIES["append"], (self.ids.journal, run, *event, 0))
        if kind in self.event_types:
            self.wanted[run].append(number)
            if self.refuses_some and self.chance.random() < 0.05:
                self.refused.add(f"run{run}-{number}")

    def begin(self) -> None:
        """A run starts."""
        key = len(self.wanted) + 1

        def start(transaction: SqliteTransaction) -> None:
            transaction.apply(None, start_command(key=transaction.next_run_key(), id=f"run{key}"))

        self.do(start)
        self.wanted[key].append(1)

    def meddle(self) -> None:
        """A person switches the webhook off or on, or replays."""
        what = self.chance.choice(("off", "on", "replay"))
        self.tally.mark(f"a person: {what}")
        if what == "off":
            self.do(lambda transaction: outbox.switch_off(transaction, NAME, "by ann"))
        elif what == "on":
            self.do(lambda transaction: outbox.switch_on(transaction, NAME))
        else:
            place = self.chance.randrange(self.ids.journal + 1)

            def replay(transaction: SqliteTransaction) -> None:
                webhook = outbox.find_webhook(transaction.rows, NAME)
                assert webhook is not None
                outbox.rewind(transaction, webhook, place)

            self.do(replay)

    # ------------------------------------------------------------------ the receiver

    def receive(self, delivery: Delivery) -> SendResult:
        """What the sender learns, which is not always what came of it."""
        if self.is_down:
            return SendResult("down")
        if delivery.id in self.refused:
            return SendResult("refused")
        number = int(delivery.id.rpartition("-")[2])
        self.tally.count("messages received")
        if number in self.received[delivery.run]:
            self.tally.mark("received again")
        self.received[delivery.run].append(number)
        if not self.is_calm and self.chance.random() < 0.05:
            self.tally.mark("an answer was lost")
            return SendResult("lost")
        return SendResult()

    # ------------------------------------------------------------------ the story

    def play(self) -> None:
        """Everything at random, and then calm until nothing is left to do."""
        for _ in range(_STEPS):
            turn = self.chance.random()
            if turn < 0.2:
                self.happen()
            elif turn < 0.3:
                self.now += int(self.chance.choice(_PAUSES_S) * US_PER_S)
            elif turn < 0.32:
                self.is_down = not self.is_down
            elif turn < 0.33:
                self.meddle()
            elif turn < 0.335:
                self.now += self.chance.randrange(7) * _LONG_S * US_PER_S
            else:
                self.chance.choice(self.processes).step()
        self.is_calm, self.is_down = True, False
        for process in self.processes:
            process.is_resting = False  # it looks again
        for _ in range(_MOST_STEPS):
            awake = [process for process in self.processes if not process.is_resting]
            if awake:
                self.chance.choice(awake).step()
            else:
                [(off_at,)] = self.connection.execute("SELECT off_at FROM webhooks")
                if off_at is not None:
                    self.tally.mark("off in the end")
                    self.do(lambda transaction: outbox.switch_on(transaction, NAME))
                    self.begin()  # which is accepted, so that the webhook stays on
                else:
                    coming = [process.due_at for process in self.processes if process.due_at is not None]
                    if not coming:
                        return
                    self.now = max(self.now, min(coming))
                for process in self.processes:
                    process.is_resting = False
        raise Violation("it is never over")

    def rest(self, until: int) -> None:
        """Let the processes do what is due up to an instant."""
        while self.now < until:
            for process in self.processes:
                process.is_resting = False
                while not process.is_resting:
                    process.step()
            coming = [process.due_at for process in self.processes if process.due_at is not None]
            self.now = max(self.now, min([*coming, until]))

    def judge(self) -> None:
        """Nothing is missing, and the first time that each event came was in its order."""
        given_up = {row[0] for row in self.connection.execute("SELECT id FROM deliveries WHERE next_at IS NULL")}
        if waiting := self.connection.execute("SELECT count(*) FROM deliveries WHERE next_at IS NOT NULL").get:
            raise Violation(f"{waiting} deliveries wait")
        if given_up - self.refused:
            raise Violation(f"{given_up - self.refused} were given up")
        for run, wanted in self.wanted.items():
            expected = [number for number in wanted if f"run{run}-{number}" not in self.refused]
            received = list(dict.fromkeys(self.received[run]))
            if received != expected:
                raise Violation(f"run {run}: received {received}, not {expected}")
        self.tally.count("events that the webhook wants", sum(map(len, self.wanted.values())))
        if given_up:
            self.tally.mark("given up after five days")


class Process:
    """A server with its courier; after its death another one takes its place."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.is_resting = False
        self.due_at: int | None = None
        self._begin()

    def _begin(self) -> None:
        world = self.world
        self._work: Coroutine[Any, Any, int | None] | None = None
        database: Any = SimpleNamespace(
            read_small=self._read,
            commit=self._commit,
            clock=SimpleNamespace(now=lambda: world.now),
            ids=SimpleNamespace(fraction=world.chance.random),
        )
        self._dispatcher = WebhookDispatcher(database, NAME, self._send, "https://runs.example.org")

    def step(self) -> None:
        """Go on to the next instant at which others may act."""
        if self._work is None:
            self._work = self._dispatcher.work()
        try:
            if not self.world.is_calm and self.world.chance.random() < 0.01:
                self.world.tally.mark("stopped in order")
                self._work.throw(asyncio.CancelledError())
            else:
                self._work.send(None)
            self.is_resting = False
        except StopIteration as ended:
            self._work, self.due_at, self.is_resting = None, ended.value, True
        except Died, asyncio.CancelledError:
            self._begin()

    def _may_die(self, where: str) -> None:
        if not self.world.is_calm and self.world.chance.random() < 0.02:
            self.world.tally.mark(f"died {where}")
            raise Died

    async def _read(self, query: Callable[[Reader], Any]) -> Any:
        """The dispatcher pauses before each read by itself."""
        return query(self.world.reading)

    async def _commit(self, change: Callable[..., Any]) -> Any:
        await pause()
        result = self.world.do(change, dies=lambda: self._may_die("in a commit"))
        await pause()
        self._may_die("after a commit")
        return result

    async def _send(self, webhook: Webhook, claimed: list[Delivery]) -> list[SendResult]:
        answers = dict[int, SendResult]()
        sending = self.world.sending
        for delivery in self.world.chance.sample(claimed, len(claimed)):
            sending[delivery.id] += 1
            if sending[delivery.id] > 1:
                self.world.tally.mark("sent by both at the same time")
            try:
                await pause()
                self._may_die("before sending")
                answers[delivery.event] = self.world.receive(delivery)
                await pause()
                self._may_die("after sending")
            finally:
                sending[delivery.id] -= 1
        return [answers[delivery.event] for delivery in claimed]


_connection: apsw.Connection | None = None


def prepare(tally: Tally) -> None:
    """Make the tables once for all cases."""
    global _connection
    _connection = opened()


def case(number: int, tally: Tally) -> None:
    """One story."""
    assert _connection is not None
    _connection.execute("DELETE FROM audit")
    world = World(number, _connection, tally)
    world.play()
    world.judge()


HARNESS = Harness(
    name="deliveries",
    title="webhooks are told of everything in order, whoever dies or is down",
    case=case,
    full=100_000,
    share=5_000,
    small=300,
    prepare=prepare,
    quotas={
        "died in a commit": 10_000,
        "died after a commit": 10_000,
        "died before sending": 10_000,
        "died after sending": 10_000,
        "stopped in order": 10_000,
        "sent by both at the same time": 100,
        "an answer was lost": 10_000,
        "given up after five days": 500,
        "off in the end": 1_000,
        "a person: replay": 1_000,
    },
    small_marks=("died in a commit", "died after a commit", "died after sending", "received again", "off in the end"),
)

if __name__ == "__main__":
    main(HARNESS)
