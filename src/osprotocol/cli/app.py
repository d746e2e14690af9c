"""Executes one command line of `osp`, and turns any error into one line of output and an exit code.

`invoke` is the entry point. It applies ``--env-file``, sets up Django if there is a project, imports the module of the
named command, and lets Typer parse and run the command. Commands are imported on demand to keep the startup fast;
`overview.py` lists the modules of each. Users see a traceback only with ``OSP_TRACEBACK=1``.
"""

import logging
import os
import re
import sys
from contextlib import ExitStack, suppress
from importlib import import_module
from io import TextIOWrapper
from pathlib import Path
from typing import Any

import typer.main
from typer import Typer
from typer.exceptions import Abort, TyperException

from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.urls import may_have_password
from osprotocol.cli import django_project, registry
from osprotocol.cli._collector import gc_paused
from osprotocol.cli.env_option import env_files_applied, env_files_in, may_name_env_file
from osprotocol.cli.exits import CommandError, ExitCode, PipeClosedError, exit_code_of
from osprotocol.cli.output import clean, say, to_json
from osprotocol.cli.overview import COMMANDS_BY_HEADING
from osprotocol.errors import OSProtocolError

_REDACTED_URL = "[a URL with a password]"
_MODULES_BY_COMMAND = {name: modules for group in COMMANDS_BY_HEADING.values() for name, modules in group.items()}
"""The modules of `cli.commands` whose import registers each command, in the order of ``osp --help``."""
_SHARED_OPTIONS_WITH_VALUE = ("--db", "--url", "--env-file")
"""The options that every command accepts and that take a value. `registry.py` defines them."""


def load(name: str | None = None) -> Typer:
    """Return the Typer application with at least the command `name` registered.

    If `name` is None or not a known command, all commands are imported, as the help needs them.
    """
    order = list(_MODULES_BY_COMMAND)
    needed_commands = [name] if name in _MODULES_BY_COMMAND else order
    for command_name in needed_commands:
        for module in _MODULES_BY_COMMAND[command_name]:
            import_module(f"osprotocol.cli.commands.{module}")
    # Commands register in the order of their imports, which varies. Restore the order of the help.
    registry.app.registered_commands.sort(key=lambda command: order.index(command.name or ""))
    registry.app.registered_groups.sort(key=lambda group: order.index(group.name or ""))
    return registry.app


def command_name_in(arguments: list[str]) -> str | None:
    """Return the name of the command, which is the first argument after the shared options; None if there is none.

    For ``--db runs.db --json list --all`` that is ``list``. The word is not validated, so it can also be ``--help``.
    """
    words = iter(arguments)
    for word in words:
        if word in _SHARED_OPTIONS_WITH_VALUE:
            # Skip the option's value.
            next(words, None)
        elif word != "--json" and word.partition("=")[0] not in _SHARED_OPTIONS_WITH_VALUE:
            return word
    return None


def env_files_of(arguments: list[str]) -> list[str]:
    """Return the files that a command line names with ``--env-file``."""
    if not may_name_env_file(arguments):
        return []
    with gc_paused():
        return env_files_in(load(command_name_in(arguments)), arguments)


def invoke(arguments: list[str]) -> int:
    """Execute one command line, given without the program's name, and return its exit code."""
    _fill_closed_streams()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            # Escape the characters that the stream's encoding lacks, instead of raising an error.
            stream.reconfigure(errors="backslashreplace")
    # The format of errors must be known even if Typer cannot parse the command line.
    as_json = "--json" in arguments
    for argument in arguments:
        # Python decodes the invalid bytes of an argument as lone surrogates.
        if not argument.isascii() and any("\ud800" <= character <= "\udfff" for character in argument):
            shown = _REDACTED_URL if may_have_password(argument) else clean(argument)
            _report_error("usage", f"argument {shown!r} is not valid UTF-8", as_json)
            return ExitCode.USAGE
    # The variables from --env-file stay set until an error has been reported, because they also affect the report.
    with ExitStack() as environment:
        return _execute_and_report(arguments, environment, as_json)


def _execute(arguments: list[str]) -> int:
    """Set Django up, load the command and execute it. Return its exit code."""
    name = command_name_in(arguments)
    if process_exit.is_ours:
        django_project.set_up(name)
    django_project.import_deferred(name)
    # Inside another program, such as a test, load all commands: that program may keep what Typer has built and run
    # other commands with it.
    with gc_paused():
        application = load(name if process_exit.is_ours else None)
    # With `standalone_mode=False`, Typer returns the command's result and raises its errors, instead of printing them
    # and exiting. Calling the application itself would replace `sys.excepthook` for good.
    code = typer.main.get_command(application)(args=arguments, prog_name="osp", standalone_mode=False)
    if sys.stdout is not None:
        sys.stdout.flush()
    return int(code or 0)


def _execute_and_report(arguments: list[str], environment: ExitStack, as_json: bool) -> int:
    """Execute a command line with its environment files, and turn an error into one line and an exit code.

    The variables of the files stay set until the caller closes `environment`.
    """
    try:
        environment.enter_context(env_files_applied(env_files_of(arguments)))
        return _execute(arguments)
    except TyperException as error:
        # Typer raises this for `osp` or a group without a command. The message is the whole help text.
        if type(error).__name__ == "NoArgsIsHelpError":
            say(error.format_message())
        else:
            problem = _truncate_at_passwords(error.format_message(), arguments)
            _report_error("usage", f"{clean(problem).removesuffix('.')}; see 'osp --help'", as_json)
        return ExitCode.USAGE
    except (OSProtocolError, CommandError) as error:
        _report_error(error.code, clean(_redact_passwords(str(error), arguments)), as_json, _error_details(error))
        return exit_code_of(error)
    except KeyboardInterrupt, Abort, EOFError:
        return ExitCode.INTERRUPTED
    except BrokenPipeError, PipeClosedError:
        # Redirect standard output to /dev/null, or Python would report the broken pipe again when it flushes at exit.
        with suppress(OSError, ValueError):
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return ExitCode.PIPE_CLOSED
    except OSError as error:
        subject = error.filename or type(error).__name__
        _report_error(
            "operating-system", clean(_redact_passwords(f"{subject}: {error.strerror or error}", arguments)), as_json
        )
        return ExitCode.ENGINE
    except Exception as error:
        if os.environ.get("OSP_TRACEBACK") == "1":
            raise
        message = f"unexpected {type(error).__name__}: {error}; set OSP_TRACEBACK=1 to see the traceback"
        _report_error("unexpected", clean(message), as_json)
        return ExitCode.ENGINE


def _fill_closed_streams() -> None:
    """Open /dev/null in place of each closed standard stream.

    Otherwise the next file or lock that `osp` opens would get that descriptor, and output could be written into it.
    """
    for descriptor in range(3):
        try:
            os.fstat(descriptor)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # This takes the lowest free descriptor, which is `descriptor`.


def _value_in(argument: str) -> str:
    """Return the VALUE of ``--option=VALUE``. An argument that is not an option is its own value."""
    return argument.partition("=")[2] if argument.startswith("--") else argument


def _truncate_at_passwords(message: str, arguments: list[str]) -> str:
    """Cut off a Typer error message where it begins to quote an argument that may contain a password.

    Typer escapes arguments in its own way, so searching for the whole argument could miss it. The cut is made at the
    argument's first word instead, such as ``postgresql`` in ``--db=postgresql://ann:secret@host``. If that word also
    occurs earlier in the message, the message only gets shorter than necessary.
    """
    for argument in filter(may_have_password, arguments):
        first_word = re.search(r"\w+", _value_in(argument))
        if first_word is not None and (occurrence := re.search(rf"\b{first_word[0]}\b", message)):
            message = message[: occurrence.start()].rstrip("('\" ") + f" {_REDACTED_URL}"
    return message


def _redact_passwords(message: str, arguments: list[str]) -> str:
    """Replace each URL argument that may contain a password with a placeholder, wherever the message quotes it.

    An error can quote such a URL if the user passed it where something else, such as a file name, was expected.
    """
    for argument in arguments:
        url = _value_in(argument)
        if ":/" in url and may_have_password(url):
            # The message may have the URL escaped by `repr`, or normalized by `Path`, which turns "//" into "/".
            for spelling in (repr(url)[1:-1], url, repr(str(Path(url)))[1:-1], str(Path(url))):
                message = message.replace(spelling, _REDACTED_URL)
    return message


def _error_details(error: OSProtocolError | CommandError) -> dict[str, Any]:
    """Return the extra fields of an error for ``--json``: its run, request and validation problems, if it has any."""
    ids = {"runId": getattr(error, "run_id", None), "requestId": getattr(error, "request_id", None)}
    problems = [{"path": path, "message": message} for path, message in getattr(error, "problems", ())]
    return {name: value for name, value in {**ids, "problems": problems}.items() if value}


def _report_error(code: str, message: str, as_json: bool, details: dict[str, Any] | None = None) -> None:
    """Print an error as one line on standard error, as text or as a JSON object. Only JSON has `code` and `details`."""
    line = " ".join(message.split())
    say(to_json({"code": code, "message": line, **(details or {})}) if as_json else f"osp: {line}", logging.ERROR)
