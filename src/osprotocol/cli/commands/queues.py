"""`osp queues`, and the incidents that it shares with `osp doctor`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from osprotocol._client.engine_access import engine_of
from osprotocol._store.doctor import Finding
from osprotocol._text.format import count, duration, rough
from osprotocol._text.status import failed_try, next_try, with_reason
from osprotocol._values.redaction import redact_text
from osprotocol.cli.output import clean, say, short, so_far
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.protocol._queues import QueueHealth, pauses_in

_COLUMNS = "WORKFLOW QUEUE READY OLDEST LIMITED EXECUTING RETRYING STOPPED PAUSED WORKERS ENDED/H MEDIAN"
_TOO_LONG_MS = 900_000


@command("queues")
async def queues(session: Session) -> None:
    """Show what waits, executes, retries or is paused, by workflow and queue."""
    async with session.connect() as client:
        found = await engine_of(client).queues()
    session.write_list(found, _COLUMNS.split(), _row, "no runs or workers yet")
    for one in () if session.json else incidents(found):
        say(one.message)


def _row(one: QueueHealth) -> tuple[object, ...]:
    return (
        *(one.workflow, one.queue, one.ready, duration(one.oldest_wait_ms if one.ready else None), one.limited),
        *(one.executing, one.retrying.runs if one.retrying else 0, one.stopped.runs if one.stopped else 0),
        *(", ".join(pause.kind for pause in one.pauses), len(one.workers)),
        *(one.completed_last_hour + one.failed_last_hour, duration(one.median_ms)),
    )


def _quoted(text: str) -> str:
    """Redact as in a worker's log: these reports end up in tickets and in the logs of monitors."""
    return short(redact_text(text, fully=True), 300)


def incidents(found: Sequence[QueueHealth]) -> Iterator[Finding]:
    """Report backlogs, retries, stopped runs and pauses. The first two are problems once they have lasted a while."""
    for one in found:
        name = f"{one.workflow} in queue {one.queue}"
        if one.has_backlog:
            text = f"{name}: {count(one.ready, 'run')} ready, the oldest for {duration(one.oldest_wait_ms)}"
            yield Finding("backlog", "bad" if one.oldest_wait_ms > _TOO_LONG_MS else "note", f"{text}; add workers")
        if one.has_limit_backlog:
            text = f"{name}: {one.limited:,} runs wait behind a limit, the oldest for {duration(one.oldest_limited_ms)}"
            yield Finding("backlog", "note", text)
        if retries := one.retrying:
            text = f"{name}: {count(retries.runs, 'run')} retrying for {rough(so_far(retries.since))}; "
            upcoming = f"{next_try(-so_far(retries.next_at))}; 'osp retry --now -w {one.workflow}' skips the delay"
            text += f"{_quoted(failed_try(retries.last))}; {'no try while it is paused' if one.pauses else upcoming}"
            yield Finding("retrying", "bad" if retries.longest_ms > _TOO_LONG_MS else "note", text)
        if stopped := one.stopped:
            text = f"{name}: {count(stopped.runs, 'run')} stopped for {rough(so_far(stopped.since))}"
            yield Finding("stopped", "note", f"{text}; run {stopped.run_id}: {_quoted(stopped.reason)}")
    for pause in pauses_in(found):
        text = with_reason(f"{pause.kind} {pause.name} was paused by {pause.paused_by}", _quoted(pause.reason or ""))
        yield Finding("paused", "bad" if pause.warnings else "note", clean("; ".join((text, *pause.warnings))))
