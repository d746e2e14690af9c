"""The members that the blocking classes take from the async ones. `make docs` writes their types to mirrors.pyi."""

from __future__ import annotations

from typing import Generic, TypeVar

from osprotocol._blocking.mirror import Mirror
from osprotocol._client.execution_requests import ExecutionRequests
from osprotocol._schedule import Schedule
from osprotocol.client import Client
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request

R_co = TypeVar("R_co", covariant=True)


class ClientMirror(Mirror, of=Client):
    """The members of `Client`."""


class ExecutionRequestsMirror(Mirror, of=ExecutionRequests):
    """The members that `Execution` inherits."""


class ExecutionMirror(ExecutionRequestsMirror, Generic[R_co], of=Execution):
    """The members of `Execution`."""


class RequestMirror(Mirror, of=Request):
    """The members of `Request`."""


class ScheduleMirror(Mirror, of=Schedule):
    """The members of `Schedule`."""
