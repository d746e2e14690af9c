"""Durable workflow runs that you can pause, resume, cancel and approve, in SQLite or PostgreSQL."""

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

# These need pydantic, which takes longer to import than all the rest.
lazy from osprotocol._blocking.client import BlockingClient
lazy from osprotocol._blocking.handles import BlockingExecution
lazy from osprotocol.client import Client
lazy from osprotocol.documents import File, Link
lazy from osprotocol.execution import Execution
lazy from osprotocol.protocol.events import Event, LogLine, Page, Part, StepRecord
lazy from osprotocol.protocol.request import Approval, Delegation, Request, Response
lazy from osprotocol.protocol.snapshot import ExecutionProgress, RunSnapshot, Waiting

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


def __dir__() -> list[str]:
    return [*__all__, "errors"]
