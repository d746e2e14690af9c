"""Exit codes, and which error ends in which."""

from __future__ import annotations

from enum import IntEnum
from typing import Self

from osprotocol._http.problems import CLASS_BY_CODE
from osprotocol.errors import (
    ApprovalRejectedError,
    OSProtocolError,
    RunCancelledError,
    RunFailedError,
    TerminalError,
    UsageError,
)


class ExitCode(IntEnum):
    """What the exit code of `osp` tells. `docs/cli.md` has the same table, made from this one."""

    meaning: str

    def __new__(cls, value: int, meaning: str) -> Self:
        """A number and one sentence about it."""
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


_BY_HTTP_STATUS = {
    400: ExitCode.USAGE,
    413: ExitCode.USAGE,
    422: ExitCode.USAGE,
    501: ExitCode.USAGE,
    404: ExitCode.NOT_FOUND,
    401: ExitCode.CONFLICT,
    403: ExitCode.CONFLICT,
    409: ExitCode.CONFLICT,
}


class CommandError(Exception):
    """A command cannot go on, for a reason of the command line itself.

    Attributes:
        message: one line.
        code: stable, for ``--json``.
        exit_code: what `osp` ends with.
    """

    def __init__(self, message: str, code: str = "usage", exit_code: ExitCode = ExitCode.USAGE) -> None:
        super().__init__(message, code, exit_code)
        self.message, self.code, self.exit_code = message, code, exit_code

    def __str__(self) -> str:
        return self.message


class PipeClosedError(Exception):
    """Whoever read our standard output has gone."""


def exit_code_of(error: OSProtocolError | CommandError) -> ExitCode:
    """The exit code that an error ends in."""
    if isinstance(error, CommandError):
        return error.exit_code
    return _exit_code_of_class(type(error))


def exit_code_for(code: str | None) -> ExitCode:
    """The exit code for the code of an error."""
    return _exit_code_of_class(CLASS_BY_CODE.get(str(code), OSProtocolError))


def _exit_code_of_class(kind: type[OSProtocolError]) -> ExitCode:
    if issubclass(kind, RunFailedError | TerminalError):
        return ExitCode.FAILED
    if issubclass(kind, RunCancelledError | ApprovalRejectedError):
        return ExitCode.CANCELLED
    default = ExitCode.USAGE if issubclass(kind, UsageError) else ExitCode.ENGINE
    return _BY_HTTP_STATUS.get(kind.http_status, default)
