"""All commands together, and what becomes of their errors: one line, one exit code, never a traceback."""

from __future__ import annotations

import logging
import os
import re
import sys
from contextlib import ExitStack, suppress
from importlib import import_module
from io import TextIOWrapper
from pathlib import Path
from typing import Any

from typer import Typer
from typer.exceptions import Abort, TyperException

from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.urls import may_have_password
from osprotocol.cli import django_project, registry
from osprotocol.cli._collector import collector_paused
from osprotocol.cli.env_option import env_files_in, may_name_env_file, variables_from
from osprotocol.cli.exits import CommandError, ExitCode, PipeClosedError, exit_code_of
from osprotocol.cli.output import clean, say, to_json
from osprotocol.cli.overview import COMMANDS_BY_HEADING
from osprotocol.errors import OSProtocolError

_HIDDEN = "[a URL with a password]"
_MODULES_BY_COMMAND = {name: modules for group in COMMANDS_BY_HEADING.values() for name, modules in group.items()}
"""Importing a module registers its commands, and takes time."""
_SHARED_WITH_VALUE = ("--db", "--url", "--env-file")


def load(name: str | None = None) -> Typer:
    """The application with at least that command; with all of them if there is none of that name."""
    order = list(_MODULES_BY_COMMAND)
    for one in [name] if name in _MODULES_BY_COMMAND else order:
        for module in _MODULES_BY_COMMAND[one]:
            import_module(f"osprotocol.cli.commands.{module}")
    registry.app.registered_commands.sort(key=lambda one: order.index(one.name or ""))
    registry.app.registered_groups.sort(key=lambda one: order.index(one.name or ""))
    return registry.app


def __getattr__(name: str) -> Typer:
    """``app`` is the application with all commands."""
    if name != "app":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return load()


def command_in(arguments: list[str]) -> str | None:
    """The first argument after the options that every command has."""
    words = iter(arguments)
    for word in words:
        if word in _SHARED_WITH_VALUE:
            next(words, None)
        elif word != "--json" and word.partition("=")[0] not in _SHARED_WITH_VALUE:
            return word
    return None


def env_files_of(arguments: list[str]) -> list[str]:
    """Return the files that a command line names with ``--env-file``."""
    if not may_name_env_file(arguments):
        return []
    with collector_paused():
        return env_files_in(load(command_in(arguments)), arguments)


def invoke(arguments: list[str]) -> int:
    """Run one command line; gives its exit code."""
    _fill_closed_streams()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
    as_json = "--json" in arguments
    for argument in arguments:
        if not argument.isascii() and any("\ud800" <= character <= "\udfff" for character in argument):
            shown = _HIDDEN if may_have_password(argument) else clean(argument)
            _tell("usage", f"argument {shown!r} is not valid UTF-8", as_json)
            return ExitCode.USAGE
    with ExitStack() as environment:  # the variables also apply to how an error is reported
        return _execute_and_report(arguments, environment, as_json)


def _execute(arguments: list[str]) -> int:
    """Set Django up, load the command and execute it. Return its exit code."""
    name = command_in(arguments)
    if process_exit.is_ours:
        django_project.set_up(name)
    django_project.import_deferred(name)
    # Another program's process may run further commands, and keep what Typer has built.
    with collector_paused():
        application = load(name if process_exit.is_ours else None)
    code = application(args=arguments, prog_name="osp", standalone_mode=False)
    if sys.stdout is not None:
        sys.stdout.flush()
    return int(code or 0)


def _execute_and_report(arguments: list[str], environment: ExitStack, as_json: bool) -> int:
    """Execute a command line with its environment files, and turn an error into one line and an exit code."""
    try:
        environment.enter_context(variables_from(env_files_of(arguments)))
        return _execute(arguments)
    except TyperException as error:
        if type(error).__name__ == "NoArgsIsHelpError":
            say(error.format_message())
        else:
            problem = _up_to_passwords(error.format_message(), arguments)
            _tell("usage", f"{clean(problem).removesuffix('.')}; see 'osp --help'", as_json)
        return ExitCode.USAGE
    except (OSProtocolError, CommandError) as error:
        _tell(error.code, clean(_without_passwords(str(error), arguments)), as_json, _facts(error))
        return exit_code_of(error)
    except (KeyboardInterrupt, Abort, EOFError):
        return ExitCode.INTERRUPTED
    except (BrokenPipeError, PipeClosedError):
        # Python would complain once more while flushing at exit.
        with suppress(OSError, ValueError):
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return ExitCode.PIPE_CLOSED
    except OSError as error:
        subject = error.filename or type(error).__name__
        _tell(
            "operating-system", clean(_without_passwords(f"{subject}: {error.strerror or error}", arguments)), as_json
        )
        return ExitCode.ENGINE
    except Exception as error:
        if os.environ.get("OSP_TRACEBACK") == "1":
            raise
        message = f"unexpected {type(error).__name__}: {error}; set OSP_TRACEBACK=1 to see the traceback"
        _tell("unexpected", clean(message), as_json)
        return ExitCode.ENGINE


def _fill_closed_streams() -> None:
    """Put /dev/null where a standard stream is closed, so that no file or lock of ours gets its number."""
    for descriptor in range(3):
        try:
            os.fstat(descriptor)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # the lowest free number, which is this one


def _up_to_passwords(message: str, arguments: list[str]) -> str:
    """End an error of Typer where it begins to repeat an argument with a password, which it escapes in its own way."""
    for word in filter(may_have_password, arguments):
        start = re.search(r"\w+", word.partition("=")[2] if word.startswith("--") else word)
        if start is not None and (found := re.search(rf"\b{start[0]}\b", message)):
            message = message[: found.start()].rstrip("('\" ") + f" {_HIDDEN}"
    return message


def _without_passwords(message: str, arguments: list[str]) -> str:
    """Hide a URL with a password in an error that repeats it, because it stood where no URL belongs."""
    for word in arguments:
        url = word.partition("=")[2] if word.startswith("--") else word
        if ":/" in url and may_have_password(url):
            for spelling in (repr(url)[1:-1], url, repr(str(Path(url)))[1:-1], str(Path(url))):
                message = message.replace(spelling, _HIDDEN)
    return message


def _facts(error: OSProtocolError | CommandError) -> dict[str, Any]:
    facts = {"runId": getattr(error, "run_id", None), "requestId": getattr(error, "request_id", None)}
    problems = [{"path": path, "message": message} for path, message in getattr(error, "problems", ())]
    return {name: value for name, value in {**facts, "problems": problems}.items() if value}


def _tell(code: str, message: str, as_json: bool, facts: dict[str, Any] | None = None) -> None:
    line = " ".join(message.split())
    say(to_json({"code": code, "message": line, **(facts or {})}) if as_json else f"osp: {line}", logging.ERROR)
