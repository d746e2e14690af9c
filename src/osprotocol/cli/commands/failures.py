"""`osp failures`, which lists failed runs grouped by cause.

Each row is a `Failure`: the runs of one workflow that failed for the same reason. Users pass its id to ``osp list
--failure`` or ``osp retry --failure``.
"""

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.platform import system
from osprotocol._text.format import count
from osprotocol.cli.commands.runs import EndedSince, ended_filter
from osprotocol.cli.output import clean, format_when, say, short
from osprotocol.cli.registry import OfWorkflow, WithLabel, command
from osprotocol.cli.session import Session
from osprotocol.client import filter_of
from osprotocol.errors import _consequences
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
        run_filter = filter_of(workflow=workflow, label=label, **ended_filter(None, since))
        # Call the engine directly: the filter has real times, which `Client.failures` would convert as if they came
        # from a test's frozen clock. `COLUMNS` is the number of time buckets in which each failure is counted.
        report = await engine_of(client).failures(run_filter, COLUMNS)
    session.write_list(report.items, ("FAILURE", "RUNS", "LAST", "WORKFLOW", "ERROR"), _row, "no failures")
    if report.items and not session.json:
        first_failure = report.items[0]
        retry_command = f"osp retry --failure {first_failure.id} --ended-since {system.quote(clean(since))}"
        retry_command += "".join(f" --label {system.quote(clean(pair))}" for pair in label or ())
        # Warn about what a retry executes again before suggesting one.
        say(_consequences.RETRY)
        say(f"{count(report.runs, 'run')} failed; to retry the {first_failure.runs} of the first line: {retry_command}")


def _row(failure: Failure) -> tuple[object, ...]:
    return (
        failure.id,
        failure.runs,
        format_when(failure.last_at),
        failure.workflow,
        short(f"{failure.type}: {failure.message}", _MAX_ERROR_CHARACTERS),
    )
