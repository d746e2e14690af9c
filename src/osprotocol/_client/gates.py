"""Implements `Execution.wait_for_approval` and `Execution.wait_for_input`.

A *gate* is a request that a client adds to a run from outside, as opposed to one that the workflow's code opens. The
engine checks an answer only against the request's JSON Schema. The Python type is known only here and may reject more,
in which case a new request is opened that names the problem.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import Editable
from osprotocol._lifecycle.request_checks import (
    approval_of,
    approval_request,
    check_config,
    check_prompt,
    input_request,
)
from osprotocol._values.json import encode
from osprotocol._values.serialization.codec import Codec
from osprotocol.engine import Engine, Update
from osprotocol.errors import InputExpiredError, InvalidTransitionError, InvalidValueError
from osprotocol.protocol._options import parse_duration_ms
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval, Request


@dataclass
class Gates:
    """Opens gates on one run, and waits for their answers. `Execution` supplies the attributes.

    Attributes:
        _engine: the engine of the run.
        _latest: returns the newest update of the run.
        _listening: returns a context manager with a queue that receives the run's updates.
        _execute: sends a command to the run, and returns its reply.
        _read: downloads the JSON of a large value, by digest.
    """

    _engine: Engine
    _latest: Callable[[], Update]
    _listening: Callable[[], AbstractContextManager[asyncio.Queue[Update]]]
    _execute: Callable[[c.Command], Awaitable[Any]]
    _read: Callable[[str], Awaitable[bytes]]

    async def approval(
        self,
        message: str,
        config: ApprovalConfig,
        payload: Any,
        payload_json: str | None,
        edit: Any,
        on_reject: Literal["cancel", "continue"],
    ) -> Approval:
        """Open an approval request, and return its outcome. See `Execution.wait_for_approval`.

        Args:
            message: the question.
            config: who may approve, and how many must.
            payload: the value to approve.
            payload_json: the same value as JSON; None if there is no payload.
            edit: the `edit` option, which lets approvers change the payload; None if they may not.
            on_reject: what a rejection does to the run.
        """
        check_config(config)
        editable = None if edit is None else Editable(edit, payload_json, payload)
        prompt = message
        while True:
            # The engine fills in the run's key (0), and a gate has no epoch and no position.
            command = approval_request(
                key=0,
                epoch=None,
                position=None,
                message=prompt,
                config=config,
                payload=payload_json,
                on_reject=on_reject,
                editable=editable,
            )
            closed_request = await self._open_and_wait(command)
            approval = approval_of(closed_request)
            if editable is None or not approval.approved:
                return approval
            try:
                # `_gate_type_metadata` is the value's type metadata, which belongs after its JSON.
                value = editable.approved(encode(approval.value) + closed_request._gate_type_metadata)
                return approval.model_copy(update={"value": value})
            except InvalidValueError as error:
                # The edit fits the schema but not the Python type. Ask again, and say why.
                problems = "; ".join(f"{path}: {problem}" for path, problem in error.problems)
                prompt = f"{message} ({problems})"

    async def input(self, prompt: str, type: Any, timeout: float | timedelta | None) -> Any:
        """Open an input request, and return the answer as an instance of `type`. See `Execution.wait_for_input`."""
        check_prompt(prompt, "prompt of wait_for_input")
        answer_codec: Codec[Any] = Codec(type, f"answer to {prompt!r}")
        timeout_ms = parse_duration_ms(timeout, "wait_for_input.timeout", least=1)
        shown_prompt = prompt
        while True:
            # The engine fills in the run's key (0), and a gate has no epoch and no position.
            command = input_request(
                key=0, epoch=None, position=None, prompt=shown_prompt, answer=answer_codec, timeout_ms=timeout_ms
            )
            closed_request = await self._open_and_wait(command)
            if closed_request.status == "expired":
                raise InputExpiredError(self._latest().run_id, prompt, timeout_ms)
            answer_json: str | bytes
            if closed_request.large is None:
                answer_json = encode(closed_request.answer) + closed_request._gate_type_metadata
            else:
                answer_json = await self._read(closed_request.large.digest)
            try:
                return answer_codec.load(answer_json)
            except InvalidValueError as error:
                # The answer fits the schema but not the Python type. Ask again, and say why.
                problems = "; ".join(f"{path}: {message}" for path, message in error.problems)
                shown_prompt = f"{prompt} ({problems})"

    async def _open_and_wait(self, command: c.OpenRequest) -> Request:
        """Open a request, and return it once it has been answered or has expired.

        Raises:
            InvalidTransitionError: the request was cancelled, or the run ended first.
        """
        with self._listening() as updates:
            opened: Request = await self._execute(command)
            while True:
                # Read the run's status before the request. Otherwise an answer and the run's end could both come
                # between the two reads, and the request would seem unanswered.
                has_ended = self._latest().status.is_final
                request = await self._engine.find_request(opened.id)
                if request.status not in ("open", "cancelled"):
                    return request
                if request.status == "cancelled" or has_ended:
                    run = self._latest()
                    reason = "" if run.status.is_final else "the request was cancelled"
                    raise InvalidTransitionError(run.run_id, "wait for an answer", run.status.value, reason)
                await updates.get()
