"""Records what the guards of a tool call have done, so that a replay yields the same result.

A *guard* is the user's middleware, hook or guardrail around a tool call. It may block the call, try it several times,
or change its result. Guards are not steps, because they may use `ctx` and keep state, so a replay runs them again. But
they may read a database that has changed since, and then decide differently. The call's record (`_calls.py`) therefore
stores what they did the first time, and that takes precedence.

A *try* is one execution of the tool that the guards ask for. It has a *label*, which identifies it across passes, and
an *outcome*, which is a digest of its result or ``error``. The guards' *answer* is what they finally return or raise. A
*passage* is one trip of the call through the guards; there is another after an approval or an interrupt.

For example, a guard redacts a tool's result by rules from a database. On replay, the try has its recorded outcome, but
the rules have changed. The model still gets the text that was recorded, and not the guard's new answer.
"""

import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, NamedTuple

from osprotocol._runtime.adapters import current_host, digest_of_text
from osprotocol._values.json import decode, encode
from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._hosted import this_run, warn
from osprotocol.errors import InvalidValueError, OSProtocolError

_UNSTORABLE_ERRORS = (UnstorableError, InvalidValueError, ValueError)
"""The errors that mean that a value cannot be converted to JSON."""
_MAX_PARKING_DELAY_S = 1.0
"""How long running guards may keep the run from being parked. There is a limit, because a guard may wait for people."""
_RANDOM_ID = re.compile(r"lc_[0-9a-f-]{36}")
"""Matches the ids that LangChain generates for messages. Outside a step, they differ in each pass, so digests omit
them."""

objection: ContextVar[str | None] = ContextVar("osprotocol_objection", default=None)
"""The reason for which guards block a call on replay, after letting it through in an earlier pass; otherwise None.

The adapters check it before they execute a tool. It is inherited, so it also stops the calls of an agent that runs
inside the blocked call.
"""


class _NotAgain(BaseException):
    """Stops guards that ask for a try that is not in the finished record of the call.

    It is not an `Exception`, because middleware would catch that and retry.
    """


_StoredAnswer = dict[str, Any]
"""An answer as JSON data, in one of three forms:

- ``{"result": ...}``: a result.
- ``{"error": ...}``: an error of the guards.
- ``{"raised": True}``: the tool's own error, which the journal has with the try's step.
"""


class _PassageEnd(NamedTuple):
    """How a passage has ended in an earlier pass. `Guards._store` writes the stored form, which `load` reads.

    Attributes:
        outcomes: the outcomes of the tries, as in `Guards._outcomes`.
        answer: the guards' answer; None if it equals that of the last try.
    """

    outcomes: list[str]
    answer: _StoredAnswer | None

    @classmethod
    def load(cls, stored: dict[str, Any]) -> _PassageEnd:
        return cls(outcomes=stored["after"], answer=stored.get("answer"))


class Guards:
    """One passage of a tool call through its guards. Each adapter has a subclass for its framework.

    The adapter calls `run` around all guards. Whenever the guards call the tool, the adapter's innermost wrapper calls
    `make_try`. The passage is stored in the record's field ``guards``, under its name, as a dict with these keys:

    - ``tries``: the label of each try.
    - ``end``: absent until the guards have answered; see `_PassageEnd`.

    Args:
        record: the record of the call.
        tool: the name of the tool.
        stage: a name that distinguishes these guards from others of the same call.

    Attributes:
        _name: the name of this passage in the record.
        _retry_id: the run's `retry_id`, which changes when the run is retried.
        _recorded_labels: the labels of the tries that the record has.
        _recorded_end: the ``end`` from an earlier pass, or None if there is none that still applies.
        _try_labels: the labels of the tries in this pass.
        _outcomes: for each finished try in this pass, a digest of its result, ``error`` if it raised, or an empty
            string if the result cannot be stored.
        _last_try_answer: the outcome of the last try as a stored answer; None while a try runs, or if it cannot be
            stored.
        _end_parking_delay: ends the current delay of parking; None if there is no delay.
        _last_try_error: the last error that a try has raised.
        _keyed_call: the tool and the arguments that determine the current idempotency key.
    """

    answer_errors: tuple[type[Exception], ...] = ()
    """The exceptions that count as regular answers. Any other is a failure, for which a retry of the run asks the
    guards again."""
    control_flow_errors: tuple[type[Exception], ...] = ()
    """The exceptions that leave the call unfinished, such as an interrupt. They are not stored as answers."""

    def __init__(self, record: CallRecord, tool: str, stage: str = "") -> None:
        self._run = this_run()
        host = current_host()
        self.record, self.tool = record, tool
        self._name, self._retry_id = record.next_passage(stage), self._run.retry_id
        stored = record.fields.get("guards", {}).get(self._name, {})
        self._recorded_labels: list[str] = stored.get("tries", [])
        stored_end = stored.get("end")
        self._recorded_end = None if stored_end is None else _PassageEnd.load(stored_end)
        # Only the end of a failure has the key ``attempt``, which is the `retry_id` of that time.
        failed_before_retry = stored_end is not None and stored_end.get("attempt", self._retry_id) != self._retry_id
        # If the guards failed and the run was retried since, ask them again. But if the code has continued past the
        # `ctx.host`, the workflow has handled that failure, and it must be replayed.
        if failed_before_retry and not (host and host.was_passed):
            self._recorded_end = None
            if self._recorded_labels:  # The try was blocked only by that failure.
                record.fields.pop("blocked", None)
        self._try_labels: list[str] = []
        self._outcomes: list[str] = []
        self._last_try_answer: Any = None
        self._end_parking_delay: Callable[[], None] | None = None
        self._last_try_error: Exception | None = None
        self._keyed_call: tuple[str, Any] = "", None

    def dump(self, result: Any) -> Any:
        """Convert a result of the guards to JSON data."""
        return dump_tagged(result)

    def load(self, data: Any) -> Any:
        """Convert the JSON data from `dump` back to a result."""
        return load_tagged(data)

    def is_failure(self, answer: Any) -> bool:
        """Return whether an answer of the guards, which is a result or an exception, fails the agent."""
        return isinstance(answer, Exception) and not isinstance(answer, self.answer_errors)

    async def replay(self, label: str, answer: Any) -> None:
        """Replay the journal's records of a try that the guards have skipped in this pass, without executing the tool.

        The run cannot continue until those records have been replayed. `label` identifies the try, and `answer` is what
        the guards have returned or raised instead. Subclasses whose tries are steps override this.
        """

    def next_key(self, tool: str, arguments: Any) -> Callable[[], None]:
        """Count a try, and return the function that sets its step's idempotency key; see `CallRecord.next_try`.

        A try that follows an error of the same tool keeps the key, even if its arguments differ.
        """
        keyed_tool, _ = self._keyed_call
        follows_error = self._outcomes[-1:] == ["error"] and tool == keyed_tool
        if not follows_error:
            self._keyed_call = tool, arguments
        return self.record.next_try(*self._keyed_call)

    @property
    def has_recorded_answer(self) -> bool:
        """Whether the record has the guards' answer, and the tries so far have had the recorded outcomes."""
        end = self._recorded_end
        # The recorded passage may have further tries, which this pass has yet to make.
        return end is not None and end.outcomes[: len(self._outcomes)] == self._outcomes

    def _answer_at(self, end: _PassageEnd) -> Any:
        """Return the stored answer with which a passage has ended. If `end` omits it, it is that of the last try."""
        return self._last_try_answer if end.answer is None else end.answer

    @property
    def latest_result(self) -> Any:
        """The best result available for a call that is cancelled while its guards run, or None.

        That is the recorded answer if it applies, or else the result of the last try.
        """
        stored_answer = self._last_try_answer
        if self._recorded_end is not None and self.has_recorded_answer:
            stored_answer = self._answer_at(self._recorded_end)
        return self.load(stored_answer["result"]) if stored_answer and "result" in stored_answer else None

    async def make_try(self, label: str, call: Callable[[], Awaitable[Any]], dump: Callable[[Any], Any]) -> Any:
        """Execute or replay one try that the guards ask for, note its outcome, and return its result.

        Args:
            label: identifies the try. It is stored, so it must contain no secret.
            call: makes the try.
            dump: converts the try's result to JSON data, in the same form as the method `dump`.
        """
        index = len(self._try_labels)
        is_recorded = index < len(self._recorded_labels) and self._recorded_labels[index] == label
        if not is_recorded:
            # If the recorded answer still applies, allow no new try. Otherwise, replace the rest of the record.
            if self.has_recorded_answer:
                raise _NotAgain
            self._recorded_labels = [*self._try_labels, label]
            self._recorded_end = None
            self._write_fields()  # The record is saved next with the try's verdict or idempotency key.
        self._try_labels.append(label)
        self._last_try_answer = None
        # The try may wait for an approval, so let the run be parked meanwhile.
        self._allow_parking()
        try:
            result = await call()
        except Exception as error:
            self._last_try_answer, self._last_try_error = {"raised": True}, error
            self._outcomes.append("error")
            raise
        finally:
            self._delay_parking()
        digest = ""
        with suppress(*_UNSTORABLE_ERRORS):
            text = encode({"result": dump(result)})
            digest = digest_of_text(_RANDOM_ID.sub("", text))
            self._last_try_answer = decode(text)  # Keep a copy, because the guards may change the result in place.
        self._outcomes.append(digest)
        return result

    async def run(self, guards: Callable[[], Awaitable[Any]]) -> Any:
        """Run the guards, and return or raise their answer. An answer from an earlier pass takes precedence."""
        self._delay_parking()
        try:
            return await self._run_and_reconcile(guards)
        finally:
            self._allow_parking()

    def _delay_parking(self) -> None:
        """Begin a new delay of parking, unless the answer is already stored.

        Without the delay, the run could be parked for another call's approval before these guards' answer is stored.
        """
        self._allow_parking()
        # `is_gone` means that this pass is over, for example because the run has been parked.
        if self._recorded_end is None and not self._run.is_gone:
            self._end_parking_delay = self._run.delay_parking(_MAX_PARKING_DELAY_S)

    def _allow_parking(self) -> None:
        """End the current delay of parking, if there is one."""
        if self._end_parking_delay is not None:
            self._end_parking_delay()
            self._end_parking_delay = None

    async def _run_and_reconcile(self, guards: Callable[[], Awaitable[Any]]) -> Any:
        """Run the guards, replay the recorded tries that they have skipped, and choose the answer.

        - If the record has an answer, and the tries had the recorded outcomes, the recorded answer is used.
        - Otherwise, the new answer is used, and stored if possible.
        - If the guards were stopped by `_NotAgain` and no recorded answer has replaced that, they run a second time.
        """
        error: BaseException | None = None
        try:
            answer = await guards()
        except (Exception, _NotAgain) as raised:
            # An interrupt leaves the call unfinished, unless an earlier pass has already finished it.
            if isinstance(raised, self.control_flow_errors) and not self.has_recorded_answer:
                raise
            answer = error = raised
        has_skipped_tries = await self._replay_skipped_tries(answer)
        new_answer = self._dump_answer(answer, error)
        end = self._recorded_end
        # If both answers are equal, the guards' own object is returned or raised at the end.
        if end is not None and end.outcomes == self._outcomes:
            recorded_answer = self._answer_at(end)
            if recorded_answer != new_answer:
                try:
                    if "result" in recorded_answer:
                        return self.load(recorded_answer["result"])
                    error = self._load_error(recorded_answer)
                except LookupError:
                    # A deploy has renamed a class. Use the new answer, if it can stand in for the recorded one.
                    if new_answer is None or has_skipped_tries:
                        raise
        elif new_answer is not None:
            if has_skipped_tries:
                self._warn_if_tries_differ()
            self._store(new_answer, is_failure=self.is_failure(answer))
        if isinstance(error, _NotAgain):
            # The try's arguments have changed. Let it through, so that the journal's own matching decides.
            self._recorded_end = None
            return await guards()
        if error is not None:
            raise error
        return answer

    def _warn_if_tries_differ(self) -> None:
        """Warn that a guard objects, if the guards have made other tries than the recorded ones."""
        if self._try_labels != self._recorded_labels:
            warn_of_objection(self.tool)

    async def _replay_skipped_tries(self, answer: Any) -> bool:
        """Replay the recorded tries that the guards have not made in this pass, and return whether there were any."""
        # A try can end differently after a retry of the run. The tries that once followed it then no longer count.
        if self._recorded_end is not None and not self.has_recorded_answer:
            return False
        skipped_labels = self._recorded_labels[len(self._try_labels) :]
        for label in skipped_labels:
            try:
                await self.replay(label, answer)
            # The error of a replayed try is not lost: `make_try` keeps it in `_last_try_error`.
            except Exception as failure:
                if isinstance(failure, self.control_flow_errors):
                    raise
        return bool(skipped_labels)

    def _dump_answer(self, answer: Any, error: BaseException | None) -> _StoredAnswer | None:
        """Return the guards' result or error as a stored answer, or None if it cannot or need not be stored."""
        if error is not None and error is self._last_try_error:
            return {"raised": True}
        if isinstance(error, OSProtocolError | _NotAgain):
            return None  # The journal already has the cause of such an error.
        try:
            text = encode({"result": self.dump(answer)} if error is None else {"error": dump_tagged(error)})
        except _UNSTORABLE_ERRORS as problem:
            if not self._try_labels:
                warn(f"a replay asks the guards of tool {self.tool!r} again, since their answer is not data: {problem}")
            return None
        return dict(decode(text))

    def _load_error(self, answer: _StoredAnswer) -> BaseException | None:
        """Return the exception that a stored answer without a result stands for."""
        error: BaseException | None = load_tagged(answer["error"]) if "error" in answer else self._last_try_error
        return error

    def _store(self, answer: _StoredAnswer, *, is_failure: bool) -> None:
        """Record the end of the passage. The record is saved once the replay has caught up.

        The stored keys are ``after`` for the outcomes, ``answer`` unless it is that of the last try, and, for a
        failure, ``attempt`` with the run's `retry_id`.
        """
        end: dict[str, Any] = {"after": self._outcomes}
        if answer != self._last_try_answer:
            end["answer"] = answer
        if is_failure:
            end["attempt"] = self._retry_id
        self._recorded_labels = self._try_labels
        self._write_fields(end=end)
        self.record.update_after_replay()

    def _write_fields(self, **extra_fields: Any) -> None:
        """Write this passage into the record's fields, without saving the record."""
        self.record.fields.setdefault("guards", {})[self._name] = {"tries": self._recorded_labels, **extra_fields}


def warn_of_objection(tool: str) -> None:
    """Warn that a guard has blocked a call on replay, after letting it through before a wait or a crash."""
    text = f"a guard let a call of {tool!r} through, but blocked it on replay before it had a result; it was stopped"
    warn(text, in_steps=True)
