"""Implements the option ``--env-file``, which adds the variables in a file to the environment.

The variables must be set before Django is set up, which happens before Typer parses the command line. So `app.py` finds
the files in advance with `env_files_in`, and runs the command inside `env_files_applied`.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from typer import Typer
from typer.core import TyperGroup
from typer.main import get_command

from osprotocol._foundation.env_file import OPTION, read_env_files
from osprotocol._foundation.exit import process_exit

ALREADY_APPLIED_VARIABLE: Final = "_OSP_ENV_FILES_APPLIED"
"""The variable that tells a process that repeats our command line not to read the files again.

``--reload`` and `manage.py osp` set it. The new process inherits the variables, and a file may be a pipe, which can be
read only once.
"""


def may_name_env_file(arguments: Sequence[str]) -> bool:
    """Return whether any argument looks like ``--env-file``. This check is much faster than `env_files_in`."""
    return any(word.partition("=")[0] == OPTION for word in arguments)


def env_files_in(application: Typer, arguments: Sequence[str]) -> list[str]:
    """Return the files that a command line names, before or after the name of its command."""
    return list(_files_for(get_command(application), list(arguments)))


def _files_for(command: Any, arguments: list[str]) -> Iterator[str]:
    """Yield the values of ``--env-file`` for a Typer command or group, and then for the subcommand that follows."""
    # Only the command's own parser knows which words are the values of other options. `resilient_parsing` makes it
    # ignore errors, which the real parse reports later.
    context = command.context_class(command, resilient_parsing=True, ignore_unknown_options=True)
    value_by_option, remaining_arguments, _ = command.make_parser(context).parse_args(arguments)
    yield from value_by_option.get("env_file", ())
    if isinstance(command, TyperGroup) and remaining_arguments and remaining_arguments[0] in command.commands:
        yield from _files_for(command.commands[remaining_arguments[0]], remaining_arguments[1:])


@contextmanager
def env_files_applied(paths: Sequence[str]) -> Iterator[None]:
    """Add the variables of the files to the environment, where existing variables take precedence.

    The added variables are removed after the block only if `osp` runs inside another program, such as a test.

    Raises:
        InvalidOptionError: a file cannot be read, or is not valid.
    """
    # Remove the marker, so that programs that steps start do not inherit it.
    is_inherited = os.environ.pop(ALREADY_APPLIED_VARIABLE, None) is not None
    added = read_env_files(paths) if paths and not is_inherited else {}
    os.environ.update(added)
    try:
        yield
    finally:
        # If `osp` is the main program, its threads and exit handlers may still need the variables.
        if not process_exit.is_ours:
            for name in added:
                os.environ.pop(name, None)
