"""`Guards`: what middleware, hooks and guardrails have made of a tool call stands on replay.

They are no steps: they may use `ctx` and keep state, so a replay runs them again. But they may also read a database
that has changed. The call's record therefore says which tries they let through, and what they returned.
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
_HOLD_S = 1.0  # bounded, since a guard may wait for people
_RANDOM_ID = re.compile(r"lc_[0-9a-f-]{36}")  # LangChain gives a message that no step has made another in each pass

objection: ContextVar[str | None] = ContextVar("osprotocol_objection", default=None)
"""What guards now say against a call that they had let through. It also stops the calls of an agent in that call."""


class _NotAgain(BaseException):
    """Ends guards that want a try which the call did not get. Middleware would retry after an `Exception`."""


class Guards:
    """One passage of a call through its guards. A subclass translates for its framework.

    Args:
        record: of the call.
        tool: its name.
        stage: tells these guards from others of the call.
    """

    signals: tuple[type[Exception], ...] = ()
    """Exceptions that are answers. Any other is a failure, about which a retry of the run asks the guards again."""
    jumps: tuple[type[Exception], ...] = ()
    """Exceptions that leave the call unfinished."""

    def __init__(self, record: CallRecord, tool: str, stage: str = "") -> None:
        self._run = this_run()
        host = current_host()
        self.record, self.tool = record, tool
        self._name, self._attempt = record.next_passage(stage), self._run.retry_id
        stored = record.fields.get("guards", {}).get(self._name, {})
        self._expected: list[str] = stored.get("tries", [])
        self._end: dict[str, Any] | None = stored.get("end")
        had_raised = self._end is not None and self._end.get("attempt", self._attempt) != self._attempt
        if had_raised and not (host and host.was_passed):  # or else the workflow has handled the error
            self._end = None
            if self._expected:  # the error has stopped that try
                record.fields.pop("blocked", None)
        self._tries: list[str] = []
        self._outcomes: list[str] = []
        self._last: Any = None
        self._release: Callable[[], None] | None = None
        self._error: Exception | None = None
        self._effect: tuple[str, Any] = "", None

    def dump(self, result: Any) -> Any:
        """A result as JSON data."""
        return dump_tagged(result)

    def load(self, data: Any) -> Any:
        """The reverse."""
        return load_tagged(data)

    def is_failure(self, answer: Any) -> bool:
        """Whether an answer of the guards fails the agent."""
        return isinstance(answer, Exception) and not isinstance(answer, self.signals)

    async def replay(self, label: str, answer: Any) -> None:
        """Replay what the journal has of a try that the guards now replace with an answer, and execute nothing."""

    def next_key(self, tool: str, arguments: Any) -> Callable[[], None]:
        """See `CallRecord.next_try`. A try after an error keeps the key, whatever its arguments are."""
        if self._outcomes[-1:] != ["error"] or tool != self._effect[0]:
            self._effect = tool, arguments
        return self.record.next_try(*self._effect)

    @property
    def has_ended(self) -> bool:
        """Whether the record has the answer, and all tries so far have ended as they did then."""
        return self._end is not None and self._end["after"][: len(self._outcomes)] == self._outcomes

    @property
    def latest(self) -> Any:
        """The result so far, for a turn that is stopped while the guards run: their answer, if it is known."""
        found = self._end.get("answer", self._last) if self._end is not None and self.has_ended else self._last
        return self.load(found["result"]) if found and "result" in found else None

    async def make_try(self, label: str, call: Callable[[], Awaitable[Any]], dump: Callable[[Any], Any]) -> Any:
        """Make a try for the guards. `label` must hold no secret; `dump` gives its result in the form of `dump`."""
        number = len(self._tries)
        if self._expected[number : number + 1] != [label]:
            if self.has_ended:
                raise _NotAgain
            self._expected, self._end = [*self._tries, label], None
            self._note()  # stored with the verdict or the key
        self._tries.append(label)
        self._last = None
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
            self._last = decode(text)  # a copy: the guards may change the result in place
        self._outcomes.append(digest)
        return result

    async def run(self, guards: Callable[[], Awaitable[Any]]) -> Any:
        """Run the guards, and return or raise what they did the first time."""
        self._hold(True)
        try:
            return await self._answer(guards)
        finally:
            self._hold(False)

    def _hold(self, is_held: bool) -> None:
        """Keep the run from parking for another call's approval before the answer of the guards is stored."""
        if self._release is not None:
            self._release()
            self._release = None
        if is_held and self._end is None and not self._run.is_gone:
            self._release = self._run.delay_parking(_HOLD_S)

    async def _answer(self, guards: Callable[[], Awaitable[Any]]) -> Any:
        error: BaseException | None = None
        try:
            answer = await guards()
        except (Exception, _NotAgain) as raised:
            if isinstance(raised, self.jumps) and not self.has_ended:
                raise
            answer = error = raised
        is_retried = self._end is not None and not self.has_ended
        missing = [] if is_retried else self._expected[len(self._tries) :]
        for label in missing:
            try:
                await self.replay(label, answer)
            except Exception as failure:
                if isinstance(failure, self.jumps):
                    raise
        now = self._dumped(answer, error)
        if self._end is not None and self._end["after"] == self._outcomes:
            first = self._end.get("answer", self._last)
            with suppress(*([LookupError] if now and not missing else [])):  # a deploy has renamed a class
                if first != now and "result" in first:
                    return self.load(first["result"])
                if first != now:
                    error = load_tagged(first["error"]) if "error" in first else self._error
        elif now is not None:
            if missing and self._tries != self._expected:
                warn_of_objection(self.tool)
            self._store(now, is_failure=self.is_failure(answer))
        if isinstance(error, _NotAgain):
            self._end = None  # its arguments have changed, so the journal decides
            return await guards()
        if error is not None:
            raise error
        return answer

    def _dumped(self, answer: Any, error: BaseException | None) -> dict[str, Any] | None:
        if error is not None and error is self._error:
            return {"raised": True}
        if isinstance(error, OSProtocolError | _NotAgain):
            return None  # the journal has the cause
        try:
            text = encode({"result": self.dump(answer)} if error is None else {"error": dump_tagged(error)})
        except _UNSTORABLE as why:
            if not self._tries:
                warn(f"a replay asks the guards of tool {self.tool!r} again, since their answer is not data: {why}")
            return None
        return dict(decode(text))

    def _store(self, answer: dict[str, Any], *, is_failure: bool) -> None:
        end: dict[str, Any] = {"after": self._outcomes} | ({} if answer == self._last else {"answer": answer})
        end |= {"attempt": self._attempt} if is_failure else {}
        self._expected = self._tries
        self._note(end=end)
        self.record.update_after_replay()

    def _note(self, **more: Any) -> None:
        self.record.fields.setdefault("guards", {})[self._name] = {"tries": self._expected, **more}


def warn_of_objection(tool: str) -> None:
    """Say that a guard has stopped a call which it had let through before a wait or a crash."""
    text = f"a guard let a call of {tool!r} through, but blocked it on replay before it had a result; it was stopped"
    warn(text, in_steps=True)
