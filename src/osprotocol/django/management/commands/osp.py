"""`manage.py osp`: the command `osp`, with the settings and workflows of the project."""

from __future__ import annotations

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
from osprotocol.cli import own_process
from osprotocol.cli.app import command_in, env_files_of, invoke
from osprotocol.cli.env_option import ALREADY_APPLIED
from osprotocol.cli.exits import ExitCode
from osprotocol.cli.output import clean, say
from osprotocol.django.settings import CHECK_TAG, _replaced
from osprotocol.errors import InvalidOptionError

_WORKERS = ("worker", "serve")


class Command(BaseCommand):
    """Passes its arguments on unparsed, so that help, errors and exit codes are those of `osp`."""

    help = "Start, watch and control durable workflow runs."
    requires_system_checks = ()

    def run_from_argv(self, argv: list[str]) -> None:
        """Execute a command line of `manage.py`, and exit with its code."""
        parser = argparse.ArgumentParser(prog="manage.py osp", add_help=False, allow_abbrev=False)
        parser.add_argument("--settings")  # `manage.py` has applied these two
        parser.add_argument("--pythonpath")
        parser.add_argument("--skip-checks", action="store_true")
        options, arguments = parser.parse_known_args(argv[2:])
        is_command_line_of_process = argv[1:] == sys.argv[1:]  # else a program has called us, and cannot be repeated
        if is_command_line_of_process and ALREADY_APPLIED not in os.environ and (paths := env_files_of(arguments)):
            self._restart_with(paths)
        # Other commands must be quick, and work while the project has a problem.
        checks_all = command_in(arguments) in _WORKERS and not options.skip_checks
        try:
            self.check(tags=None if checks_all else [CHECK_TAG], fail_level=checks.ERROR)
        except CommandError as error:
            self.stderr.write(str(error), lambda text: text)
            raise SystemExit(ExitCode.USAGE) from None
        connections.close_all()  # checks and imports may have connected
        own_process(arguments)

    def _restart_with(self, env_files: list[str]) -> NoReturn:
        """Repeat the command line with the variables of some files, since Django has read its settings without them."""
        for name, original in _replaced.items():  # what the settings have put there is not the real environment
            os.environ.pop(name, None)
            if original is not None:
                os.environ[name] = original
        try:
            environment = {**os.environ, **read_env_files(env_files), ALREADY_APPLIED: "1"}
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
