"""`osp queues`, which shows how many runs wait and execute for each workflow and queue.

Each row is a `QueueHealth`. Below the table, the command lists the incidents that those figures reveal. An incident is
one cause of work not happening, such as a workflow without a worker. `osp doctor` formats incidents with the same two
functions, `incident_line` and `incident_label`.
"""

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import SystemClock, to_datetime
from osprotocol._services.incidents.incident import Incident
from osprotocol._text.format import duration, rough
from osprotocol._values.redaction import redact_text
from osprotocol.cli.output import clean, instant, say, short, so_far
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.protocol._queues import LimitedSteps, QueueHealth
lazy from osprotocol._services.incidents.health_snapshot import HealthSnapshot
lazy from osprotocol._services.incidents.rules import find_incidents

_COLUMNS = "WORKFLOW QUEUE READY OLDEST LIMITED EXECUTING RETRYING STOPPED PAUSED WORKERS ENDED/H MEDIAN"
_MAX_DETAIL_CHARACTERS = 600


@command("queues")
async def queues(session: Session) -> None:
    """Show what waits, executes, retries or is paused, by workflow and queue."""
    async with session.connect() as client:
        queue_healths = await engine_of(client).queues()
    if any(health.limited_steps for health in queue_healths):
        session.write_list(queue_healths, [*_COLUMNS.split(), "STEP-LIMITS"], _row_with_step_limits, "")
    else:
        session.write_list(queue_healths, _COLUMNS.split(), _row, "no runs or workers yet")
    if session.json:
        return
    # This health snapshot has only the queue figures, so it reveals only the incidents that follow from them.
    for incident in find_incidents(HealthSnapshot(to_datetime(SystemClock().now()), queue_healths)):
        say(incident_line(incident))


def _row(health: QueueHealth) -> tuple[object, ...]:
    """Return the cells of one row, in the order of `_COLUMNS`."""
    return (
        health.workflow,
        health.queue,
        health.ready,
        duration(health.oldest_wait_ms if health.ready else None),
        health.limited,
        health.executing,
        health.retrying.runs if health.retrying else 0,
        health.stopped.runs if health.stopped else 0,
        ", ".join(pause.kind for pause in health.pauses),
        len(health.workers),
        health.completed_last_hour + health.failed_last_hour,
        duration(health.median_ms),
    )


def _row_with_step_limits(health: QueueHealth) -> tuple[object, ...]:
    return *_row(health), ", ".join(map(_limited_steps_text, health.limited_steps))


def _limited_steps_text(waiting: LimitedSteps) -> str:
    """Describe the steps that wait for one limit: the limit's name, their number, and why they wait."""
    until = "" if waiting.until is None else f" until {instant(waiting.until)}"
    return f"{waiting.limit}: {waiting.steps:,} ({waiting.reason}{until})"


def incident_line(incident: Incident) -> str:
    """Return an incident as one line, with its summary, detail, remedy, severity and age.

    The detail is redacted as in a worker's log, because these reports end up in tickets and in the logs of monitors.
    """
    detail = short(redact_text(incident.detail, fully=True), _MAX_DETAIL_CHARACTERS)
    problem = f"{clean(incident.summary)}: {detail}" if detail else clean(incident.summary)
    return f"{problem}; {clean(incident.remedy)} {incident_label(incident)}"


def incident_label(incident: Incident) -> str:
    """Return an incident's severity and, if known, its age, in parentheses."""
    since = "" if incident.since is None else f", for {rough(so_far(incident.since))}"
    return f"({incident.severity}{since})"
