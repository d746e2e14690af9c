"""Approval models that serialize and print as those of the first release (early 0.1) did.

Workflow code may have passed an approval, or its text, on to a step. Fields that were added later would change that
step's digest, and the replay of an old run would no longer match. The classes keep the names of the current models,
because those appear in their ``repr``. This module is imported on demand, since defining the models takes milliseconds.
"""

from typing import Any

from pydantic import Field

from osprotocol._legacy.first_release import restore_error_text
from osprotocol.errors import ApprovalRejectedError
from osprotocol.protocol import request


class Response(request.Response):
    """One person's response to an approval request, with the newer fields left out of its JSON and ``repr``."""

    changed: bool = Field(default=False, exclude=True, repr=False)
    on_behalf_of: str | None = Field(default=None, exclude=True, repr=False)
    group: str | None = Field(default=None, exclude=True, repr=False)

    # Pydantic also compares the classes, but this model must equal a current one with the same fields.
    def __eq__(self, other: object) -> bool:
        return isinstance(other, request.Response) and vars(self) == vars(other)

    # Defining `__eq__` would otherwise make the class unhashable.
    __hash__ = request.Response.__hash__


class Approval(request.Approval[Any]):
    """An approval with the newer fields left out of its JSON and ``repr``."""

    responses: tuple[Response, ...] = ()
    value: Any = Field(default=None, exclude=True, repr=False)

    def _error(self) -> ApprovalRejectedError:
        error = super()._error()
        restore_error_text(error)
        return error

    def __eq__(self, other: object) -> bool:
        return isinstance(other, request.Approval) and vars(self) == vars(other)

    __hash__ = request.Approval.__hash__


# Stored values and digests name these classes by this module path, so it must not change.
Approval.__module__ = Response.__module__ = "osprotocol._runtime.operations.first_release_approval"


def approval_of(outcome: str) -> request.Approval[Any]:
    """Return the approval for the JSON `outcome` of a request that the first release opened.

    If a response uses a newer field, the result is a current `request.Approval`, which shows that field.
    """
    approval = Approval.model_validate_json(outcome)
    if any(response.changed or response.on_behalf_of or response.group for response in approval.responses):
        return request.Approval.model_validate_json(outcome)
    return approval
