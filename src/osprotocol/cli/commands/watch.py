"""`osp watch`, a live view of runs.

The command polls the matching runs twice a second, and passes them to a view until a stop signal arrives. In a
terminal, `_TableView` redraws a table. In a pipe or with ``--json``, `_LineView` prints a line for each run that has
changed.
"""

import asyncio
from contextlib import suppress

lazy from rich.console import Console
lazy from rich.live import Live
lazy from rich.progress_bar import ProgressBar
lazy from rich.table import Table
lazy from rich.text import Text

from osprotocol._foundation import limits
from osprotocol._terminal.display import count_text, progress_text
from osprotocol._text.status import state_text
from osprotocol.cli.interrupt import Interrupts
from osprotocol.cli.output import clean, format_when, is_stdout_terminal, to_json, write
from osprotocol.cli.registry import RunFilter, command
from osprotocol.cli.session import Session
from osprotocol.client import Client
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

_REFRESH_INTERVAL_S = 0.5
_MAX_ENDED_RUNS = 10


@command("watch")
async def watch(session: Session, chosen: RunFilter) -> None:
    """Show runs live until you press Ctrl-C.

    In a terminal: a table with progress bars. In a pipe, or with --json: a line for each change.
    """
    with Interrupts() as interrupts:
        async with session.connect() as client:
            await client.runs(**chosen, limit=1)  # Validate the filter before the view takes over the screen.
            # `chosen` is a dict of arguments for `client.runs`. Take the statuses out, by default all of them, because
            # `_fetch_runs` queries unfinished and ended runs separately.
            wanted_statuses = {RunStatus(status) for status in chosen.pop("status", RunStatus)}
            view = _TableView() if is_stdout_terminal() and not session.json else _LineView(session.json)
            try:
                while interrupts.received is None:
                    view.show(await _fetch_runs(client, chosen, wanted_statuses))
                    # Sleep until the next refresh, but wake up at once on a signal.
                    with suppress(TimeoutError):
                        await asyncio.wait_for(interrupts.signal_received.wait(), _REFRESH_INTERVAL_S)
            finally:
                view.close()


async def _fetch_runs(client: Client, run_filter: RunFilter, wanted_statuses: set[RunStatus]) -> list[RunSnapshot]:
    """Return a page of the unfinished runs, followed by a few of the newest runs that have ended."""
    runs: list[RunSnapshot] = []
    for statuses, limit in (
        (wanted_statuses - FINAL_STATUSES, limits.PAGE_SIZE),
        (wanted_statuses & FINAL_STATUSES, _MAX_ENDED_RUNS),
    ):
        if statuses:
            page = await client.runs(status=sorted(statuses), limit=limit, **run_filter)
            runs += page.items
    return runs


class _LineView:
    """Prints a line for each change, for pipes."""

    def __init__(self, as_json: bool) -> None:
        self._json = as_json
        self._last_event_by_run_id: dict[str, int] = {}

    def show(self, runs: list[RunSnapshot]) -> None:
        """Print the runs that changed, oldest first."""
        for run in reversed(runs):
            # `run.event` is the number of the run's newest event.
            if self._last_event_by_run_id.get(run.id) != run.event:
                self._last_event_by_run_id[run.id] = run.event
                text = "\t".join((run.id, run.workflow, state_text(run), clean(progress_text(run.progress).strip())))
                write(to_json(run) if self._json else text)

    def close(self) -> None:
        """Do nothing: line output needs no cleanup."""


class _TableView(_LineView):
    """Redraws a table in place, for terminals."""

    def __init__(self) -> None:
        super().__init__(as_json=False)
        self._console = Console()
        self._live = Live(console=self._console, auto_refresh=False, screen=False, transient=False)
        self._live.start()

    def show(self, runs: list[RunSnapshot]) -> None:
        """Draw as many runs as fit on the screen."""
        # Leave room for the header, the caption and the cursor.
        max_rows = max(3, self._console.size.height - 3)
        self._live.update(_table(runs[:max_rows], len(runs) - max_rows), refresh=True)

    def close(self) -> None:
        """Restore the cursor. The last frame stays on the screen."""
        self._live.stop()


def _table(runs: list[RunSnapshot], hidden_count: int) -> Table:
    """Return a table with a progress bar for each run.

    If `hidden_count` is positive, a caption says that so many more runs did not fit.
    """
    table = Table(box=None, pad_edge=False, header_style="bold")
    for title in ("RUN", "WORKFLOW", "STATUS", "", "PROGRESS", "MESSAGE", "CREATED"):
        table.add_column(title, no_wrap=True)
    for run in runs:
        total = run.progress.total
        # The bar of a run without a total is empty until the run completes, and then full.
        is_completed_without_total = run.status is RunStatus.COMPLETED and not total
        bar = ProgressBar(
            total=total or 1,
            completed=min(run.progress.current, total) if total else int(is_completed_without_total),
            width=20,
        )
        message = clean(run.progress.message or "")[:60]
        cells = [Text(clean(cell)) for cell in (run.id, run.workflow, state_text(run))]
        table.add_row(*cells, bar, Text(count_text(run.progress)), Text(message), Text(format_when(run.created_at)))
    if not runs:
        table.add_row(Text("no runs yet"))
    if hidden_count > 0:
        table.caption = f"and {hidden_count} more"
    return table
