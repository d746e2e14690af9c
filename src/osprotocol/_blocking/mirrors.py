"""The base classes that give the blocking classes the members of their async counterparts.

`Mirror` in `mirror.py` generates the members at import time, where type checkers cannot see them. So these classes have
a module of their own, for which `make docs` writes the stub `mirrors.pyi`.
"""

from osprotocol._blocking.mirror import Mirror
from osprotocol._client.execution_requests import ExecutionRequests
from osprotocol._schedule import Schedule
from osprotocol.client import Client
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request


class ClientMirror(Mirror, of=Client):
    """Blocking versions of the members of `Client`."""


class ExecutionRequestsMirror(Mirror, of=ExecutionRequests):
    """The members that `Execution` inherits."""


class ExecutionMirror[R](ExecutionRequestsMirror, of=Execution):
    """Blocking versions of the members of `Execution`."""


class RequestMirror(Mirror, of=Request):
    """Blocking versions of the members of `Request`."""


class ScheduleMirror(Mirror, of=Schedule):
    """Blocking versions of the members of `Schedule`."""
