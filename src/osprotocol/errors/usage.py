"""Errors in the code or the HTTP request that uses osprotocol.

`code` names an error in JSON. Its message is `_text`, formatted with the error's attributes, unless the class has its
own `__str__`. A constructor passes all its arguments on in order, because the error is rebuilt from `args`. The first
line of each class's docstring is the title of its HTTP error response. `errors/root.py` explains `_addition`, and how
to add an error.

A *request* in this file is an HTTP request. Errors about a run's requests to people are in `run.py`.
"""

from osprotocol.errors import _consequences, _wording
from osprotocol.errors.root import OSProtocolError

_UNITS = ("_BYTES", "_CHARACTERS")
"""The endings of limit names that `LimitExceededError` shows as a unit. Other limits are plain counts."""


class UsageError(OSProtocolError):
    """The calling code is wrong. The same call fails again."""

    code = "usage"
    http_status = 400


class WorkflowDefinitionError(UsageError):
    """The function cannot be used as a workflow or step."""

    code = "workflow-definition"
    _text = "{name}: {problem}"

    def __init__(self, name: str, problem: str) -> None:
        super().__init__(name, problem)
        self.name, self.problem = name, problem


class DuplicateWorkflowError(UsageError):
    """Two functions of one process use the same workflow name."""

    code = "duplicate-workflow"
    _text = (
        "workflow {name!r} is defined twice, by {first} and by {second}; "
        "rename one of them with @workflow(name=...) or @task(name=...)"
    )

    def __init__(self, name: str, first: str, second: str) -> None:
        super().__init__(name, first, second)
        self.name, self.first, self.second = name, first, second


class UnknownWorkflowError(UsageError):
    """The process or server has no workflow of that name.

    Attributes:
        known: the names of the workflows that it does have.
    """

    code = "unknown-workflow"
    http_status = 404

    def __init__(self, name: str, known: tuple[str, ...] = ()) -> None:
        super().__init__(name, known)
        self.name, self.known = name, known

    def __str__(self) -> str:
        known_names = ", ".join(self.known) or "none"
        return f"unknown workflow {self.name!r} (known: {known_names}); import it, or start the server with it"


class NoClientError(UsageError):
    """No client is connected."""

    code = "no-client"
    _text = (
        "{reason}; put the call in an 'async with osprotocol.connect():' block, "
        "or use osprotocol.run(workflow, ...) in a script"
    )

    def __init__(self, reason: str = "no client is connected") -> None:
        super().__init__(reason)
        self.reason = reason

    def _with_advice(self, advice: str) -> NoClientError:
        """Replace the advice to connect, for cases where a connection would not help, and return this error."""
        # `_verbatim` replaces the message from `_text`.
        self._verbatim = f"{self.reason}; {advice}"
        return self


class BlockingCallError(NoClientError):
    """A call that blocks its thread was made in workflow code, or on an event loop that it needs.

    Attributes:
        reason: where and why the call is not possible, as the words that follow "cannot be called".
        advice: what to do instead.
        what: what was called.
    """

    code = "blocking-call"
    _text = "{what} cannot be called {reason}; {advice}"

    def __init__(self, reason: str, advice: str, what: str = "the blocking client") -> None:
        # Skip the constructor of `NoClientError`, so that `args` matches this constructor.
        UsageError.__init__(self, reason, advice, what)
        self.reason, self.advice, self.what = reason, advice, what


class WrongLoopError(UsageError):
    """The client was used in another event loop than the one it was connected in."""

    code = "wrong-loop"
    _text = "this client belongs to another event loop; use asyncio.run_coroutine_threadsafe(...) to call it there"


class WrongTaskError(UsageError):
    """A context operation was called inside a step, or in a task that the context did not create.

    Attributes:
        operation: what was called, such as ``ctx.step``.
        where: the location of the call in your code; empty if unknown.
        step: the step in which the call was made; None if it was made in another asyncio task.
    """

    code = "wrong-task"

    def __init__(self, operation: str, where: str = "", step: str | None = None) -> None:
        super().__init__(operation, where, step)
        self.operation, self.where, self.step = operation, where, step

    def __str__(self) -> str:
        called = f"{self.operation} at {self.where}" if self.where else self.operation
        if self.step == "<lambda>":
            return (
                f"{called} was called inside step {self.step!r}; to bind arguments, use functools.partial instead of "
                f"the lambda, as in ctx.map(partial(function, argument), items)"
            )
        if self.step is not None:
            return (
                f"{called} was called inside step {self.step!r}; call it in the workflow instead, or use current_step()"
            )
        return (
            f"{called} was called in a task that the context did not create; use ctx.gather(...) or ctx.map(...) "
            f"instead of asyncio.gather and asyncio.create_task, and ctx.host(...) to run an agent"
        )


class NotAwaitedError(UsageError):
    """The workflow called a context operation without `await`."""

    code = "not-awaited"
    _text = "{operation} at {where} was not awaited, so it did nothing; write 'await {operation}(...)'"

    def __init__(self, operation: str, where: str) -> None:
        super().__init__(operation, where)
        self.operation, self.where = operation, where


class DirectCallError(UsageError):
    """The workflow called a step directly instead of with `ctx.step`."""

    code = "direct-call"
    _text = (
        "step {function!r} was called directly, so every replay would run it again; "
        "write 'await ctx.step({function}, ...)'"
    )

    def __init__(self, function: str) -> None:
        super().__init__(function)
        self.function = function


class ForeignAwaitError(UsageError):
    """A strict workflow awaited something other than a context operation.

    Attributes:
        where: the location of the ``await`` in your code.
        what: a description of what was awaited.
    """

    code = "foreign-await"
    _START = "the start of a run"
    """The `what` that `_introspection/foreign_awaits.py` reports for the start of a run, which needs its own advice."""

    def __init__(self, workflow: str, where: str, what: str) -> None:
        super().__init__(workflow, where, what)
        self.workflow, self.where, self.what = workflow, where, what

    def __str__(self) -> str:
        advice = "use ctx.sleep or ctx.gather, or move it into a step"
        if self.what == self._START:
            advice = "every replay starts another run. Use 'await ctx.start(workflow, ...)', or ctx.run for its result"
        return f"workflow {self.workflow!r} awaits {self.what} at {self.where}, which is not durable; {advice}"


class InvalidNameError(UsageError):
    """A name or id is empty, too long, or has characters that are not allowed."""

    code = "invalid-name"
    _text = "{what} {value!r} is not valid: {problem}"

    def __init__(self, what: str, value: str, problem: str) -> None:
        super().__init__(what, value, problem)
        self.what, self.value, self.problem = what, value, problem


class InvalidOptionError(UsageError):
    """An option or argument is not valid."""

    code = "invalid-option"
    _text = "{option}: {problem}"

    def __init__(self, option: str, problem: str) -> None:
        super().__init__(option, problem)
        self.option, self.problem = option, problem


class InvalidValueError(UsageError):
    """An input, result, payload or answer does not fit its type, or cannot be stored as JSON.

    Attributes:
        what: the value, for example "input of workflow 'publish'".
        problems: (path, message) pairs. The path ``$`` is the whole value, ``$.a[2]`` a part of it. Of more than
            100 problems, it has the first 10, and a last pair that says how many there are.
    """

    code = "invalid-value"
    http_status = 422

    def __init__(self, what: str, problems: tuple[tuple[str, str], ...]) -> None:
        super().__init__(what, problems)
        self.what, self.problems = what, problems

    def __str__(self) -> str:
        return f"{self.what} is not valid: {_wording.format_problems(self.problems)}"


class LimitExceededError(UsageError):
    """A size or count is over its limit.

    Attributes:
        what: what is too large.
        size: its size or count.
        limit_name: the name of the limit. Its last word is the unit.
        limit: the highest allowed size or count.
    """

    code = "limit-exceeded"
    http_status = 413

    def __init__(self, what: str, size: int, limit_name: str, limit: int) -> None:
        super().__init__(what, size, limit_name, limit)
        self.what, self.size, self.limit_name, self.limit = what, size, limit_name, limit

    def __str__(self) -> str:
        unit = self.limit_name.rpartition("_")[2].lower() if self.limit_name.endswith(_UNITS) else ""
        size = f"{self.size:,} {unit}".rstrip()
        return f"{self.what}: {size}, over the limit {self.limit_name} = {self.limit:,}"


class UserNotFoundError(UsageError):
    """No user has that name."""

    code = "user-not-found"
    http_status = 404
    _text = "user {name!r} does not exist; 'osp user list' lists all users, 'osp user add' adds one"

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class UserExistsError(UsageError):
    """A user with that name already exists. Upper and lower case are the same."""

    code = "user-exists"
    http_status = 409
    _text = "user {name!r} already exists; choose another name"

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class ReceiverNotFoundError(UsageError):
    """No webhook receiver has that name."""

    code = "receiver-not-found"
    http_status = 404
    _text = "receiver {name!r} does not exist; 'osp receiver list' lists all receivers"

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class WebhookNotFoundError(UsageError):
    """No webhook has that name."""

    code = "webhook-not-found"
    http_status = 404
    _text = "webhook {name!r} does not exist; 'osp webhook list' lists all webhooks"

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class InvalidSignatureError(UsageError):
    """A webhook has a wrong, missing or old signature."""

    code = "invalid-signature"
    http_status = 401
    _text = "the signature of this webhook is not valid: {problem}"

    def __init__(self, problem: str) -> None:
        super().__init__(problem)
        self.problem = problem


class TokenNotFoundError(UsageError):
    """No token has that id, or you are not allowed to see it."""

    code = "token-not-found"
    http_status = 404
    _text = "token {token_id!r} does not exist; 'osp token list' lists all tokens"

    def __init__(self, token_id: str) -> None:
        super().__init__(token_id)
        self.token_id = token_id


class NotSignedInError(UsageError):
    """The request has no valid token or session."""

    code = "not-signed-in"
    http_status = 401
    _text = "not signed in: {problem}; set OSP_TOKEN to a token from 'osp token create', or sign in again"

    def __init__(self, problem: str = "no token or session was sent") -> None:
        super().__init__(problem)
        self.problem = problem


class NotPermittedError(UsageError):
    """The person is not allowed to do that."""

    code = "not-permitted"
    http_status = 403

    def __init__(self, person: str, operation: str, advice: str = "") -> None:
        super().__init__(person, operation, advice)
        self.person, self.operation, self.advice = person, operation, advice

    def __str__(self) -> str:
        return f"{self.person} is not allowed to {self.operation}" + (f"; {self.advice}" if self.advice else "")


class TooManyRequestsError(UsageError):
    """The server received too many requests in a short time."""

    code = "too-many-requests"
    http_status = 429
    retryable = True
    _text = "too many {what}; try again in {retry_after_s} s"

    def __init__(self, what: str, retry_after_s: int) -> None:
        super().__init__(what, retry_after_s)
        self.what, self.retry_after_s = what, retry_after_s


class DuplicateRequestError(UsageError):
    """The Idempotency-Key was already used for another request."""

    code = "duplicate-request"
    http_status = 409
    _text = "Idempotency-Key {key!r} {problem}; use a new key"
    _addition = f" ({_consequences.ANOTHER_KEY})"

    def __init__(self, key: str, problem: str = "was already used") -> None:
        super().__init__(key, problem)
        self.key, self.problem = key, problem


class MissingExtraError(UsageError, ImportError):
    """The call needs an optional part of osprotocol that is not installed.

    Attributes:
        what: the feature that was used.
        extra: the name of the extra to install, such as ``server``.
        module: the module that could not be imported.
    """

    code = "missing-extra"
    http_status = 501
    _text = (
        "{what} needs {module}, which is not installed; add the extra [{extra}] to your osprotocol requirement, "
        "or run pip install '.[{extra}]' with the path of its wheel or source for the dot"
    )

    def __init__(self, what: str, extra: str, module: str) -> None:
        super().__init__(what, extra, module)
        self.what, self.extra, self.module = what, extra, module


class NotSupportedError(UsageError):
    """The engine does not support the operation."""

    code = "not-supported"
    http_status = 501

    def __init__(self, operation: str, engine: str, advice: str = "") -> None:
        super().__init__(operation, engine, advice)
        self.operation, self.engine, self.advice = operation, engine, advice

    def __str__(self) -> str:
        advice = f"; {self.advice}" if self.advice else ""
        where = "over HTTP" if self.engine in ("http", "https") else f"by the {self.engine} engine"
        return f"{self.operation} is not supported {where}{advice}"


class SecondLibraryError(UsageError):
    """Python's ``sqlite3`` tried to open a database that this process has open."""

    code = "second-library"
    _text = (
        "{path}: this process has the database open with apsw, and sqlite3 would ignore its locks; "
        "use apsw.Connection({path!r}), or use sqlite3 in another process"
    )

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self.path = path
