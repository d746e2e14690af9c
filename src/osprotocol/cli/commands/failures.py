"""`osp failures`: lists failed runs, grouped by cause."""

from __future__ import annotations

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.platform import system
from osprotocol.cli.commands.runs import EndedSince, ended
from osprotocol.cli.output import clean, say, short, when
from osprotocol.cli.registry import OfWorkflow, WithLabel, command
from osprotocol.cli.session import Session
from osprotocol.client import filter_of
from osprotocol.errors import _prices
from osprotocol.protocol.failures import COLUMNS, Failure

_DEFAULT_PERIOD = "24h"
_MAX_ERROR_CHARACTERS = 200


@command("failures")
async def failures(
    session: Session,
    workflow: OfWorkflow = None,
    label: WithLabel = None,
    ended_since: EndedSince = _DEFAULT_PERIOD,
) -> None:
    """List why runs failed, and how many for each reason.

    Runs that already continue as another run, and child runs, do not count.
    """
    since = ended_since or _DEFAULT_PERIOD
    async with session.connect() as client:
        chosen = filter_of(workflow=workflow, label=label, **ended(None, since))
        found = await engine_of(client).failures(chosen, COLUMNS)  # the client would take its time for a frozen one
    session.write_list(found.items, ("FAILURE", "RUNS", "LAST", "WORKFLOW", "ERROR"), _row, "no failures")
    if found.items and not session.json:
        first = found.items[0]
        retry = f"osp retry --failure {first.id} --ended-since {system.quote(clean(since))}"
        say(_prices.RETRY)
        say(f"{found.runs} runs failed; to retry the {first.runs} of the first line: {retry}")


def _row(one: Failure) -> tuple[object, ...]:
    return one.id, one.runs, when(one.last_at), one.workflow, short(f"{one.type}: {one.message}", _MAX_ERROR_CHARACTERS)
