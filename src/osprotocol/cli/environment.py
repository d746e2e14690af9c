"""Lets ``OSP_`` environment variables set the options of `osp worker` and `osp serve`.

A command opts in with ``@command(..., kind=ConfigurableCommand)``. Each of its options then has a variable, such as
``OSP_PUBLIC_URL`` for ``--public-url``. The command line takes precedence, and an empty variable is ignored.
"""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from typer.core import TyperCommand, TyperOption
from typer.exceptions import TyperException

from osprotocol.cli.exits import CommandError, ExitCode, exit_code_of
from osprotocol.errors import OSProtocolError

_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://.*")
"""Matches the value that Kubernetes and Docker links give ``OSP_PORT`` in every container if a service is called "osp".

Such a value is not meant for ``--port``, so it is ignored.
"""
_OPTIONS_WITHOUT_VARIABLE = ("--db", "--env-file", "--help")
"""The options that get no variable here. For ``--db``, `connect` already reads ``OSP_URL``."""


def options_by_variable(command: Any) -> dict[str, TyperOption]:
    """Return the options of a Typer command by the name of their variable, such as ``OSP_PUBLIC_URL``."""
    # `opts` has the spellings of an option. The first is the long one.
    options = (
        parameter
        for parameter in command.params
        if isinstance(parameter, TyperOption) and parameter.opts[0] not in _OPTIONS_WITHOUT_VARIABLE
    )
    return {"OSP_" + option.opts[0].removeprefix("--").replace("-", "_").upper(): option for option in options}


class ConfigurableCommand(TyperCommand):
    """A command that takes the defaults of its options from the environment.

    An error about an option that was set this way names the variable, since the option is not on the command line.
    """

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line, which takes precedence over the variables."""
        # Typer uses `default_map` for the options that the command line lacks, and validates those values as usual.
        ctx.default_map = {}
        for variable, option in options_by_variable(self).items():
            value = os.environ.get(variable, "")
            is_service_link = variable == "OSP_PORT" and _SERVICE_LINK.fullmatch(value)
            if value.strip() and not is_service_link:
                ctx.default_map[option.name] = _split_items(value) if option.multiple else value.strip()
        with self._naming_variables_in_errors(ctx):
            return super().parse_args(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        """Run the command. Its own errors about an option also name the variable."""
        with self._naming_variables_in_errors(ctx):
            return super().invoke(ctx)

    @contextmanager
    def _naming_variables_in_errors(self, context: Any) -> Iterator[None]:
        """Append a note such as "(--grace is set by OSP_GRACE)" to an error that is raised in the block.

        An option gets a note if its value came from a variable, and the message has its flag or its parameter name as a
        whole word. All other errors pass unchanged.
        """
        try:
            yield
        except (TyperException, CommandError, OSProtocolError) as error:
            message = error.format_message() if isinstance(error, TyperException) else str(error)
            notes = []
            for variable, option in options_by_variable(self).items():
                flag = option.opts[0]
                is_from_variable = getattr(context.get_parameter_source(option.name), "name", "") == "DEFAULT_MAP"
                if is_from_variable and re.search(rf"(?<![\w-])({flag}|{option.name})(?![\w-])", message):
                    notes.append(f"{flag} is set by {variable}")
            if not notes:
                raise
            message = f"{message.removesuffix('.')} ({', '.join(notes)})"
            if isinstance(error, TyperException):
                raise CommandError(message, "usage", ExitCode.USAGE) from error
            raise CommandError(message, error.code, exit_code_of(error)) from error


def _split_items(value: str) -> list[str]:
    """Split the value of a repeatable option into items.

    The separator is the comma, unless the value has line breaks. Then it is the line break, so items can contain
    commas.
    """
    items = value.splitlines() if "\n" in value else value.split(",")
    return [item.strip() for item in items if item.strip()]
