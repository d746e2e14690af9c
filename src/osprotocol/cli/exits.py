"""Defines the exit codes of `osp`, and maps errors to them.

A command returns an `ExitCode` or raises an error. `app.py` prints the error as one line, and exits with `exit_code_of`
the error. Scripts rely on the numbers, so they must not change.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import IntEnum
from typing import Self

from osprotocol._http.problems import CLASS_BY_CODE
from osprotocol.errors import (
    ApprovalRejectedError,
    InvalidOptionError,
    OSProtocolError,
    RunCancelledError,
    RunFailedError,
    TerminalError,
    UsageError,
)


class ExitCode(IntEnum):
    """The exit codes of `osp`. Each member is a number and its `meaning`, from which `docs/cli.md` is generated."""

    meaning: str

    def __new__(cls, value: int, meaning: str) -> Self:
        """Create a member whose value is the number alone, with the sentence as its `meaning`."""
        code = int.__new__(cls, value)
        code._value_, code.meaning = value, meaning
        return code

    SUCCESS = 0, "Success. For `osp run`: the run completed."
    FAILED = 1, "The run failed. For `osp doctor`: there is a problem. For `osp check`: a run would stop."
    USAGE = 2, "The command line, target, input or answer is not valid."
    CANCELLED = 3, "The run was cancelled."
    NOT_FOUND = 4, "The run, request, worker, workflow or database does not exist."
    CONFLICT = (
        5,
        "The status of the run or request does not allow it, the name is taken, or you are not allowed to do it.",
    )
    ENGINE = 6, "An error in the database, the operating system or `osp` itself."
    UNFINISHED = 7, "`osp run --no-wait`: the run is waiting for a person or a message."
    INTERRUPTED = 130, "Stopped with Ctrl-C. An unfinished run can continue later."
    PIPE_CLOSED = 141, "The output pipe was closed, as with `head -1`."


_EXIT_CODE_BY_HTTP_STATUS = {
    400: ExitCode.USAGE,
    413: ExitCode.USAGE,
    422: ExitCode.USAGE,
    501: ExitCode.USAGE,
    404: ExitCode.NOT_FOUND,
    401: ExitCode.CONFLICT,
    403: ExitCode.CONFLICT,
    409: ExitCode.CONFLICT,
}
"""Each error class of the library has an HTTP status, even without a server. That status selects the exit code."""


class CommandError(Exception):
    """An error that a command itself detects, such as options that contradict each other.

    Attributes:
        message: one line for the user.
        code: a stable identifier of the kind of error, which ``--json`` prints.
        exit_code: the code with which `osp` exits.
    """

    def __init__(self, message: str, code: str = "usage", exit_code: ExitCode = ExitCode.USAGE) -> None:
        super().__init__(message, code, exit_code)
        self.message, self.code, self.exit_code = message, code, exit_code

    def __str__(self) -> str:
        return self.message


class PipeClosedError(Exception):
    """The reader of standard output has closed the pipe.

    `registry.py` raises this in place of `BrokenPipeError`, which Typer would turn into exit code 1.
    """


@contextmanager
def naming_option(option: str, name: str) -> Iterator[None]:
    """Make an error about the library's `option` use `name` instead, which is what the command's help calls it."""
    try:
        yield
    except InvalidOptionError as error:
        if error.option != option:
            raise
        raise InvalidOptionError(name, error.problem) from error


def exit_code_of(error: OSProtocolError | CommandError) -> ExitCode:
    """Return the exit code for an error."""
    if isinstance(error, CommandError):
        return error.exit_code
    return _exit_code_of_class(type(error))


def exit_code_for_error_code(code: str | None) -> ExitCode:
    """Return the exit code for the `code` string of an error, as a bulk result has it.

    None and unknown codes are treated like a plain `OSProtocolError`.
    """
    return _exit_code_of_class(CLASS_BY_CODE.get(str(code), OSProtocolError))


def _exit_code_of_class(error_class: type[OSProtocolError]) -> ExitCode:
    if issubclass(error_class, RunFailedError | TerminalError):
        return ExitCode.FAILED
    if issubclass(error_class, RunCancelledError | ApprovalRejectedError):
        return ExitCode.CANCELLED
    default = ExitCode.USAGE if issubclass(error_class, UsageError) else ExitCode.ENGINE
    return _EXIT_CODE_BY_HTTP_STATUS.get(error_class.http_status, default)
