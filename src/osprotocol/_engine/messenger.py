"""`Messenger`: sends messages and calls, and waits for the answers to calls."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Generic, NamedTuple, TypeVar, cast

from osprotocol._engine.change_router import ChangeRouter
from osprotocol._engine.runs import new_code
from osprotocol._engine.views.snapshots import StoredUpdate
from osprotocol._foundation.clock import Clock, loop_s
from osprotocol._lifecycle.calls import ANSWERED, is_answer_to
from osprotocol._lifecycle.request_checks import topic_of
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.votes import check_person
from osprotocol._store import message_scope, messages, successors
from osprotocol._store.interface import Store
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Grouped, Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import decode, encode
from osprotocol._values.large import is_large, large_value_in, placeholder_for, value_in
from osprotocol.engine import Acting, Message, Update, acting
from osprotocol.errors import CallError, RunNotFoundError

T = TypeVar("T")
_SENT_PER_CLEANUP = 50


class _Sent(NamedTuple, Generic[T]):
    """What the sending of a message has done in its transaction."""

    result: T  # for the sender
    to_wake: list[int]  # the keys of the runs that may need newer code to read the message


class _Waiter:
    """Wakes a caller if its call may be over. Many callers can wait for one run, so most changes must not.

    Attributes:
        number: of the call's message.
        seen: the last event of the run that is known not to answer it.
        answer: set if an update had it, which saves a read.
    """

    def __init__(self) -> None:
        self.wakeup = asyncio.Event()
        self.number: int | None = None
        self.seen = 0
        self.answer: str | None = None

    def on_update(self, update: Update | None) -> None:
        if not isinstance(update, StoredUpdate) or update.status.is_final or update.may_rewind:
            self.wakeup.set()
            return
        answers = (one.value for one in update.records if one.type == ANSWERED and one.value)
        own = next((text for text in answers if is_answer_to(text, self.number)), None)
        if own is not None and decode(own)["outcome"] != "withdrawn":
            self.answer = str(own)
        if own is not None or update.event - len(update.records) > self.seen:
            self.wakeup.set()
        self.seen = max(self.seen, update.event)


@dataclass
class Messenger:
    """Sends for one engine. Each message must have a sender, and each call an id."""

    store: Store
    readers: ReaderPool
    writer: Writer
    router: ChangeRouter
    clock: Clock
    check_open: Callable[[], None]

    async def send(self, message: Message, key: int | None) -> int:
        """Send a message to one run, or to all that wait for it. Returns how many had waited."""

        def send(transaction: Transaction, sent: Message, by: str, who: Acting | None) -> _Sent[int]:
            if key is None:
                others = transaction.keys("runs_of_key", encode(sent.key), topic_of(sent.name, sent.key))
                return _Sent(messages.send(transaction, sent, by, who), others)
            count = messages.send_to(transaction, key, sent, by, who)
            return _Sent(count, [] if count else [key])

        return await self._commit(message, send)

    async def _commit(
        self, message: Message, send: Callable[[Transaction, Message, str, Acting | None], _Sent[T]]
    ) -> T:
        who, by = acting.get(), message.by or ""
        check_person(by)
        self.check_open()
        if is_large(message.value):
            message = message._replace(value=placeholder_for(message.value.encode()))
            self.writer.expect_large()
        outcome = await self.writer.execute(
            lambda one: Grouped(_after_sending, send(one, message, by, who)), force_sync=True, is_pure=True
        )
        result, is_stale = cast(tuple[T, bool], outcome)
        if is_stale:
            with ErrorLog().guard("cannot delete old messages"):  # this one is sent
                await message_scope.renew(self.readers, self.writer, self.clock.now())
        return result

    async def call(self, key: int, run_id: str, call: Message, timeout_s: float | None) -> bytes:
        """Send a call, and return JSON of the reply once that is durable.

        Raises:
            CallError: there is no reply.
        """
        waiter = _Waiter()
        stop = self.router.listeners.add(key, waiter.on_update)
        self.router.watch(key, None)
        deadline = None if timeout_s is None else loop_s(asyncio.get_running_loop()) + timeout_s
        try:
            answer = None
            while answer is None:
                answer = await self._try(key, run_id, call, waiter, deadline)
        finally:
            stop()
        outcome, large = decode(answer)["outcome"], large_value_in(answer)
        if large is None:
            data = str(value_in(answer, "value")).encode()
        else:
            data = await self.readers.read(lambda reader: reader.value(large.digest), ())
        if outcome != "replied":
            raise CallError(run_id, call.name, outcome, decode(data), outcome != "invalid")
        return data

    async def _try(self, key: int, run_id: str, call: Message, waiter: _Waiter, deadline: float | None) -> str | None:
        """Send a call, and return its stored answer; None if a failover or another caller has removed it."""

        def send(
            transaction: Transaction, message: Message, by: str, who: Acting | None
        ) -> _Sent[tuple[RunState, bool]]:
            state = transaction.state_if_any(key)
            if state is None:
                raise RunNotFoundError(run_id)
            waiter.seen, waiter.answer = state.event, None
            waiter.number, is_new = messages.send_call(transaction, state, message, by, who)
            return _Sent((state, is_new), [key] if state.owner is None else [])

        failovers = self.store.counters.failovers
        (state, must_wait), was_read = await self._commit(call, send), False
        number = waiter.number
        if key not in self.store.owned:
            self.router.feed.hurry()
        while number is not None:
            if must_wait:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(deadline):
                        await waiter.wakeup.wait()
                is_same_server = self.store.counters.failovers == failovers  # else numbers may be reused
                if waiter.answer is not None and is_same_server:
                    return waiter.answer
            is_late = deadline is not None and loop_s(asyncio.get_running_loop()) >= deadline
            waiter.wakeup.clear()
            self.check_open()
            found = await self.readers.read_small(partial(_read, state, call, number), ())
            if not isinstance(found, RunState):
                return found
            state, must_wait = found, True
            if state.is_final or is_late:
                withdraw = partial(messages.withdraw_call, key=key, name=call.name, number=number)
                was_read = not await self.writer.execute(withdraw, force_sync=True, is_pure=True)
                break
        if state.is_final:
            retry = await self.readers.read_small(lambda reader: successors.note_on_successor(reader.query, state), ())
            raise CallError(run_id, call.name, "ended", f"the run has ended as {state.status.value}{retry}", was_read)
        raise CallError(run_id, call.name, "timeout", f"timed out while the run is {state.status.value}", was_read)


def _after_sending(transaction: Transaction, sent: list[_Sent[T]]) -> list[tuple[T, bool]]:
    """Wake runs for new code, and delete old messages. Returns each result, with whether its sender must `renew`."""
    new_code.wake(transaction, dict.fromkeys(key for message in sent for key in message.to_wake))
    outcomes = [message_scope.forget_old(transaction) for _ in sent[::_SENT_PER_CLEANUP]]
    return [(message.result, number == 0 and "stale" in outcomes) for number, message in enumerate(sent)]


def _read(run: RunState, call: Message, number: int, reader: Reader) -> str | RunState | None:
    """Return the answer to a call, or the run if the call is open; None if the call is gone."""
    reader.require_durable()
    _, answer = messages.find_call(reader, run, call)
    if answer is not None:
        return answer
    state = reader.load(run.key)
    # On the event loop, these reads are not one snapshot, and the run's last commit may lie between them.
    found, answer = messages.find_call(reader, run, call)
    return answer or (state if found == number else None)
