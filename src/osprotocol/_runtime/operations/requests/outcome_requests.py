"""Asks a person for the outcome of a step or child run that may already have had its effect."""

from __future__ import annotations

from typing import Any, NamedTuple, TypeAlias

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.state import RequestState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.requests.inputs import require_format_of_answer
from osprotocol._runtime.operations.requests.wait import RequestWait
from osprotocol._runtime.signals import BranchStopped
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol._values.redaction import ALL_SECRET, with_mark
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.declared_secrets import marked, secrets_of_type
from osprotocol._values.type_metadata import metadata_of_field
from osprotocol.errors import (
    InvalidValueError,
)


class GivenResult(NamedTuple):
    """The answer ``skip``, with the JSON of the result to use."""

    json: str


class AcceptedRecord(NamedTuple):
    """The answer ``accept``: use the outcome of the reusable record with this digest."""

    digest: str


Choice: TypeAlias = GivenResult | AcceptedRecord | None
"""None stands for the answer ``retry``, which executes the call."""


class OutcomeRequest(RequestWait):
    """An attention request at the position of a call. A given result has to fit the type `result`."""

    def __init__(
        self, attempt: Attempt, branch: Branch, position: str, prompt: str, payload: dict[str, Any], result: Codec[Any]
    ) -> None:
        super().__init__(attempt, branch, position)
        self._prompt = prompt
        self._result = result
        self._secrets = secrets_of_type(result.annotation)
        # The note of secrets in the payload covers the answer too.
        self._payload = with_mark(encode(payload), self._secrets and {"properties": {"value": ALL_SECRET}})
        self._is_cleanup = attempt.cancellation.is_delivered or branch.rolls_back

    async def ask(self, *, is_opened: bool) -> Choice:
        """Return what the person has chosen."""
        try:
            choice: Choice = await self.outcome(is_opened=is_opened)
        except BranchStopped:
            self.attempt.write_buffer.send(c.Withdraw(self.attempt.claim.epoch, self.position))
            raise
        return choice

    def open(self, transaction: Transaction) -> Any:
        claim = self.attempt.claim
        if transaction.state(claim.key).cancel == "cancelling" and not self._is_cleanup:
            return None  # a cancel came first, and is delivered to this wait
        key = transaction.next_request_key()
        digest = shown_digest(self._prompt, self._payload)
        command = c.OpenRequest(claim.epoch, key, "attention", self.position, self._prompt, self._payload, digest)
        return transaction.apply(claim.key, command)

    def on_decided(self, request: RequestState) -> None:
        try:
            choice = self._choice_in(request)
        except InvalidValueError as error:
            self.attempt.eviction.activate()
            self.attempt.write_buffer.send(c.RefuseAnswer(self.attempt.claim.epoch, request.id, str(error)))
        else:
            self.deliver(request, choice)

    def _choice_in(self, request: RequestState) -> Choice:
        answer = decode(request.answer)
        action = answer.get("action") if isinstance(answer, dict) else answer
        if action == "accept":
            return AcceptedRecord(decode(request.payload)["accept"]["digest"])
        if action != "skip":
            return None
        text = encode(answer["value"]) + metadata_of_field(request.answer or "", "value")
        loaded = self._result.load(text)
        if self._secrets:
            text = marked(text, loaded, self._secrets)
        require_format_of_answer(self.attempt, self._result, text)
        return GivenResult(text)
