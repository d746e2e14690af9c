"""The checks of `osp doctor`: first the database itself, then its workers, runs, incidents and accounts."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, get_args

from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.incidents.survey import Survey, take_survey
from osprotocol._store.doctor import Finding, Level
from osprotocol._text.status import is_pause
from osprotocol.cli.commands.queues import label_of, line_of
from osprotocol.cli.output import clean
from osprotocol.cli.session import Session, services_of
from osprotocol.client import Client
from osprotocol.connect import require_postgres
from osprotocol.errors import NotSupportedError, OSProtocolError
from osprotocol.protocol.request import RequestKind
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol._store.quorum import Problem

_MAX_LISTED = 5
_CHECK_BY_KIND = {
    "worker": "workers",
    "limited": "backlog",
    "schedule": "schedules",
    "unanswerable": "quorum",
    "notification": "addresses",
}
"""The names that ``--json`` has had since before there were kinds."""
_UNFINISHED_STATUSES = tuple(status for status in RunStatus if status not in FINAL_STATUSES)


async def check_everything(session: Session) -> list[Finding]:
    """Run all checks and return the findings in order. Skip the checks that an earlier finding rules out."""
    findings = await asyncio.to_thread(lambda: list(_check_database(session)))
    is_current = any(one.check == "schema" and one.level == "good" for one in findings)
    if not is_current or any(one.level == "bad" for one in findings):
        return findings  # connecting would migrate an older database
    try:
        async with session.connect() as client:
            services = services_of(client)
            if session.is_shared:  # the SQLite checks have already verified the audit log
                findings.append(await _check_audit_log(services))
            survey = await take_survey(services.database, is_thorough=True)
            findings += [one async for one in _check_work(client, survey)]
            findings += [one async for one in _check_notifications(services)]
            findings += await _check_approvers(services)
            findings += _useless_guards(await services.open_requests.problems())
    except OSProtocolError as error:
        findings.append(Finding("opening", "bad", str(error)))
    return findings


def _check_database(session: Session) -> Iterator[Finding]:
    """Check the database itself, without connecting a client."""
    if session.is_shared:
        require_postgres()
        from osprotocol._postgres.doctor import examine as examine_server

        return examine_server(session.address or "")
    path = session.database()
    if path is None:
        raise NotSupportedError("doctor", "http", "use --db on the server's machine")
    from osprotocol._sqlite.doctor import examine

    return examine(path)


async def _check_audit_log(services: Services) -> Finding:
    broken = await services.audit_log.verify()
    if broken is not None:
        return Finding("audit", "bad", f"record {broken} of the audit log was changed or removed")
    number, _ = await services.audit_log.head()
    return Finding("audit", "good", f"{number} records, none changed")


async def _check_notifications(services: Services) -> AsyncIterator[Finding]:
    """Report approvers who have no address."""
    missing = await services.addresses.unreached_approvers()
    if missing:
        names = _abbreviated(["requests without approvers (*)" if one == EVERYBODY else one for one in missing])
        yield Finding("addresses", "note", f"no address for {names}; 'osp reach WHO mail=ADDRESS' adds one")


async def _check_approvers(services: Services) -> list[Finding]:
    """Report the approvers of open requests for whom no user can answer, such as misspelled names."""
    unknown = await services.addresses.unknown_approvers()
    advice = "check the names, or add users with 'osp user add'"
    problem = f"open requests name {_abbreviated(unknown)}, but no user can answer for them; {advice}"
    return [Finding("approvers", "note", problem)] if unknown else []


def _useless_guards(problems: list[tuple[str, Problem]]) -> list[Finding]:
    """Report guards that exclude nobody. List only the oldest few of each kind."""
    findings = []
    for kind in ("four_eyes", "not_by"):
        ids_by_text: dict[str, list[str]] = {}
        for request_id, problem in problems:
            if problem.kind == kind:
                ids_by_text.setdefault(problem.text, []).append(request_id)
        groups = list(ids_by_text.items())
        findings += [
            Finding("guards", "note", f"{_abbreviated(ids)}: {clean(text)}") for text, ids in groups[:_MAX_LISTED]
        ]
        if rest := sum(len(ids) for _, ids in groups[_MAX_LISTED:]):
            findings.append(Finding("guards", "note", f"and {rest} more requests like these"))
    return findings


def _abbreviated(names: list[str]) -> str:
    more = f" and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else ""
    return ", ".join(map(clean, names[:_MAX_LISTED])) + more


async def _check_work(client: Client, survey: Survey) -> AsyncIterator[Finding]:
    alive = survey.workers or ()
    names = ", ".join(f"{one.id} ({one.runs} runs)" for one in alive[:_MAX_LISTED])
    yield Finding("workers", "good" if alive else "note", f"{len(alive)} alive{f': {names}' if names else ''}")
    for one in alive:
        if one.abandoned_threads and one.problem is None:
            threads = f"abandoned threads: {one.abandoned_threads}; its log names the steps that they still execute"
            yield Finding("workers", "note", clean(f"{one.id} ({one.name}) has {threads}"))
    count_by_status, stuck = Counter[str](), list[RunSnapshot]()
    async for run in client.runs(status=_UNFINISHED_STATUSES):
        count_by_status[run.status.value] += 1
        if (run.stuck and not is_pause(run.stuck)) or run.damaged:
            stuck.append(run)
    counts = ", ".join(f"{count} {status}" for status, count in count_by_status.items())
    yield Finding("runs", "good", f"{count_by_status.total()} unfinished{f': {counts}' if counts else ''}")
    if not stuck:
        yield Finding("stuck", "good", "no stuck runs")
    count_by_kind = Counter[str]()
    async for request in client.requests():
        count_by_kind[request.kind] += 1
    level: Level = "note" if count_by_kind["attention"] else "good"
    summary = ", ".join(f"{count_by_kind[kind]} {kind}" for kind in get_args(RequestKind))
    yield Finding("requests", level, f"open: {summary}; 'osp inbox' lists them")
    for finding in _incident_findings(survey, stuck):
        yield finding


def _incident_findings(survey: Survey, stuck: list[RunSnapshot]) -> Iterator[Finding]:
    """Report each incident, with the stuck runs that it explains, and the schedules and webhooks that have none."""
    incidents = find_incidents(survey)
    for one in incidents:
        explained = one.workflows if one.kind in ("no-worker", "deadlock", "jammed") else ()
        if own := [run for run in stuck if run.workflow in explained and not run.damaged]:
            stuck = [run for run in stuck if run.workflow not in explained or run.damaged]
            yield Finding("stuck", "bad", f"{clean(one.summary)}; {_describe_stuck(own)} {label_of(one)}")
        else:
            yield _finding_of(one, line_of(one))
        yield from (_finding_of(effect, f"as a result: {line_of(effect)}") for effect in one.effects)
    if stuck:  # damaged, or behind a slot that does not come free by itself
        yield Finding("stuck", "bad", _describe_stuck(stuck))
    if survey.schedules and not any(one.warning for one in survey.schedules):
        paused = sum(one.paused_at is not None for one in survey.schedules)
        yield Finding("schedules", "good", f"{len(survey.schedules) - paused} on time, {paused} paused")
    for webhook in survey.webhooks:
        if not any((one.kind, one.subject) == ("webhook", webhook.name) for one in incidents):
            yield Finding("webhook", "good", f"{clean(webhook.name)}: everything is delivered")


def _finding_of(incident: Incident, text: str) -> Finding:
    return Finding(_CHECK_BY_KIND.get(incident.kind, incident.kind), "bad" if incident.fails_doctor else "note", text)


def _describe_stuck(runs: list[RunSnapshot]) -> str:
    ids_by_reason: dict[str | None, list[str]] = {}
    for run in runs[:_MAX_LISTED]:
        ids_by_reason.setdefault(run.stuck or run.damaged, []).append(run.id)
    reasons = "; ".join(f"{', '.join(ids)}: {reason}" for reason, ids in ids_by_reason.items())
    more = f"; and {len(runs) - _MAX_LISTED} more" if len(runs) > _MAX_LISTED else ""
    return f"{len(runs)} stuck run{'s' * (len(runs) > 1)}: {reasons}{more}"
