"""`ConfigurableCommand`: a command whose options can also be set by ``OSP_`` variables."""

from __future__ import annotations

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
"""Kubernetes and Docker's links set OSP_PORT to such a value in every container if a service is called "osp"."""
_WITHOUT_VARIABLE = ("--db", "--env-file", "--help")
"""`connect` reads OSP_URL for the first."""


def variables_of(command: Any) -> dict[str, TyperOption]:
    """Return the options of a command by their variable: ``--public-url`` has ``OSP_PUBLIC_URL``."""
    options = (one for one in command.params if isinstance(one, TyperOption) and one.opts[0] not in _WITHOUT_VARIABLE)
    return {"OSP_" + one.opts[0].removeprefix("--").replace("-", "_").upper(): one for one in options}


class ConfigurableCommand(TyperCommand):
    """Takes the defaults of its options from the environment. An error about such an option names the variable."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line, which takes precedence over the variables."""
        ctx.default_map = {
            option.name: _items_of(value) if option.multiple else value.strip()
            for variable, option in variables_of(self).items()
            if (value := os.environ.get(variable, "")).strip()
            and not (variable == "OSP_PORT" and _SERVICE_LINK.fullmatch(value))
        }
        with self._naming_variables(ctx):
            return super().parse_args(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        """Run the command."""
        with self._naming_variables(ctx):
            return super().invoke(ctx)

    @contextmanager
    def _naming_variables(self, context: Any) -> Iterator[None]:
        try:
            yield
        except (TyperException, CommandError, OSProtocolError) as error:
            message = error.format_message() if isinstance(error, TyperException) else str(error)
            sources = [
                f"{option.opts[0]} is set by {variable}"
                for variable, option in variables_of(self).items()
                if getattr(context.get_parameter_source(option.name), "name", "") == "DEFAULT_MAP"
                and re.search(rf"(?<![\w-])({option.opts[0]}|{option.name})(?![\w-])", message)
            ]
            if not sources:
                raise
            message = f"{message.removesuffix('.')} ({', '.join(sources)})"
            if isinstance(error, TyperException):
                raise CommandError(message, "usage", ExitCode.USAGE) from error
            raise CommandError(message, error.code, exit_code_of(error)) from error


def _items_of(value: str) -> list[str]:
    """Split the value of a repeatable option at line breaks if it has any, so that items can have commas."""
    items = value.splitlines() if "\n" in value else value.split(",")
    return [item.strip() for item in items if item.strip()]
