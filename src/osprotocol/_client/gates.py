"""`Gates`: requests that a client adds to a run from outside, and waits for."""

from __future__ import annotations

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
from osprotocol.protocol._options import span_ms
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval, Request


@dataclass
class Gates:
    """Opens gates through the handle of a run."""

    _engine: Engine
    _latest: Callable[[], Update]
    _listening: Callable[[], AbstractContextManager[asyncio.Queue[Update]]]
    _execute: Callable[[c.Command], Awaitable[Any]]
    _read: Callable[[str], Awaitable[bytes]]

    async def approval(
        self,
        message: str,
        decides: ApprovalConfig,
        payload: Any,
        shown: str | None,
        edit: Any,
        on_reject: Literal["cancel", "continue"],
    ) -> Approval:
        """See `Execution.wait_for_approval`."""
        check_config(decides)
        editable, asked = None if edit is None else Editable(edit, shown, payload), message
        while True:
            command = approval_request(0, None, None, asked, decides, shown, on_reject, editable)
            closed = await self._decided(command)
            approval = approval_of(closed)
            if editable is None or not approval.approved:
                return approval
            try:
                value = editable.approved(encode(approval.value) + closed._annex)
                return approval.model_copy(update={"value": value})
            except InvalidValueError as error:
                # Someone changed it who had only the schema: ask again, and say why.
                problems = "; ".join(f"{path}: {problem}" for path, problem in error.problems)
                asked = f"{message} ({problems})"

    async def input(self, prompt: str, type: Any, timeout: float | timedelta | None) -> Any:
        """See `Execution.wait_for_input`."""
        check_prompt(prompt, "prompt of wait_for_input")
        answers: Codec[Any] = Codec(type, f"answer to {prompt!r}")
        milliseconds = span_ms(timeout, "wait_for_input.timeout", least=1)
        command = input_request(0, None, None, prompt, answers, milliseconds)
        while True:
            closed = await self._decided(command)
            if closed.status == "expired":
                raise InputExpiredError(self._latest().run_id, prompt, milliseconds)
            answer = (
                encode(closed.answer) + closed._annex if closed.large is None else await self._read(closed.large.digest)
            )
            try:
                return answers.load(answer)
            except InvalidValueError as error:
                # Someone answered who had only the schema: ask again, and say why.
                problems = "; ".join(f"{path}: {message}" for path, message in error.problems)
                command = input_request(0, None, None, f"{prompt} ({problems})", answers, milliseconds)

    async def _decided(self, command: c.OpenRequest) -> Request:
        with self._listening() as queue:
            asked: Request = await self._execute(command)
            while True:
                has_ended = (
                    self._latest().status.is_final
                )  # before the request is read, which may be decided on the way
                found = await self._engine.find_request(asked.id)
                if found.status not in ("open", "cancelled"):
                    return found
                if found.status == "cancelled" or has_ended:
                    run = self._latest()
                    why = "" if run.status.is_final else "the request was cancelled"
                    raise InvalidTransitionError(run.run_id, "wait for an answer", run.status.value, why)
                await queue.get()
