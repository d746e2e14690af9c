"""`Messenger`: sends messages and calls to runs, and waits for the answers to calls.

A *message* is stored for the runs that wait for it, now or later. A *call* is a message to one run whose sender waits
for an *answer*: JSON with an ``outcome`` and a ``value``. The answer is stored with the message, and also recorded in
the run's journal, so the caller gets it from an update of the run or else from a read. A call that times out, or whose
run ends, is *withdrawn*, so that the run never gets it, unless the run has already received it.

A call has an *id* from its sender, by which a repetition is recognized, and a *number* from the store. `key` is a run's
key, whereas `Message.key` addresses a message, for example with the number of an order.

Sending also wakes parked runs that need newer code to read the message (`runs/new_code.py`), and deletes old messages.
`_store/messages.py` stores messages, and `_store/message_scope.py` decides which are old.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple, cast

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
from osprotocol._store.operations import Grouped
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import decode, encode
from osprotocol._values.large import is_large, large_value_in, placeholder_for, value_in
from osprotocol.engine import Acting, Message, Update, acting
from osprotocol.errors import CallError, RunNotFoundError

_MESSAGES_PER_CLEANUP = 50
"""A commit deletes one batch of old messages for each group of up to this many messages that it sends."""


class _SendOutcome[T](NamedTuple):
    """The outcome of storing one message, which `_after_sending` completes.

    Attributes:
        result: what is returned to the sender.
        keys_to_wake: the keys of the runs that may need newer code to read the message.
    """

    result: T
    keys_to_wake: list[int]


class _CallStatus(NamedTuple):
    """What a read has found out about a call. If both fields are None, the call is lost and has to be sent again.

    Attributes:
        answer: the stored answer, as JSON, if there is one.
        run_state: the run's current state, if the call is stored but unanswered.
    """

    answer: str | None = None
    run_state: RunState | None = None


class _CallWaiter:
    """A run's listener that wakes one caller when the caller's call may be over.

    Many callers can wait for one run, and a woken caller may read the database. So most updates must not wake it.

    Attributes:
        wakeup: set when the caller should check its call.
        message_number: the number of the call's message; None until it is sent, or if the run had already ended.
        last_seen_event: the number of the run's last event that was checked for an answer.
        answer: the stored answer, if an update contained it. That saves the caller a read.
    """

    def __init__(self) -> None:
        self.wakeup = asyncio.Event()
        self.message_number: int | None = None
        self.last_seen_event = 0
        self.answer: str | None = None

    def on_update(self, update: Update | None) -> None:
        """Wake the caller if the update answers or withdraws the call, ends the run, or may have missed the answer."""
        # None means that the run was deleted or the engine has closed. `may_rewind` is set after a failover.
        if not isinstance(update, StoredUpdate) or update.status.is_final or update.may_rewind:
            self.wakeup.set()
            return
        answers = (record.value for record in update.records if record.type == ANSWERED and record.value)
        own_answer = next((text for text in answers if is_answer_to(text, self.message_number)), None)
        if own_answer is not None and decode(own_answer)["outcome"] != "withdrawn":
            self.answer = str(own_answer)
        # If events are missing between the last one seen and this update's first, the answer may be among them.
        has_gap = update.event - len(update.records) > self.last_seen_event
        if own_answer is not None or has_gap:
            self.wakeup.set()
        self.last_seen_event = max(self.last_seen_event, update.event)


@dataclass
class Messenger:
    """Sends the messages and calls of one engine. Each message must have a sender, and each call an id.

    `check_open` raises if the engine is closed or cannot be used from here.
    """

    store: Store
    readers: ReaderPool
    writer: Writer
    router: ChangeRouter
    clock: Clock
    check_open: Callable[[], None]

    async def send(self, message: Message, key: int | None) -> int:
        """Send a message, and return how many runs were waiting for it.

        `key` is the key of the one run to send it to. If it is None, the message goes to all runs that wait for it.
        """

        def send(transaction: Transaction, outgoing: Message, by: str, actor: Acting | None) -> _SendOutcome[int]:
            if key is None:
                addressed_keys = transaction.keys(
                    "runs_of_key", encode(outgoing.key), topic_of(outgoing.name, outgoing.key)
                )
                return _SendOutcome(messages.send(transaction, outgoing, by, actor), addressed_keys)
            waiting_count = messages.send_to(transaction, key, outgoing, by, actor)
            # A run that was waiting for the message needs no newer code.
            return _SendOutcome(waiting_count, [] if waiting_count else [key])

        return await self._commit(message, send)

    async def _commit[T](
        self, message: Message, send: Callable[[Transaction, Message, str, Acting | None], _SendOutcome[T]]
    ) -> T:
        """Commit a message, and return the result that `send` has put into its `_SendOutcome`.

        `send` stores the message. It is called with the transaction, the message, the sender's name and the actor, and
        may be called more than once.
        """
        actor, by = acting.get(), message.by or ""
        check_person(by)
        self.check_open()
        if is_large(message.value):
            # Prepare the large value outside the commit, and keep that commit off the event loop.
            message = message._replace(value=placeholder_for(message.value.encode()))
            self.writer.expect_large()
        # `Grouped` calls `_after_sending` once for all messages that share the commit.
        outcome = await self.writer.execute(
            lambda transaction: Grouped(_after_sending, send(transaction, message, by, actor)),
            force_sync=True,
            is_pure=True,
        )
        result, is_watermark_stale = cast(tuple[T, bool], outcome)
        if is_watermark_stale:
            with ErrorLog().guard("cannot delete old messages"):  # the message is sent, so do not raise
                await message_scope.renew_watermark(self.readers, self.writer, self.clock.now())
        return result

    async def call(self, key: int, run_id: str, call: Message, timeout_s: float | None) -> bytes:
        """Send a call to a run, and return the JSON of the reply once that is durable.

        `run_id` is only for errors. If `timeout_s` is None, this waits until the run answers or ends.

        Raises:
            CallError: the run rejected the call or its value, the run ended, or the time ran out.
        """
        waiter = _CallWaiter()
        # Listen before sending, so that no answer is missed.
        stop_listening = self.router.listeners.add(key, waiter.on_update)
        self.router.watch(key, None)
        deadline = None if timeout_s is None else loop_s(asyncio.get_running_loop()) + timeout_s
        try:
            answer = None
            while answer is None:
                answer = await self._send_and_wait(key, run_id, call, waiter, deadline)
        finally:
            stop_listening()
        outcome = decode(answer)["outcome"]
        large_value = large_value_in(answer)
        if large_value is None:
            value_json = str(value_in(answer, "value")).encode()
        else:
            value_json = await self.readers.read(lambda reader: reader.large_value(large_value.digest), ())
        if outcome != "replied":
            # A call with an invalid value has not reached the run's code.
            was_read = outcome != "invalid"
            raise CallError(run_id, call.name, outcome, decode(value_json), was_read)
        return value_json

    async def _send_and_wait(
        self, key: int, run_id: str, call: Message, waiter: _CallWaiter, deadline: float | None
    ) -> str | None:
        """Send a call once, and wait for its stored answer. `deadline` is a time on the event loop's clock.

        Each round of the loop waits for `waiter`, and reads the call's status unless the waiter has the answer. Once
        the run has ended or the deadline has passed, the call is withdrawn.

        Returns:
            The answer as JSON, or None if the call has to be sent again: a failover has lost it, or another caller with
            the same call id has withdrawn it.

        Raises:
            CallError: the run ended or the deadline passed without an answer.
        """

        def send(
            transaction: Transaction, message: Message, by: str, actor: Acting | None
        ) -> _SendOutcome[tuple[RunState, bool]]:
            state = transaction.state_if_any(key)
            if state is None:
                raise RunNotFoundError(run_id)
            waiter.last_seen_event, waiter.answer = state.event, None
            waiter.message_number, is_new = messages.send_call(transaction, state, message, by, actor)
            # Only a run that no worker owns can be parked, and so need waking.
            return _SendOutcome((state, is_new), [key] if state.owner is None else [])

        failovers_before = self.store.counters.failovers
        state, is_new = await self._commit(call, send)
        # A repeated call may have been answered already, so only a new one waits before the first read.
        must_wait = is_new
        was_read = False  # whether the run had received the call, so that it could not be withdrawn
        message_number = waiter.message_number  # None if the run had already ended
        # The answer will come from another process, so its commits must be noticed at once.
        if key not in self.store.owned:
            self.router.feed.resume_signals()
        while message_number is not None:
            if must_wait:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(deadline):
                        await waiter.wakeup.wait()
                # After a failover, another call may have the same number, so the answer in an update proves nothing.
                is_same_server = self.store.counters.failovers == failovers_before
                if waiter.answer is not None and is_same_server:
                    return waiter.answer
            is_past_deadline = deadline is not None and loop_s(asyncio.get_running_loop()) >= deadline
            # Clear before the read, so that an update during the read is not lost.
            waiter.wakeup.clear()
            self.check_open()
            status = await self.readers.read_small(partial(_read_call_status, state, call, message_number), ())
            if status.answer is not None:
                return status.answer
            if status.run_state is None:
                return None  # The call is lost.
            state = status.run_state
            must_wait = True
            if state.is_final or is_past_deadline:
                withdraw = partial(messages.withdraw_call, key=key, name=call.name, number=message_number)
                was_read = not await self.writer.execute(withdraw, force_sync=True, is_pure=True)
                break
        if state.is_final:
            successor_note = await self.readers.read_small(
                lambda reader: successors.note_on_successor(reader.query, state), ()
            )
            raise CallError(
                run_id, call.name, "ended", f"the run has ended as {state.status.value}{successor_note}", was_read
            )
        raise CallError(run_id, call.name, "timeout", f"timed out while the run is {state.status.value}", was_read)


def _after_sending[T](transaction: Transaction, sent: list[_SendOutcome[T]]) -> list[tuple[T, bool]]:
    """Wake the runs that need newer code and delete old messages, once for all messages in a commit.

    Returns:
        For each message, its result and whether its sender must call `message_scope.renew_watermark`. That recomputes
        the watermark below which messages may be deleted, and at most the first sender is asked to.
    """
    new_code.wake_for_messages(transaction, dict.fromkeys(key for message in sent for key in message.keys_to_wake))
    cleanups = [message_scope.delete_old_messages(transaction) for _ in range(0, len(sent), _MESSAGES_PER_CLEANUP)]
    is_watermark_stale = "stale" in cleanups
    return [(message.result, index == 0 and is_watermark_stale) for index, message in enumerate(sent)]


def _read_call_status(run: RunState, call: Message, number: int, reader: Reader) -> _CallStatus:
    """Read the answer to a call, or else the run's current state.

    The call is lost if the run no longer exists, or the call is no longer stored under `number`.
    """
    # The caller may act on the answer, so a failover must not be able to lose it.
    reader.require_durable()
    _, answer = messages.find_call(reader, run, call)
    if answer is not None:
        return _CallStatus(answer=answer)
    state = reader.load(run.key)
    # On the event loop, these reads are not one snapshot, and the run's last commit may lie between them.
    stored_number, answer = messages.find_call(reader, run, call)
    if answer:
        return _CallStatus(answer=answer)
    if stored_number != number:
        return _CallStatus()
    return _CallStatus(run_state=state)
