"""Records what the guards of a tool call have done, so that a replay yields the same result.

A *guard* is the user's middleware, hook or guardrail around a tool call. It may block the call, try it several times,
or change its result. Guards are not steps, because they may use `ctx` and keep state, so a replay runs them again. But
they may read a database that has changed since, and then decide differently. The call's record (`_calls.py`) therefore
stores what they did the first time, and that takes precedence.

A *try* is one execution of the tool that the guards ask for. Their *answer* is what they finally return or raise. A
*passage* is one trip of the call through the guards; there is another after an approval or an interrupt.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from osprotocol._runtime.adapters import current_host, digest_of_text
from osprotocol._values.json import decode, encode
from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._hosted import this_run, warn
from osprotocol.errors import InvalidValueError, OSProtocolError

_UNSTORABLE = (UnstorableError, InvalidValueError, ValueError)
"""The errors that mean that a value cannot be converted to JSON."""
_HOLD_S = 1.0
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


class Guards:
    """One passage of a tool call through its guards. Each adapter has a subclass for its framework.

    The adapter calls `run` around all guards. Whenever the guards call the tool, the adapter's innermost wrapper calls
    `make_try`. The passage is stored in the record's field ``guards``, under its name, as a dict with these keys:

    - ``tries``: the label of each try.
    - ``end``: absent until the guards have answered. Its key ``after`` lists the outcomes of the tries. ``answer`` is
      the stored answer, which is omitted if it equals that of the last try. For a failure, ``attempt`` is the run's
      `retry_id`.

    A *stored answer* is ``{"result": ...}``, ``{"error": ...}`` for an error of the guards, or ``{"raised": True}`` for
    the tool's own error.

    Args:
        record: the record of the call.
        tool: the name of the tool.
        stage: a name that distinguishes these guards from others of the same call.

    Attributes:
        _name: the name of this passage in the record.
        _attempt: the run's `retry_id`, which changes when the run is retried.
        _expected: the labels of the tries that the record has.
        _end: the ``end`` from an earlier pass, or None if there is none that still applies.
        _tries: the labels of the tries in this pass.
        _outcomes: for each finished try in this pass, a digest of its result, ``error`` if it raised, or an empty
            string if the result cannot be stored.
        _last: the outcome of the last try as a stored answer; None while a try runs, or if it cannot be stored.
        _release: ends the current delay of parking; None if there is no delay.
        _error: the last error that a try has raised.
        _effect: the tool and the arguments that determine the current idempotency key.
    """

    signals: tuple[type[Exception], ...] = ()
    """The exceptions that count as regular answers. Any other is a failure, for which a retry of the run asks the
    guards again."""
    jumps: tuple[type[Exception], ...] = ()
    """The exceptions that leave the call unfinished, such as an interrupt. They are not stored as answers."""

    def __init__(self, record: CallRecord, tool: str, stage: str = "") -> None:
        self._run = this_run()
        host = current_host()
        self.record, self.tool = record, tool
        self._name, self._attempt = record.next_passage(stage), self._run.retry_id
        stored = record.fields.get("guards", {}).get(self._name, {})
        self._expected: list[str] = stored.get("tries", [])
        self._end: dict[str, Any] | None = stored.get("end")
        failed_before_retry = self._end is not None and self._end.get("attempt", self._attempt) != self._attempt
        # If the guards failed and the run was retried since, ask them again. But if the code has continued past the
        # `ctx.host`, the workflow has handled that failure, and it must be replayed.
        if failed_before_retry and not (host and host.was_passed):
            self._end = None
            if self._expected:  # The try was blocked only by that failure.
                record.fields.pop("blocked", None)
        self._tries: list[str] = []
        self._outcomes: list[str] = []
        self._last: Any = None
        self._release: Callable[[], None] | None = None
        self._error: Exception | None = None
        self._effect: tuple[str, Any] = "", None

    def dump(self, result: Any) -> Any:
        """Convert a result of the guards to JSON data."""
        return dump_tagged(result)

    def load(self, data: Any) -> Any:
        """Convert the JSON data from `dump` back to a result."""
        return load_tagged(data)

    def is_failure(self, answer: Any) -> bool:
        """Return whether an answer of the guards, which is a result or an exception, fails the agent."""
        return isinstance(answer, Exception) and not isinstance(answer, self.signals)

    async def replay(self, label: str, answer: Any) -> None:
        """Replay the journal's records of a try that the guards have skipped in this pass, without executing the tool.

        The run cannot continue until those records have been replayed. `label` identifies the try, and `answer` is what
        the guards have returned or raised instead. Subclasses whose tries are steps override this.
        """

    def next_key(self, tool: str, arguments: Any) -> Callable[[], None]:
        """Count a try, and return the function that sets its step's idempotency key; see `CallRecord.next_try`.

        A try that follows an error of the same tool keeps the key, even if its arguments differ.
        """
        if self._outcomes[-1:] != ["error"] or tool != self._effect[0]:
            self._effect = tool, arguments
        return self.record.next_try(*self._effect)

    @property
    def has_ended(self) -> bool:
        """Whether the record has the guards' answer, and the tries so far have had the recorded outcomes."""
        return self._end is not None and self._end["after"][: len(self._outcomes)] == self._outcomes

    @property
    def latest(self) -> Any:
        """The best result available for a call that is cancelled while its guards run, or None.

        That is the recorded answer if it applies, or else the result of the last try.
        """
        stored_answer = self._end.get("answer", self._last) if self._end is not None and self.has_ended else self._last
        return self.load(stored_answer["result"]) if stored_answer and "result" in stored_answer else None

    async def make_try(self, label: str, call: Callable[[], Awaitable[Any]], dump: Callable[[Any], Any]) -> Any:
        """Execute or replay one try that the guards ask for, note its outcome, and return its result.

        Args:
            label: identifies the try. It is stored, so it must contain no secret.
            call: makes the try.
            dump: converts the try's result to JSON data, in the same form as the method `dump`.
        """
        index = len(self._tries)
        # The record lacks this try. If its answer still applies, allow no new try. Otherwise, replace the rest of the
        # record.
        if self._expected[index : index + 1] != [label]:
            if self.has_ended:
                raise _NotAgain
            self._expected, self._end = [*self._tries, label], None
            self._note()  # The record is saved next with the try's verdict or idempotency key.
        self._tries.append(label)
        self._last = None
        # The try may wait for an approval, so let the run be parked meanwhile.
        self._hold(False)
        try:
            result = await call()
        except Exception as error:
            self._last, self._error = {"raised": True}, error
            self._outcomes.append("error")
            raise
        finally:
            self._hold(True)
        digest = ""
        with suppress(*_UNSTORABLE):
            text = encode({"result": dump(result)})
            digest = digest_of_text(_RANDOM_ID.sub("", text))
            self._last = decode(text)  # Keep a copy, because the guards may change the result in place.
        self._outcomes.append(digest)
        return result

    async def run(self, guards: Callable[[], Awaitable[Any]]) -> Any:
        """Run the guards, and return or raise their answer. An answer from an earlier pass takes precedence."""
        self._hold(True)
        try:
            return await self._answer(guards)
        finally:
            self._hold(False)

    def _hold(self, is_held: bool) -> None:
        """Begin or end a delay of parking. There is no delay if the answer is already stored.

        Without the delay, the run could be parked for another call's approval before these guards' answer is stored.
        """
        if self._release is not None:
            self._release()
            self._release = None
        if is_held and self._end is None and not self._run.is_gone:
            self._release = self._run.delay_parking(_HOLD_S)

    async def _answer(self, guards: Callable[[], Awaitable[Any]]) -> Any:
        """Run the guards, replay the recorded tries that they have skipped, and choose the answer.

        - If the record has an answer, and the tries had the recorded outcomes, the recorded answer is used.
        - Otherwise, the new answer is used, and stored if possible.
        - If the guards were stopped by `_NotAgain` and no recorded answer has replaced that, they run a second time.
        """
        error: BaseException | None = None
        try:
            answer = await guards()
        except (Exception, _NotAgain) as raised:
            if isinstance(raised, self.jumps) and not self.has_ended:
                raise
            answer = error = raised
        # A try can end differently after a retry of the run. The tries that once followed it then no longer count.
        has_other_outcomes = self._end is not None and not self.has_ended
        skipped_labels = [] if has_other_outcomes else self._expected[len(self._tries) :]
        for label in skipped_labels:
            try:
                await self.replay(label, answer)
            # The error of a replayed try is not lost: `make_try` keeps it in `_error`.
            except Exception as failure:
                if isinstance(failure, self.jumps):
                    raise
        new_answer = self._dumped(answer, error)
        if self._end is not None and self._end["after"] == self._outcomes:
            recorded_answer = self._end.get("answer", self._last)
            # Loading raises `LookupError` if a deploy has renamed a class. Then use the new answer, provided that it
            # can be stored and that the guards have skipped no try.
            with suppress(*([LookupError] if new_answer and not skipped_labels else [])):
                if recorded_answer != new_answer and "result" in recorded_answer:
                    return self.load(recorded_answer["result"])
                if recorded_answer != new_answer:
                    error = load_tagged(recorded_answer["error"]) if "error" in recorded_answer else self._error
        elif new_answer is not None:
            if skipped_labels and self._tries != self._expected:
                warn_of_objection(self.tool)
            self._store(new_answer, is_failure=self.is_failure(answer))
        if isinstance(error, _NotAgain):
            # The try's arguments have changed. Let it through, so that the journal's own matching decides.
            self._end = None
            return await guards()
        if error is not None:
            raise error
        return answer

    def _dumped(self, answer: Any, error: BaseException | None) -> dict[str, Any] | None:
        """Return the guards' result or error as a stored answer, or None if it cannot or need not be stored."""
        if error is not None and error is self._error:
            return {"raised": True}
        if isinstance(error, OSProtocolError | _NotAgain):
            return None  # The journal already has the cause of such an error.
        try:
            text = encode({"result": self.dump(answer)} if error is None else {"error": dump_tagged(error)})
        except _UNSTORABLE as problem:
            if not self._tries:
                warn(f"a replay asks the guards of tool {self.tool!r} again, since their answer is not data: {problem}")
            return None
        return dict(decode(text))

    def _store(self, answer: dict[str, Any], *, is_failure: bool) -> None:
        """Record the end of the passage. The record is saved once the replay has caught up."""
        end: dict[str, Any] = {"after": self._outcomes} | ({} if answer == self._last else {"answer": answer})
        end |= {"attempt": self._attempt} if is_failure else {}
        self._expected = self._tries
        self._note(end=end)
        self.record.update_after_replay()

    def _note(self, **extra_fields: Any) -> None:
        """Write this passage into the record's fields, without saving the record."""
        self.record.fields.setdefault("guards", {})[self._name] = {"tries": self._expected, **extra_fields}


def warn_of_objection(tool: str) -> None:
    """Warn that a guard has blocked a call on replay, after letting it through before a wait or a crash."""
    text = f"a guard let a call of {tool!r} through, but blocked it on replay before it had a result; it was stopped"
    warn(text, in_steps=True)
