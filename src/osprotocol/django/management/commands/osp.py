"""Implements ``manage.py osp``, which runs the command `osp` with the project's settings and workflows.

Django enters the command in two ways. A command line calls `Command.run_from_argv`, which is overridden to bypass
Django's argument parser. ``call_command("osp", ...)`` calls `Command.handle`.
"""

import argparse
import os
import sys
from contextlib import redirect_stderr, redirect_stdout
from typing import Any, NoReturn

from django.core import checks
from django.core.management.base import BaseCommand, CommandError
from django.db import connections

from osprotocol._foundation.env_file import read_env_files
from osprotocol._foundation.exit import flush_output
from osprotocol._foundation.platform import system
from osprotocol.cli import run_as_main_program
from osprotocol.cli.app import command_name_in, env_files_of, invoke
from osprotocol.cli.env_option import ALREADY_APPLIED_VARIABLE
from osprotocol.cli.exits import ExitCode
from osprotocol.cli.output import clean, say
from osprotocol.django.settings import CHECK_TAG, _original_by_variable
from osprotocol.errors import InvalidOptionError

_WORKER_COMMANDS = ("worker", "serve")
"""The commands of `osp` that start a worker."""


class Command(BaseCommand):
    """Passes its arguments on unparsed, so that help, errors and exit codes are those of `osp`."""

    help = "Start, watch and control durable workflow runs."
    # `run_from_argv` runs the checks itself, because they depend on the command.
    requires_system_checks = ()

    def run_from_argv(self, argv: list[str]) -> None:
        """Execute a command line of `manage.py`, and exit with its code."""
        parser = argparse.ArgumentParser(prog="manage.py osp", add_help=False, allow_abbrev=False)
        # `manage.py` has already applied these two options. They are parsed only to remove them.
        parser.add_argument("--settings")
        parser.add_argument("--pythonpath")
        parser.add_argument("--skip-checks", action="store_true")
        options, arguments = parser.parse_known_args(argv[2:])
        # If the arguments are not those of the process, another program has called this method, and must not be
        # restarted.
        is_command_line_of_process = argv[1:] == sys.argv[1:]
        # `ALREADY_APPLIED_VARIABLE` is set in the restarted process, so it restarts only once.
        if (
            is_command_line_of_process
            and ALREADY_APPLIED_VARIABLE not in os.environ
            and (paths := env_files_of(arguments))
        ):
            self._restart_with(paths)
        # Only workers run all of the project's checks. Other commands must be quick, and work while the project has a
        # problem.
        runs_all_checks = command_name_in(arguments) in _WORKER_COMMANDS and not options.skip_checks
        try:
            self.check(tags=None if runs_all_checks else [CHECK_TAG], fail_level=checks.ERROR)
        except CommandError as error:
            # The second argument turns off Django's error style, since the checks have styled their own text.
            self.stderr.write(str(error), lambda text: text)
            raise SystemExit(ExitCode.USAGE) from None
        connections.close_all()  # The checks and imports may have opened database connections.
        # This runs `osp` as the main program of the process, and exits.
        run_as_main_program(arguments)

    def _restart_with(self, env_files: list[str]) -> NoReturn:
        """Replace this process with the same command line, with the variables of `env_files` added to its environment.

        A restart is needed because Django has already read its settings without those variables.
        """
        # First restore the variables that `django/settings.py` has overwritten, since those values are not from the
        # real environment.
        for name, original in _original_by_variable.items():
            os.environ.pop(name, None)
            if original is not None:
                os.environ[name] = original
        try:
            environment = {**os.environ, **read_env_files(env_files), ALREADY_APPLIED_VARIABLE: "1"}
        except InvalidOptionError as error:
            say(f"osp: {clean(error)}")
            raise SystemExit(ExitCode.USAGE) from None
        connections.close_all()
        flush_output()
        system.replace_process([sys.executable, *sys.orig_argv[1:]], environment)

    def print_help(self, prog_name: str, subcommand: str) -> None:
        """Print the help of `osp`."""
        invoke(["--help"])

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        """Take all arguments of ``call_command``."""
        parser.add_argument("args", nargs=argparse.REMAINDER)

    def handle(self, *args: str, **options: Any) -> None:
        """Execute ``call_command("osp", ...)``.

        Raises:
            CommandError: the exit code, its `returncode`, is not 0.
        """
        with redirect_stdout(options.get("stdout") or sys.stdout), redirect_stderr(options.get("stderr") or sys.stderr):
            code = invoke(list(args))
        if code:
            raise CommandError(f"osp ended with exit code {code}", returncode=code)
