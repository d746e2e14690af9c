"""Verdicts: the rule that a tool call got when it was first made. A replay applies it, whatever the policy is now.

It is part of the call's record. Releases up to 0.2.0 stored none. There, the request or the step of a call shows what
its verdict was.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from osprotocol._runtime.adapters import PastOperation, current_host, digest_of_arguments, workflow_run
from osprotocol._values.json import encode
from osprotocol.agents._calls import CallRecord
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for
from osprotocol.protocol.approval import ApprovalConfig

EARLIER_CONSENT = "earlier-consent"
"""The step that precedes a request under ``Ask(rest_of_run=True)``."""
_QUESTIONS = {("request", "approval"), ("step", EARLIER_CONSENT)}


class History(NamedTuple):
    """What the journal has of a call, as far as this pass has yet to replay it.

    Attributes:
        consent: the records in the place where people are asked about it.
        execution: those of its step, or of the agent that it runs.
        next_turn: those of the next request to the model. What follows that belongs to another call with the same id.
        is_passed: whether anything else shows that the code has acted on its verdict.
    """

    consent: Sequence[PastOperation] = ()
    execution: Sequence[PastOperation] = ()
    next_turn: Sequence[PastOperation] = ()
    is_passed: bool = False

    @property
    def has_begun(self) -> bool:
        """Whether the tool has begun."""
        return bool(self.execution) and _order(self.execution) <= _order(self.next_turn)

    @property
    def is_over(self) -> bool:
        """Whether it is too late to stop the call."""
        return self.is_passed or self.has_begun or not _order(self.next_turn)[0]

    @property
    def questions(self) -> list[PastOperation]:
        """The records that may be of asking people about it."""
        until = min(_order(self.execution), _order(self.next_turn))
        return [one for one in self.consent if _is_question(one) and _order([one]) <= until]

    def question_about(self, tool: str, arguments: dict[str, Any]) -> Ask | None:
        """Return the question that was asked about exactly this call, and let its request replay under any rules."""
        found = None
        for question in self.questions:
            if question.kind == "step" and question.has_arguments(tool, arguments):
                found = Ask(rest_of_run=True)
            elif (prompt := question.prompt) is not None:
                rule = Ask(message=prompt, rest_of_run=found is not None)
                if question.adopt_request(prompt, payload_of(rule, tool, arguments)):
                    return rule
        return found


def _is_question(record: PastOperation) -> bool:
    return (record.kind, record.name) in _QUESTIONS


def _order(records: Sequence[PastOperation]) -> tuple[bool, float]:
    """Return when the first of some records was made. Those that a retry has set aside follow those that it keeps."""
    return min(((record.is_set_aside, record.event_number) for record in records), default=(True, float("inf")))


class Verdict:
    """The verdict on one call. Outside a workflow's own code, it is the current rule.

    Args:
        policy: the current one.
        tool: the name of the tool.
        arguments: of the call.
        current: the rule that the call would get if it were new.
        call: tells it from equal calls that are made side by side.
        history: looks the call up, given the arguments that it runs with. Default: by the position of the caller.
        record: of the call. It has a verdict for each form that middleware gives the call.

    Attributes:
        rule: the one to apply.
        is_from_release: a release up to 0.2.0 has delivered people's decision, so later records have its wording.
    """

    def __init__(
        self,
        policy: Policy,
        tool: str,
        arguments: dict[str, Any],
        current: Allow | Ask | Deny,
        call: object = None,
        history: Callable[[dict[str, Any]], History] | None = None,
        record: CallRecord | None = None,
    ) -> None:
        self.tool, self.arguments, self.rule, self.is_from_release = tool, arguments, current, False
        self._policy, self._current, self._history = policy, current, history or self._history_here
        self._stored: dict[str, Any] = {}
        self._is_inferred = False
        alone = CallRecord.of_verdict(call, tool, arguments)
        self._run = workflow_run() if alone.is_durable else None
        if self._run is None:
            return
        self._look_ahead = self._run.lookahead()
        self._record = alone if record is None or alone.fields else record
        self._form = None if self._record is alone else digest_of_arguments(tool, arguments)
        self._stored = dict(alone.fields or self._record.fields.get("verdicts", {}).get(self._form, {}))
        self.rule = self._replayed() if self._stored else self._inferred()
        self.record()

    def _replayed(self) -> Allow | Ask | Deny:
        """Return the stored rule, or a current one that holds a call which has not begun and has no request."""
        ask, self._is_inferred = self._stored.get("ask"), self._stored.get("inferred", False)
        if ask is None and "deny" in self._stored:
            return Deny(self._stored["deny"])
        rule = Allow() if ask is None else Ask(**ask | {"config": ApprovalConfig.from_json(encode(ask["config"]))})
        if rule == self._current and not self._is_inferred:
            return rule
        history = self._history(self.arguments)
        if isinstance(rule, Ask) and history.question_about(self.tool, self.arguments):
            return rule
        return rule if isinstance(self._current, Allow) or history.is_over else self._current

    def _inferred(self) -> Allow | Ask | Deny:
        """Return the rule that the journal proves, or else the current one."""
        assert self._run is not None
        history, current = self._history(self.arguments), self._current
        if (asked := history.question_about(self.tool, self.arguments)) is not None:
            self._is_inferred = True
            self.is_from_release = any(one.kind == "request" and one.has_outcome for one in history.questions)
            return Ask(current.config, asked.message, asked.rest_of_run) if isinstance(current, Ask) else asked
        is_about_to_run = isinstance(current, Allow) and self._form and not history.is_over
        if is_about_to_run and self._run.was_passed_by_old_release():
            return Ask(message=f"Allow {self.tool}? A guard may have blocked this call before an upgrade.")
        if history.is_over and (literal := self._rule_before_patterns()) is not None:
            return literal
        return Allow() if history.has_begun and not history.questions else current

    def _rule_before_patterns(self) -> Allow | Deny | None:
        """Return the rule that a release up to 0.2.0 applied without a trace, if a pattern overrules it today."""
        assert self._run is not None
        if callable(self._policy) or not self._run.may_lack_verdicts:
            return None
        literal = self._policy.get(self.tool, self._policy.get("*"))
        is_overruled = literal != rule_for(self._policy, self.tool, self.arguments)
        return literal if is_overruled and isinstance(literal, Allow | Deny) else None

    def _history_here(self, arguments: dict[str, Any]) -> History:
        """Return the history of a call whose step only the user's code knows."""
        assert self._run is not None
        if self._look_ahead is None:
            return self._history_in_host()
        first, second, is_passed = self._look_ahead()
        consent = [first]
        if first is not None and first.name == EARLIER_CONSENT:
            consent.append(second)
        if self._stored:
            consent += self._run.reusable_approvals()
        return History([record for record in consent if record is not None], is_passed=is_passed)

    def _history_in_host(self) -> History:
        host = current_host()
        assert host is not None
        # Without a verdict, a request among other operations may be about an equal call.
        is_own = self._stored or all(map(_is_question, host.past_operations()))
        consent = list(host.past_operations(with_nested=False)) if is_own else []
        return History(consent, is_passed=host.run.has_more_to_replay)

    def denial_after_approval(self, approved: dict[str, Any]) -> str | None:
        """Return the reason for which the policy stops a call that people have approved, if it has not begun."""
        if "deny" not in self._stored and self._run is not None:
            is_known = approved == self.arguments and callable(self._policy)
            rule = self._current if is_known else rule_for(self._policy, self.tool, approved)
            if isinstance(rule, Deny) and not self._history(approved).is_over:
                self._stored["deny"] = rule.reason
        return self._stored.get("deny")

    def record(self) -> None:
        """Store the verdict. A first one waits for the end of the replay, which may still contradict it."""
        if self._run is None:
            return
        if not self._stored and (self._run.has_more_to_replay or self.is_from_release):
            return
        rule = self.rule
        self._stored["tool"] = self.tool
        if isinstance(rule, Ask):
            ask = {"config": rule.config.to_wire(), "message": rule.message, "rest_of_run": rule.rest_of_run}
            self._stored |= {"ask": ask, "inferred": self._is_inferred}
        elif isinstance(rule, Deny):
            self._stored = {"tool": self.tool, "deny": rule.reason}
        if self._form is None:
            self._record.fields.clear()
            self._record.update(**self._stored)
        else:
            self._record.update(verdicts=self._record.fields.get("verdicts", {}) | {self._form: dict(self._stored)})


def payload_of(rule: Ask, tool: str, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the payload of the request about a call."""
    return {"tool": tool, "arguments": arguments} | ({"rest_of_run": False} if rule.rest_of_run else {})
