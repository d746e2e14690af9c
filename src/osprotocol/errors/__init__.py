"""Every error that osprotocol raises, as one tree.

::

    OSProtocolError
    ├── UsageError                 your code or your call is wrong
    │   ├── WorkflowDefinitionError, DuplicateWorkflowError, UnknownWorkflowError
    │   ├── NoClientError, WrongLoopError, WrongTaskError, ForeignAwaitError, NotAwaitedError
    │   ├── DirectCallError, BlockingCallError
    │   ├── InvalidNameError, InvalidValueError, InvalidOptionError, LimitExceededError
    │   ├── NotSignedInError, NotPermittedError, TooManyRequestsError, DuplicateRequestError
    │   ├── UserNotFoundError, UserExistsError, TokenNotFoundError
    │   ├── ReceiverNotFoundError, InvalidSignatureError, WebhookNotFoundError
    │   └── NotSupportedError, MissingExtraError, SecondLibraryError
    ├── RunError                   about one run; always has its `run_id`
    │   ├── RunNotFoundError, UncommittedRunError, AmbiguousRunIdError, InvalidTransitionError
    │   ├── IdempotencyConflictError, AlreadyRetriedError, ValueNotFoundError
    │   ├── RunFailedError, RunTimedOutError, RunCancelledError      what `execution.result` raises
    │   ├── StepFailedError, StepTimedOutError, StepCrashedError, ChildFailedError, PartialFailureError
    │   ├── InputExpiredError, ApprovalRejectedError, BudgetExceededError, CallError
    │   ├── CancelVetoedError, FencedError
    │   └── RequestError           about one request of a run
    │       ├── RequestNotFoundError, AmbiguousRequestError, RequestClosedError, StaleRequestError
    │       ├── AttachmentNotFoundError
    │       └── NotAnApproverError, ChannelNotAllowedError, VoteConflictError, InvalidAnswerError
    ├── EngineError                the engine, its database or the server failed
    │   ├── EngineClosedError, ForkedProcessError, WorkerNotFoundError, ScheduleNotFoundError
    │   ├── UnreachableError, UnsupportedPlatformError, UnsupportedFilesystemError
    │   ├── SchemaTooNewError, UntrustedDatabaseError
    │   └── StoreError, StorageFullError, ReadOnlyError, CorruptDatabaseError
    └── TerminalError              raised by workflow code: ends the run, no retry

When a step, run or child run failed, the `__cause__` of the error is a `RecordedTraceback`, also after a restart.
`code` is stable; HTTP responses and ``--json`` contain it. `http_status` is the status of the HTTP response.
The arguments of an error, such as `run_id`, are also its attributes. Its message is one line of at most 500 characters.
"""

from osprotocol.errors.engine import CorruptDatabaseError as CorruptDatabaseError
from osprotocol.errors.engine import EngineClosedError as EngineClosedError
from osprotocol.errors.engine import EngineError as EngineError
from osprotocol.errors.engine import ForkedProcessError as ForkedProcessError
from osprotocol.errors.engine import ReadOnlyError as ReadOnlyError
from osprotocol.errors.engine import ScheduleNotFoundError as ScheduleNotFoundError
from osprotocol.errors.engine import SchemaTooNewError as SchemaTooNewError
from osprotocol.errors.engine import StorageFullError as StorageFullError
from osprotocol.errors.engine import StoreError as StoreError
from osprotocol.errors.engine import UnreachableError as UnreachableError
from osprotocol.errors.engine import UnsupportedFilesystemError as UnsupportedFilesystemError
from osprotocol.errors.engine import UnsupportedPlatformError as UnsupportedPlatformError
from osprotocol.errors.engine import UntrustedDatabaseError as UntrustedDatabaseError
from osprotocol.errors.engine import WorkerNotFoundError as WorkerNotFoundError
from osprotocol.errors.root import OSProtocolError as OSProtocolError
from osprotocol.errors.root import RecordedTraceback as RecordedTraceback
from osprotocol.errors.root import TerminalError as TerminalError
from osprotocol.errors.run import AlreadyRetriedError as AlreadyRetriedError
from osprotocol.errors.run import AmbiguousRequestError as AmbiguousRequestError
from osprotocol.errors.run import AmbiguousRunIdError as AmbiguousRunIdError
from osprotocol.errors.run import ApprovalRejectedError as ApprovalRejectedError
from osprotocol.errors.run import AttachmentNotFoundError as AttachmentNotFoundError
from osprotocol.errors.run import BudgetExceededError as BudgetExceededError
from osprotocol.errors.run import CallError as CallError
from osprotocol.errors.run import CancelVetoedError as CancelVetoedError
from osprotocol.errors.run import ChannelNotAllowedError as ChannelNotAllowedError
from osprotocol.errors.run import ChildFailedError as ChildFailedError
from osprotocol.errors.run import FailedItem as FailedItem
from osprotocol.errors.run import FencedError as FencedError
from osprotocol.errors.run import IdempotencyConflictError as IdempotencyConflictError
from osprotocol.errors.run import InputExpiredError as InputExpiredError
from osprotocol.errors.run import InvalidAnswerError as InvalidAnswerError
from osprotocol.errors.run import InvalidTransitionError as InvalidTransitionError
from osprotocol.errors.run import NotAnApproverError as NotAnApproverError
from osprotocol.errors.run import PartialFailureError as PartialFailureError
from osprotocol.errors.run import RequestClosedError as RequestClosedError
from osprotocol.errors.run import RequestError as RequestError
from osprotocol.errors.run import RequestNotFoundError as RequestNotFoundError
from osprotocol.errors.run import RunCancelledError as RunCancelledError
from osprotocol.errors.run import RunError as RunError
from osprotocol.errors.run import RunFailedError as RunFailedError
from osprotocol.errors.run import RunNotFoundError as RunNotFoundError
from osprotocol.errors.run import RunTimedOutError as RunTimedOutError
from osprotocol.errors.run import StaleRequestError as StaleRequestError
from osprotocol.errors.run import StepCrashedError as StepCrashedError
from osprotocol.errors.run import StepFailedError as StepFailedError
from osprotocol.errors.run import StepTimedOutError as StepTimedOutError
from osprotocol.errors.run import UncommittedRunError as UncommittedRunError
from osprotocol.errors.run import ValueNotFoundError as ValueNotFoundError
from osprotocol.errors.run import VoteConflictError as VoteConflictError
from osprotocol.errors.usage import BlockingCallError as BlockingCallError
from osprotocol.errors.usage import DirectCallError as DirectCallError
from osprotocol.errors.usage import DuplicateRequestError as DuplicateRequestError
from osprotocol.errors.usage import DuplicateWorkflowError as DuplicateWorkflowError
from osprotocol.errors.usage import ForeignAwaitError as ForeignAwaitError
from osprotocol.errors.usage import InvalidNameError as InvalidNameError
from osprotocol.errors.usage import InvalidOptionError as InvalidOptionError
from osprotocol.errors.usage import InvalidSignatureError as InvalidSignatureError
from osprotocol.errors.usage import InvalidValueError as InvalidValueError
from osprotocol.errors.usage import LimitExceededError as LimitExceededError
from osprotocol.errors.usage import MissingExtraError as MissingExtraError
from osprotocol.errors.usage import NoClientError as NoClientError
from osprotocol.errors.usage import NotAwaitedError as NotAwaitedError
from osprotocol.errors.usage import NotPermittedError as NotPermittedError
from osprotocol.errors.usage import NotSignedInError as NotSignedInError
from osprotocol.errors.usage import NotSupportedError as NotSupportedError
from osprotocol.errors.usage import ReceiverNotFoundError as ReceiverNotFoundError
from osprotocol.errors.usage import SecondLibraryError as SecondLibraryError
from osprotocol.errors.usage import TokenNotFoundError as TokenNotFoundError
from osprotocol.errors.usage import TooManyRequestsError as TooManyRequestsError
from osprotocol.errors.usage import UnknownWorkflowError as UnknownWorkflowError
from osprotocol.errors.usage import UsageError as UsageError
from osprotocol.errors.usage import UserExistsError as UserExistsError
from osprotocol.errors.usage import UserNotFoundError as UserNotFoundError
from osprotocol.errors.usage import WebhookNotFoundError as WebhookNotFoundError
from osprotocol.errors.usage import WorkflowDefinitionError as WorkflowDefinitionError
from osprotocol.errors.usage import WrongLoopError as WrongLoopError
from osprotocol.errors.usage import WrongTaskError as WrongTaskError
