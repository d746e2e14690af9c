"""An approval as the first release serialized and showed it. Imported on demand: the models take milliseconds."""

from __future__ import annotations

from typing import Any

from pydantic import Field

from osprotocol._runtime.compat.first_release import restore_text
from osprotocol.errors import ApprovalRejectedError
from osprotocol.protocol import request


class Response(request.Response):
    """A response whose newer fields are neither serialized nor shown."""

    changed: bool = Field(default=False, exclude=True, repr=False)
    on_behalf_of: str | None = Field(default=None, exclude=True, repr=False)
    group: str | None = Field(default=None, exclude=True, repr=False)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, request.Response) and vars(self) == vars(other)

    __hash__ = request.Response.__hash__


class Approval(request.Approval[Any]):
    """An approval whose newer fields are neither serialized nor shown."""

    responses: tuple[Response, ...] = ()
    value: Any = Field(default=None, exclude=True, repr=False)

    def require(self) -> Approval:
        try:
            super().require()
        except ApprovalRejectedError as error:
            restore_text(error)
            raise
        return self

    def __eq__(self, other: object) -> bool:
        return isinstance(other, request.Approval) and vars(self) == vars(other)

    __hash__ = request.Approval.__hash__


Approval.__module__ = Response.__module__ = "osprotocol._runtime.operations.first_release_approval"  # as stored


def approval_of(outcome: str) -> request.Approval[Any]:
    """Return the approval of a request that the first release opened; in the current form if it uses a newer field."""
    approval = Approval.model_validate_json(outcome)
    if any(one.changed or one.on_behalf_of or one.group for one in approval.responses):
        return request.Approval.model_validate_json(outcome)
    return approval
