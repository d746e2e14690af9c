"""The option ``--keep``, with which a long-running command such as `osp worker` deletes old runs.

`read_keep` parses the option, and `pruning` deletes the runs in the background.
"""

from contextlib import AbstractAsyncContextManager, nullcontext
from datetime import timedelta
from functools import partial
from typing import Annotated

import typer

from osprotocol.cli.exits import CommandError
from osprotocol.cli.session import embedded_engine_of
from osprotocol.cli.values import is_bare_number, parse_duration
from osprotocol.client import Client
lazy from osprotocol._services.pruner import Pruner

Keep = Annotated[
    str | None,
    typer.Option(
        "--keep",
        metavar="DURATION",
        help="Delete runs without keep= this long after their end, such as 90d. Default: keep them forever.",
    ),
]


def read_keep(text: str | None) -> timedelta | None:
    """Parse ``--keep`` into the retention period. Return None, which keeps runs forever, if the option was omitted.

    Raises:
        CommandError: the text is not a positive duration with a unit.
    """
    if text is None:
        return None
    if is_bare_number(text):
        raise CommandError(f"--keep: {text!r} has no unit; add one, as in 90d or 12h")
    keep = parse_duration(text, "--keep")
    if not keep:
        raise CommandError(f"--keep: {text!r} would delete each run as it ends; to keep all runs, leave the option out")
    return keep


def pruning(client: Client, keep: timedelta | None) -> AbstractAsyncContextManager[object]:
    """Return a context manager that periodically deletes runs that ended more than `keep` ago; a no-op for None."""
    if keep is None:
        return nullcontext()
    engine = embedded_engine_of(client)
    # `spares_kept` skips the runs that have their own `keep=` option.
    return Pruner(engine.database, partial(engine.prune, spares_kept=True), keep)
