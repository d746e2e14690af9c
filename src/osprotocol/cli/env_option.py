"""The option ``--env-file``. It is applied before Typer parses the command line, since Django is set up before that."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from typer import Typer
from typer.core import TyperGroup
from typer.main import get_command

from osprotocol._foundation.env_file import OPTION, read_env_files
from osprotocol._foundation.exit import process_exit

ALREADY_APPLIED: Final = "_OSP_ENV_FILES_APPLIED"
"""Set for a process that repeats our command line. It inherits the variables, and could not read a pipe again."""


def may_name_env_file(arguments: Sequence[str]) -> bool:
    """Return whether any word looks like the option. That is much quicker than `env_files_in`."""
    return any(word.partition("=")[0] == OPTION for word in arguments)


def env_files_in(application: Typer, arguments: Sequence[str]) -> list[str]:
    """Return the files that a command line names, before or after the name of its command."""
    return list(_files_for(get_command(application), list(arguments)))


def _files_for(command: Any, arguments: list[str]) -> Iterator[str]:
    # Only the command's own parser knows which words are the values of other options. Errors are left for later.
    context = command.context_class(command, resilient_parsing=True, ignore_unknown_options=True)
    values, rest, _ = command.make_parser(context).parse_args(arguments)
    yield from values.get("env_file", ())
    if isinstance(command, TyperGroup) and rest and rest[0] in command.commands:
        yield from _files_for(command.commands[rest[0]], rest[1:])


@contextmanager
def variables_from(paths: Sequence[str]) -> Iterator[None]:
    """Add the variables of some files to the environment. In another program's process, remove them afterwards.

    Raises:
        InvalidOptionError: a file cannot be read, or is not valid.
    """
    is_inherited = os.environ.pop(ALREADY_APPLIED, None) is not None  # the programs of steps must not see the mark
    added = read_env_files(paths) if paths and not is_inherited else {}
    os.environ.update(added)
    try:
        yield
    finally:
        if not process_exit.is_ours:  # our own threads and exit handlers may still need them
            for name in added:
                os.environ.pop(name, None)
