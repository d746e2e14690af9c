"""The option ``--keep`` of the commands that run until they are stopped."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager, nullcontext
from datetime import timedelta
from functools import partial
from typing import Annotated

import typer

from osprotocol.cli.exits import CommandError
from osprotocol.cli.session import embedded_engine_of
from osprotocol.cli.values import duration, is_bare_number
from osprotocol.client import Client

Keep = Annotated[
    str | None,
    typer.Option(
        "--keep",
        metavar="DURATION",
        help="Delete runs without keep= this long after their end, such as 90d. Default: keep them forever.",
    ),
]


def read_keep(text: str | None) -> timedelta | None:
    """Return the retention period; None without the option.

    Raises:
        CommandError: it is not a positive duration with a unit.
    """
    if text is None:
        return None
    if is_bare_number(text):
        raise CommandError(f"--keep: {text!r} has no unit; add one, as in 90d or 12h")
    keep = duration(text, "--keep")
    if not keep:
        raise CommandError(f"--keep: {text!r} would delete each run as it ends; to keep all runs, leave the option out")
    return keep


def pruning(client: Client, keep: timedelta | None) -> AbstractAsyncContextManager[object]:
    """Delete old runs while the block lasts, if there is a retention period."""
    if keep is None:
        return nullcontext()
    from osprotocol._services.pruner import Pruner

    engine = embedded_engine_of(client)
    return Pruner(engine.database, partial(engine.prune, spares_kept=True), keep)
