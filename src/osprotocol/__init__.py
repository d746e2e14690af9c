"""Durable workflow runs that you can pause, resume, cancel and approve, in SQLite or PostgreSQL."""

from importlib import import_module
from typing import TYPE_CHECKING

from osprotocol._blocking import blocking, start
from osprotocol._definition.hooks import around_step, on_start
from osprotocol._definition.lifespans import lifespan
from osprotocol._foundation.loggers import keep_enabled as _keep_enabled
from osprotocol._foundation.version import __version__
from osprotocol._run import Run
from osprotocol._saga import Saga
from osprotocol.codec import StepCodec
from osprotocol.connect import connect, run
from osprotocol.context import Call, Context, CurrentStep, current_context, current_step
from osprotocol.errors import OSProtocolError, TerminalError
from osprotocol.protocol.approval import ApprovalConfig, ApprovalConfigDict
from osprotocol.protocol.budget import Budget
from osprotocol.protocol.cancel import Cancel, CancelDict
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry, RetryDict, RetryLater
from osprotocol.protocol.run import RunOptions, RunOptionsDict, RunStatus
from osprotocol.protocol.timeout import Timeout, TimeoutDict
from osprotocol.task import Task, task
from osprotocol.workflow import Step, Workflow, step, workflow

if TYPE_CHECKING:
    from osprotocol._blocking.client import BlockingClient
    from osprotocol._blocking.handles import BlockingExecution
    from osprotocol.client import Client
    from osprotocol.documents import File, Link
    from osprotocol.execution import Execution
    from osprotocol.protocol.events import Event, LogLine, Page, Part, StepRecord
    from osprotocol.protocol.request import Approval, Delegation, Request, Response
    from osprotocol.protocol.snapshot import ExecutionProgress, RunSnapshot, Waiting

_keep_enabled(__name__)

__all__ = [
    "Approval",
    "ApprovalConfig",
    "ApprovalConfigDict",
    "BlockingClient",
    "BlockingExecution",
    "Budget",
    "Call",
    "Cancel",
    "CancelDict",
    "Client",
    "Context",
    "CurrentStep",
    "Delegation",
    "Event",
    "Execution",
    "ExecutionProgress",
    "File",
    "Limit",
    "Link",
    "LogLine",
    "OSProtocolError",
    "Page",
    "Part",
    "Request",
    "Response",
    "Retry",
    "RetryDict",
    "RetryLater",
    "Run",
    "RunOptions",
    "RunOptionsDict",
    "RunSnapshot",
    "RunStatus",
    "Saga",
    "Step",
    "StepCodec",
    "StepRecord",
    "Task",
    "TerminalError",
    "Timeout",
    "TimeoutDict",
    "Waiting",
    "Workflow",
    "__version__",
    "around_step",
    "blocking",
    "connect",
    "current_context",
    "current_step",
    "lifespan",
    "on_start",
    "run",
    "start",
    "step",
    "task",
    "workflow",
]

# These names are imported on first use, because they need pydantic, which takes longer to import than all the rest.
_MODULES = {
    "Approval": "protocol.request",
    "BlockingClient": "_blocking.client",
    "BlockingExecution": "_blocking.handles",
    "Client": "client",
    "Delegation": "protocol.request",
    "Event": "protocol.events",
    "Execution": "execution",
    "ExecutionProgress": "protocol.snapshot",
    "File": "documents",
    "Link": "documents",
    "LogLine": "protocol.events",
    "Page": "protocol.events",
    "Part": "protocol.events",
    "Request": "protocol.request",
    "Response": "protocol.request",
    "RunSnapshot": "protocol.snapshot",
    "StepRecord": "protocol.events",
    "Waiting": "protocol.snapshot",
}

if not TYPE_CHECKING:  # a type checker that saw this function would accept every name

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)


def __dir__() -> list[str]:
    return [*__all__, "errors"]
