"""Records the rule that a tool call got from the policy, so that a replay applies the same rule.

A deploy may change the policy while a run is waiting. If a replay then skipped an approval that the journal has, or
added one before a finished call, it would not match the journal. The first rule for a call (`Allow`, `Ask` or `Deny`)
is therefore stored as its *verdict*. A new `Ask` or `Deny` can still take effect while it is not too late to stop the
call.

An adapter creates a `CallVerdict` for each call, and `_apply` in `agents/consent.py` acts on its `rule`. After asking
people, `_apply` calls `denial_after_approval` if they approved, and then `record`. Without a stored
verdict, the rule is inferred from the call's approval request or step in the journal.

There are two kinds of record. The *call's record* is a `CallRecord` (`agents/_calls.py`), a durable dict that holds the
verdict. The *journal's records* are `PastOperation` objects, the steps and requests of earlier passes. Such a record is
a *question* if it is part of asking for an approval, and *set aside* if a retry of the run has removed it from its
position.
"""

import math
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from osprotocol._legacy.agents import question_after_guard, rule_before_patterns
from osprotocol._runtime.adapters import PastOperation, current_host, digest_of_arguments, workflow_run
from osprotocol._values.json import encode
from osprotocol.agents._calls import CallRecord
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for
from osprotocol.protocol.approval import ApprovalConfig

EARLIER_CONSENT = "earlier-consent"
"""The name of the step that precedes a request under ``Ask(rest_of_run=True)``, to look up an earlier approval."""
_APPROVAL_OPERATIONS = {("request", "approval"), ("step", EARLIER_CONSENT)}
"""The (kind, name) pairs of the operations that are part of asking for an approval."""


class CallHistory(NamedTuple):
    """The journal's records that concern one tool call, and that this pass has yet to replay.

    Attributes:
        consent: the records at the position where an approval for the call would be requested.
        execution: the records of the call's step, or of the agent that the tool runs.
        next_turn: the records of the next model request. Models may reuse call ids, so anything recorded after this
            belongs to another call.
        is_passed: whether other evidence shows that an earlier pass has acted on the verdict.
    """

    consent: Sequence[PastOperation] = ()
    execution: Sequence[PastOperation] = ()
    next_turn: Sequence[PastOperation] = ()
    is_passed: bool = False

    @property
    def has_begun(self) -> bool:
        """Whether an earlier pass has started the tool for this call."""
        return bool(self.execution) and _earliest(self.execution) <= _earliest(self.next_turn)

    @property
    def is_too_late_to_stop(self) -> bool:
        """Whether it is too late to stop the call, because it has begun or the run has moved on."""
        if self.is_passed or self.has_begun:
            return True
        return any(not record.is_set_aside for record in self.next_turn)

    @property
    def questions(self) -> list[PastOperation]:
        """The approval records that may belong to this call: those not later than its execution and the next turn."""
        until = min(_earliest(self.execution), _earliest(self.next_turn))
        return [record for record in self.consent if _is_question(record) and _earliest([record]) <= until]

    def question_about(self, tool: str, arguments: dict[str, Any]) -> Ask | None:
        """Return the `Ask` under which an approval was requested for exactly this call, and let that request replay.

        The request then replays even if its approval settings have changed. The result has only the rule's `message`
        and `rest_of_run`, and is None if no approval was requested.
        """
        rule_from_step = None
        for question in self.questions:
            # The step `EARLIER_CONSENT` exists only under `rest_of_run`. No request follows it if it found an earlier
            # approval.
            if question.kind == "step" and question.has_arguments(tool, arguments):
                rule_from_step = Ask(rest_of_run=True)
            elif (prompt := question.prompt) is not None:
                rule = Ask(message=prompt, rest_of_run=rule_from_step is not None)
                # This returns whether the request had this prompt and payload. If so, it may replay under any settings.
                if question.adopt_request(prompt, payload_of(rule, tool, arguments)):
                    return rule
        return rule_from_step


def _is_question(record: PastOperation) -> bool:
    return (record.kind, record.name) in _APPROVAL_OPERATIONS


class _JournalOrder(NamedTuple):
    """Where a record sorts. The records that a retry of the run has *set aside* follow all those that it has kept."""

    is_set_aside: bool
    event_number: float


def _earliest(records: Sequence[PastOperation]) -> _JournalOrder:
    """Return where the earliest of some records sorts. An empty sequence sorts last."""
    orders = (_JournalOrder(record.is_set_aside, record.event_number) for record in records)
    return min(orders, default=_JournalOrder(is_set_aside=True, event_number=math.inf))


class CallVerdict:
    """The rule to apply to one tool call. The constructor loads or infers the rule, and normally stores it.

    Inside a step or outside a run, nothing is stored, and the rule is `current`.

    A call's record has a verdict for each *form* of the call, a digest of its tool and arguments, because middleware
    may change both. A stored verdict is a dict with the key ``tool``, and also ``ask`` and ``inferred`` for `Ask`, or
    ``deny`` for `Deny`. Both ``ask`` and ``deny`` are present if the policy stopped the call after its approval.

    Args:
        policy: the policy of the current code.
        tool: the name of the tool.
        arguments: the arguments of the call.
        current: the rule that the call would get if it were new.
        call: JSON data, such as the call's id, that distinguishes the call from equal concurrent calls.
        history: looks up the call in the journal, given the arguments that it runs with. By default, the records at the
            caller's position are used.
        record: the call's record. Without it, the verdict is stored in a record of its own.

    Attributes:
        rule: the rule to apply.
        is_from_old_release: whether the approvers' decision was delivered without a stored verdict. Later records then
            have the bare reason as its wording, so the model must get that too.
    """

    def __init__(
        self,
        policy: Policy,
        tool: str,
        arguments: dict[str, Any],
        current: Allow | Ask | Deny,
        call: object = None,
        history: Callable[[dict[str, Any]], CallHistory] | None = None,
        record: CallRecord | None = None,
    ) -> None:
        self.tool = tool
        self.arguments = arguments
        self.rule = current
        self.is_from_old_release = False
        self._policy = policy
        self._current_rule = current
        self._find_history = history or self._history_at_position
        self._stored: dict[str, Any] = {}
        """The verdict in its stored form. Empty if none has been stored yet."""
        self._is_inferred = False
        """Whether an `Ask` was reconstructed from the journal, so that its approval settings may not be the original
        ones."""
        # A standalone record holds only a verdict. It is durable only in workflow code, so `_run` is None elsewhere.
        standalone_record = CallRecord.of_verdict(call, tool, arguments)
        self._run = workflow_run() if standalone_record.is_durable else None
        if self._run is None:
            return
        # This is a function that returns the journal's records at the next two positions, or None in hosted code.
        self._look_ahead = self._run.lookahead()
        self._form: str | None = None
        """The key of the verdict in the record's field ``verdicts``; None if the record holds only the verdict."""
        # An existing standalone verdict takes precedence.
        if record is None or standalone_record.fields:
            self._record = standalone_record
            self._stored = dict(standalone_record.fields)
        else:
            self._record = record
            self._form = digest_of_arguments(tool, arguments)
            self._stored = dict(record.fields.get("verdicts", {}).get(self._form, {}))
        self.rule = self._replay_rule() if self._stored else self._infer_rule()
        self.record()

    def _replay_rule(self) -> Allow | Ask | Deny:
        """Return the rule for a call that has a stored verdict.

        A stored `Deny` always stands. A stored `Allow` or `Ask` gives way to a current `Ask` or `Deny`, but only if no
        approval has been requested for the call and it is not too late to stop it.
        """
        stored_ask = self._stored.get("ask")
        self._is_inferred = self._stored.get("inferred", False)
        # With both keys, the denial followed an approval. The `Ask` is replayed first; see `denial_after_approval`.
        if stored_ask is None and "deny" in self._stored:
            return Deny(self._stored["deny"])
        stored_rule = Allow() if stored_ask is None else _load_ask(stored_ask)
        if stored_rule == self._current_rule and not self._is_inferred:
            return stored_rule
        history = self._find_history(self.arguments)
        # People have been asked, so the request must be replayed.
        if isinstance(stored_rule, Ask) and history.question_about(self.tool, self.arguments):
            return stored_rule
        if isinstance(self._current_rule, Allow) or history.is_too_late_to_stop:
            return stored_rule
        return self._current_rule

    def _infer_rule(self) -> Allow | Ask | Deny:
        """Return the rule for a call without a stored verdict, from what the journal shows. The first match applies.

        - People were asked about the call: `Ask`, with the recorded question.
        - The call was handled without a trace: see `_legacy/agents.py`.
        - The call has begun without a question: `Allow`.
        - Otherwise the call is new, and gets the current rule.
        """
        history, current = self._find_history(self.arguments), self._current_rule
        if (asked := history.question_about(self.tool, self.arguments)) is not None:
            self._is_inferred = True
            self.is_from_old_release = any(
                question.kind == "request" and question.has_outcome for question in history.questions
            )
            return Ask(current.config, asked.message, asked.rest_of_run) if isinstance(current, Ask) else asked
        if history.is_too_late_to_stop:
            old_rule: Allow | Ask | Deny | None = rule_before_patterns(self._policy, self.tool, self.arguments)
        else:
            old_rule = question_after_guard(current, self.tool) if self._record.was_passed_by_old_release else None
        if old_rule is not None:
            return old_rule
        ran_without_approval = history.has_begun and not history.questions
        return Allow() if ran_without_approval else current

    def _history_at_position(self, arguments: dict[str, Any]) -> CallHistory:
        """Return the call's history from the records at the caller's position.

        This is the default, as for `consent`, where the user's code executes the tool and its step is unknown.
        """
        assert self._run is not None
        # Hosted code has no fixed order of positions to look ahead in.
        if self._look_ahead is None:
            return self._history_in_host()
        first, second, is_passed = self._look_ahead()
        consent = [first]
        if first is not None and first.name == EARLIER_CONSENT:
            consent.append(second)
        # A retry may have moved the call's approval away from its position.
        if self._stored:
            consent += self._run.reusable_approvals()
        return CallHistory([record for record in consent if record is not None], is_passed=is_passed)

    def _history_in_host(self) -> CallHistory:
        """Return the call's history from the records in the enclosing `ctx.host`."""
        host = current_host()
        assert host is not None
        # Without a stored verdict, a request in a host that also has other operations may be about another, equal call.
        can_attribute_requests = self._stored or all(map(_is_question, host.past_operations()))
        consent = list(host.past_operations(with_nested=False)) if can_attribute_requests else []
        return CallHistory(consent, is_passed=host.run.has_more_to_replay)

    def denial_after_approval(self, approved: dict[str, Any]) -> str | None:
        """Return why the policy denies a call that people have approved, or None if the call may run.

        The policy is applied to the `approved` arguments, because an approver may have edited them, or a deploy may
        have added a `Deny` during the wait. A call that is too late to stop is not denied. Call `record` afterward, to
        store the denial.
        """
        if "deny" not in self._stored and self._run is not None:
            # Do not call a policy function a second time with the same arguments.
            can_reuse_rule = approved == self.arguments and callable(self._policy)
            rule = self._current_rule if can_reuse_rule else rule_for(self._policy, self.tool, approved)
            if isinstance(rule, Deny) and not self._find_history(approved).is_too_late_to_stop:
                self._stored["deny"] = rule.reason
        return self._stored.get("deny")

    def record(self) -> None:
        """Store the verdict in the call's record.

        A first verdict is not stored while the journal has more to replay, which could still contradict it, nor if
        `is_from_old_release` is true.
        """
        if self._run is None:
            return
        if not self._stored and (self._run.has_more_to_replay or self.is_from_old_release):
            return
        rule = self.rule
        self._stored["tool"] = self.tool
        if isinstance(rule, Ask):
            self._stored |= {"ask": _dump_ask(rule), "inferred": self._is_inferred}
        elif isinstance(rule, Deny):
            self._stored = {"tool": self.tool, "deny": rule.reason}
        if self._form is None:
            self._record.fields.clear()
            self._record.update(**self._stored)
        else:
            self._record.update(verdicts=self._record.fields.get("verdicts", {}) | {self._form: dict(self._stored)})


def _dump_ask(rule: Ask) -> dict[str, Any]:
    return {"config": rule.config.to_wire(), "message": rule.message, "rest_of_run": rule.rest_of_run}


def _load_ask(stored: dict[str, Any]) -> Ask:
    config = ApprovalConfig.from_json(encode(stored["config"]))
    options: dict[str, Any] = stored | {"config": config}
    return Ask(**options)


def payload_of(rule: Ask, tool: str, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the payload of the approval request for a call. Approvers may set its ``rest_of_run`` to true."""
    return {"tool": tool, "arguments": arguments} | ({"rest_of_run": False} if rule.rest_of_run else {})
