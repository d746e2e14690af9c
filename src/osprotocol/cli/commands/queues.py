"""`osp queues`, and the line for an incident that it shares with `osp doctor`."""

from __future__ import annotations

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import SystemClock, to_datetime
from osprotocol._services.incidents.incident import Incident
from osprotocol._text.format import duration, rough
from osprotocol._values.redaction import redact_text
from osprotocol.cli.output import clean, instant, say, short, so_far
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.protocol._queues import LimitedSteps, QueueHealth

_COLUMNS = "WORKFLOW QUEUE READY OLDEST LIMITED EXECUTING RETRYING STOPPED PAUSED WORKERS ENDED/H MEDIAN"
_DETAIL_CHARACTERS = 600


@command("queues")
async def queues(session: Session) -> None:
    """Show what waits, executes, retries or is paused, by workflow and queue."""
    from osprotocol._services.incidents.rules import find_incidents
    from osprotocol._services.incidents.survey import Survey

    async with session.connect() as client:
        found = await engine_of(client).queues()
    if any(lane.limited_steps for lane in found):
        session.write_list(found, [*_COLUMNS.split(), "STEP-LIMITS"], _row_with_step_limits, "")
    else:
        session.write_list(found, _COLUMNS.split(), _row, "no runs or workers yet")
    for one in () if session.json else find_incidents(Survey(to_datetime(SystemClock().now()), found)):
        say(line_of(one))


def _row(one: QueueHealth) -> tuple[object, ...]:
    return (
        *(one.workflow, one.queue, one.ready, duration(one.oldest_wait_ms if one.ready else None), one.limited),
        *(one.executing, one.retrying.runs if one.retrying else 0, one.stopped.runs if one.stopped else 0),
        *(", ".join(pause.kind for pause in one.pauses), len(one.workers)),
        *(one.completed_last_hour + one.failed_last_hour, duration(one.median_ms)),
    )


def _row_with_step_limits(lane: QueueHealth) -> tuple[object, ...]:
    return *_row(lane), ", ".join(map(_limited_steps_text, lane.limited_steps))


def _limited_steps_text(waiting: LimitedSteps) -> str:
    until = "" if waiting.until is None else f" until {instant(waiting.until)}"
    return f"{waiting.limit}: {waiting.steps:,} ({waiting.reason}{until})"


def line_of(incident: Incident) -> str:
    """Redact as in a worker's log: these reports end up in tickets and in the logs of monitors."""
    detail = short(redact_text(incident.detail, fully=True), _DETAIL_CHARACTERS)
    return f"{clean(incident.summary)}{detail and ': '}{detail}; {clean(incident.remedy)} {label_of(incident)}"


def label_of(incident: Incident) -> str:
    """Return its severity and age, in parentheses."""
    since = "" if incident.since is None else f", for {rough(so_far(incident.since))}"
    return f"({incident.severity}{since})"
