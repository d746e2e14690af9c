"""The methods of `Context` that ask people: `wait_for_approval` and `wait_for_input`.

This file holds their public signatures and docstrings. `_runtime/operations/context.py` implements them.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any, overload

lazy from pydantic import TypeAdapter

from osprotocol.protocol.approval import ApprovalConfig, ApprovalConfigDict
lazy from osprotocol.protocol.request import Approval


class ContextRequests(ABC):
    """A base class of `Context`."""

    @overload
    async def wait_for_approval(
        self,
        message: str,
        *,
        payload: Any = None,
        edit: Mapping[str, Any] | None = None,
        approvers: Sequence[str] | None = None,
        required: int | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
        config: ApprovalConfig | ApprovalConfigDict | None = None,
    ) -> Approval: ...
    @overload
    async def wait_for_approval[T](
        self,
        message: str,
        *,
        payload: Any,
        edit: type[T] | TypeAdapter[T],
        approvers: Sequence[str] | None = None,
        required: int | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
        config: ApprovalConfig | ApprovalConfigDict | None = None,
    ) -> Approval[T]: ...
    @abstractmethod
    async def wait_for_approval(
        self,
        message: str,
        *,
        payload: Any = None,
        edit: Any = None,
        approvers: Sequence[str] | None = None,
        required: int | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
        config: ApprovalConfig | ApprovalConfigDict | None = None,
    ) -> Approval:
        """Request an approval and wait for the decision. A waiting run needs no process.

        Read `approval.approved` to handle a rejection or an expiry, or call `approval.require()`, which then cancels
        the run. Testing the approval itself, as in ``if approval:``, or discarding it acts as `require()`. To ignore
        the verdict on purpose, write ``_ = await ctx.wait_for_approval(...)``.

        An edit is validated like an input. Fields that the approver does not touch keep their exact values, and the
        question keeps its text. If `edit` is a JSON Schema, its ``format`` keywords are not checked, and a ``$ref``
        must point into the schema itself. If too few of the named approvers are left after exclusions, the call raises
        `InvalidOptionError`.

        Example:
            ```python
            approval = await ctx.wait_for_approval("Refund order 7?", approvers=["ann"], timeout=timedelta(days=2))
            if approval.approved:
                await ctx.step(refund, 7)
            ```

        Args:
            message: the question.
            payload: data for the decision. Must be JSON, and can hold a `File` or a `Link` anywhere.
            edit: type of the payload, or its JSON Schema. Approvers may then change the payload, and `approval.value`
                is what they approved. Votes count for one version: after a change, everyone votes again.
            approvers: names of the people who may vote, or of groups: ``@finance`` is the group ``finance``. An empty
                list is an error. Default: everyone who may answer requests.
            required: how many people must approve. Default: 1.
            four_eyes: True excludes the people who started, retried or forked the run. A start from Python
                needs ``by=`` for that.
            not_by: names of additional people who may not vote, for example ``[first.approved_by]``.
            remind: seconds, or a timedelta, after which people who have not voted get another notification. This
                repeats until the request closes. Default: never.
            escalate: seconds, or a timedelta, after which the people in `escalate_to` may vote as well. Default:
                never.
            escalate_to: names of the people or groups to escalate to.
            timeout: seconds, or a timedelta, until the request expires. Default: never.
            config: all of these options and more, as an object or a dict. The other arguments override it.

        Survives a crash: the request, its votes, deadline and decision.

        Raises:
            InvalidValueError: the payload cannot be converted to JSON, or does not fit `edit`.
            ApprovalRejectedError: the approval is denied, and the code discards it.
        """

    @overload
    async def wait_for_input(
        self,
        prompt: str,
        *,
        approvers: Sequence[str] | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
    ) -> str: ...
    @overload
    async def wait_for_input[T](
        self,
        prompt: str,
        type: type[T] | TypeAdapter[T],
        *,
        approvers: Sequence[str] | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
    ) -> T: ...
    @abstractmethod
    async def wait_for_input(
        self,
        prompt: str,
        type: Any = str,
        *,
        approvers: Sequence[str] | None = None,
        four_eyes: bool | None = None,
        not_by: Sequence[str | None] | None = None,
        remind: float | timedelta | None = None,
        escalate: float | timedelta | None = None,
        escalate_to: Sequence[str] | None = None,
        timeout: float | timedelta | None = None,
    ) -> Any:
        """Ask a person for a value and wait for it. A waiting run needs no process.

        An answer is first checked against the JSON Schema of the type, because the process that receives it may not
        have your code. If your own validator then rejects it in the worker, the request reopens, and `request.message`
        says why.

        Example:
            ```python
            boxes = await ctx.wait_for_input("How many boxes?", int, timeout=timedelta(hours=4))
            await ctx.map(ship, range(boxes))
            print(boxes)  # 3
            ```

        Args:
            prompt: the question.
            type: the type of the value: a class such as ``int`` or ``list[int]``, or a `TypeAdapter` for other types.
                Default: ``str``.
            approvers: names of the people who may answer, or of groups. An empty list is an error. Default: everyone
                who may answer requests.
            four_eyes: True excludes the people who started, retried or forked the run. A start from Python
                needs ``by=`` for that.
            not_by: names of additional people who may not answer, for example ``[first.approved_by]``.
            remind: seconds, or a timedelta, after which people who have not answered get another notification. This
                repeats until the request closes. Default: never.
            escalate: seconds, or a timedelta, after which the people in `escalate_to` may answer as well. Default:
                never.
            escalate_to: names of the people or groups to escalate to.
            timeout: seconds, or a timedelta, until the request expires. Default: never.

        Raises:
            InputExpiredError: the request expired without an answer.
        """
