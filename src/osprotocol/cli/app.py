"""All commands together, and what becomes of their errors: one line, one exit code, never a traceback."""

from __future__ import annotations

import logging
import os
import re
import sys
from contextlib import suppress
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
from osprotocol.cli.exits import CommandError, ExitCode, PipeClosedError, exit_code_of
from osprotocol.cli.output import clean, say, to_json
from osprotocol.errors import OSProtocolError

_HIDDEN = "[a URL with a password]"
_MODULES_BY_COMMAND = {
    "run": ("run",), "list": ("runs",), "failures": ("failures",), "show": ("runs",), "logs": ("runs",),
    "events": ("runs",), "watch": ("watch",),
    "inbox": ("requests",), "download": ("download",), "approve": ("requests",), "reject": ("requests",),
    "respond": ("requests",), "delegate": ("requests",), "reassign": ("reassign",), "away": ("accounts",),
    "reach": ("reach",), "send": ("messages",),
    "pause": ("control",), "resume": ("control",), "cancel": ("control",), "retry": ("control",),
    "fork": ("control",),
    "serve": ("serve",), "mcp": ("mcp",), "worker": ("workers",), "workers": ("workers",), "evict": ("workers",),
    "workflows": ("workers",), "queues": ("queues",), "check": ("check",),
    "delete": ("control",), "backup": ("maintenance",), "move": ("maintenance",), "prune": ("maintenance",),
    "migrate": ("maintenance",), "doctor": ("maintenance",),
    "user": ("accounts",), "token": ("accounts",), "audit": ("accounts", "audit_export"), "receiver": ("receivers",),
    "schedule": ("schedules",), "webhook": ("webhooks",), "queue": ("pauses",), "workflow": ("pauses",),
}  # fmt: skip
"""In the order of the help. Importing a module registers its commands, and takes time."""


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
        if word in ("--db", "--url"):
            next(words, None)
        elif word != "--json" and not word.startswith(("--db=", "--url=")):
            return word
    return None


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
    try:
        if process_exit.is_ours:
            django_project.set_up(command_in(arguments))
        django_project.import_deferred(command_in(arguments))
        # Another program's process may run further commands, and keep what Typer has built.
        with collector_paused():
            application = load(command_in(arguments) if process_exit.is_ours else None)
        code = application(args=arguments, prog_name="osp", standalone_mode=False)
        if sys.stdout is not None:
            sys.stdout.flush()
        return int(code or 0)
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
