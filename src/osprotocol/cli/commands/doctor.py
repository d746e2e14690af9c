"""The checks of `osp doctor`: first the database itself, then its workers, runs, incidents and accounts."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from typing import TYPE_CHECKING, NamedTuple, get_args

from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.incidents.survey import Survey, take_survey
from osprotocol._store.doctor import Finding, Level, not_checked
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
_NEEDED_TO_OPEN = ("sqlite", "filesystem", "server", "schema", "integrity")
_READ_TO_OPEN = ("migrations", "journal", "runs", "settings", "workers", "step_slots")
_CLIENT_CHECKS = "workers, runs, requests, incidents and accounts"


class _Check(NamedTuple):
    """A check that needs a client.

    Attributes:
        tables: those that it reads; None for nearly all.
    """

    name: str
    run: Callable[[], Awaitable[list[Finding]]]
    tables: tuple[str, ...] | None


async def check_everything(session: Session) -> list[Finding]:
    """Run every check that can run, and return the findings in order. They name the checks that could not."""
    findings = await asyncio.to_thread(lambda: list(_check_database(session)))
    if [finding.check for finding in findings] == ["server"]:
        return findings  # it cannot be reached
    if reason := _reason_not_to_open(findings):
        return [*findings, Finding("opening", "note", f"not checked: {_CLIENT_CHECKS}; {reason}")]
    try:
        if lock := await _find_lock(session, _READ_TO_OPEN):
            return [*findings, not_checked("opening", f"{_CLIENT_CHECKS}; {lock}")]
        async with session.connect() as client:
            for check in _checks_of(client):
                findings += await _attempt(session, check)
    except OSProtocolError as error:
        findings.append(Finding("opening", "bad", str(error)))
    return findings


def _reason_not_to_open(findings: list[Finding]) -> str | None:
    level_by_check = {finding.check: finding.level for finding in findings}
    for check in _NEEDED_TO_OPEN:
        if level_by_check.get(check) == "bad":
            return f"first correct '{check}'"
    if level_by_check.get("schema") != "good":
        return "that would create or upgrade the database"
    return None


def _checks_of(client: Client) -> Iterator[_Check]:
    services = services_of(client)
    stuck: list[RunSnapshot] = []  # found with the runs, and explained by the incidents where they can
    of_runs = (*_READ_TO_OPEN, "requests", "large_values", "step_waits", "step_limits")
    of_people = (*of_runs, "users", "tokens", "addresses", "reach", "devices", "inboxes")
    if services.database.path is None:  # the SQLite checks have already verified the audit log
        yield _Check("audit", lambda: _check_audit_log(services), ("audit", "audit_texts", "settings"))
    yield _Check("workers", lambda: _check_workers(client), ("workers", "runs"))
    yield _Check("runs", lambda: _check_runs(client, stuck), of_runs)
    yield _Check("requests", lambda: _check_requests(client), of_people)
    yield _Check("incidents", lambda: _check_incidents(services, stuck), None)
    yield _Check("stuck", lambda: _check_unexplained(stuck), ())
    yield _Check("addresses", lambda: _check_notifications(services), of_people)
    yield _Check("approvers", lambda: _check_approvers(services), of_people)
    yield _Check("guards", lambda: _check_guards(services), of_people)


async def _attempt(session: Session, check: _Check) -> list[Finding]:
    try:
        if lock := await _find_lock(session, check.tables):
            return [not_checked(check.name, lock)]
        return await check.run()
    except OSProtocolError as error:
        return [not_checked(check.name, error)]
    except Exception as error:  # noqa: BLE001 - damaged rows can raise anything, and must not hide the other checks
        return [not_checked(check.name, f"unexpected {type(error).__name__}: {error}")]


async def _find_lock(session: Session, tables: tuple[str, ...] | None) -> str | None:
    """Describe a lock on one of these tables. A client of PostgreSQL would wait for it without a timeout."""
    if not session.is_shared:
        return None
    from osprotocol._postgres.doctor import find_lasting_lock

    return await asyncio.to_thread(find_lasting_lock, session.address or "", tables)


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


async def _check_audit_log(services: Services) -> list[Finding]:
    broken = await services.audit_log.verify()
    if broken is not None:
        return [Finding("audit", "bad", f"record {broken} of the audit log was changed or removed")]
    number, _ = await services.audit_log.head()
    return [Finding("audit", "good", f"{number} records, none changed")]


async def _check_notifications(services: Services) -> list[Finding]:
    """Report approvers who have no address."""
    missing = await services.addresses.unreached_approvers()
    if missing:
        names = _abbreviated(["requests without approvers (*)" if one == EVERYBODY else one for one in missing])
        return [Finding("addresses", "note", f"no address for {names}; 'osp reach WHO mail=ADDRESS' adds one")]
    return []


async def _check_approvers(services: Services) -> list[Finding]:
    """Report the approvers of open requests for whom no user can answer, such as misspelled names."""
    unknown = await services.addresses.unknown_approvers()
    advice = "check the names, or add users with 'osp user add'"
    problem = f"open requests name {_abbreviated(unknown)}, but no user can answer for them; {advice}"
    return [Finding("approvers", "note", problem)] if unknown else []


async def _check_guards(services: Services) -> list[Finding]:
    """Report guards that exclude nobody. List only the oldest few of each kind."""
    problems = await services.open_requests.problems()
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


async def _check_workers(client: Client) -> list[Finding]:
    alive = [worker for worker in await client.workers() if worker.status == "alive"]
    names = ", ".join(f"{worker.id} ({worker.runs} runs)" for worker in alive[:_MAX_LISTED])
    findings = [Finding("workers", "good" if alive else "note", f"{len(alive)} alive{f': {names}' if names else ''}")]
    for worker in alive:
        if worker.abandoned_threads and worker.problem is None:
            threads = f"abandoned threads: {worker.abandoned_threads}; its log names the steps that they still execute"
            findings.append(Finding("workers", "note", clean(f"{worker.id} ({worker.name}) has {threads}")))
    return findings


async def _check_runs(client: Client, stuck: list[RunSnapshot]) -> list[Finding]:
    """Count the unfinished runs, and add those that cannot continue to `stuck`."""
    count_by_status = Counter[str]()
    async for run in client.runs(status=_UNFINISHED_STATUSES):
        count_by_status[run.status.value] += 1
        if (run.stuck and not is_pause(run.stuck)) or run.damaged:
            stuck.append(run)
    counts = ", ".join(f"{count} {status}" for status, count in count_by_status.items())
    findings = [Finding("runs", "good", f"{count_by_status.total()} unfinished{f': {counts}' if counts else ''}")]
    if not stuck:
        findings.append(Finding("stuck", "good", "no stuck runs"))
    return findings


async def _check_requests(client: Client) -> list[Finding]:
    count_by_kind = Counter[str]()
    async for request in client.requests():
        count_by_kind[request.kind] += 1
    level: Level = "note" if count_by_kind["attention"] else "good"
    summary = ", ".join(f"{count_by_kind[kind]} {kind}" for kind in get_args(RequestKind))
    return [Finding("requests", level, f"open: {summary}; 'osp inbox' lists them")]


async def _check_incidents(services: Services, stuck: list[RunSnapshot]) -> list[Finding]:
    survey = await take_survey(services.database, is_thorough=True)
    incidents = find_incidents(survey)
    return [*_incident_findings(incidents, stuck), *_healthy_findings(survey, incidents)]


async def _check_unexplained(stuck: list[RunSnapshot]) -> list[Finding]:
    """Report the runs that are damaged, or behind a slot that does not come free by itself."""
    return [Finding("stuck", "bad", _describe_stuck(stuck))] if stuck else []


def _incident_findings(incidents: list[Incident], stuck: list[RunSnapshot]) -> Iterator[Finding]:
    """Report each incident with the runs that it explains, and remove those from `stuck`."""
    for incident in incidents:
        explained = incident.workflows if incident.kind in ("no-worker", "deadlock", "jammed") else ()
        if own := [run for run in stuck if run.workflow in explained and not run.damaged]:
            stuck[:] = [run for run in stuck if run.workflow not in explained or run.damaged]
            yield Finding("stuck", "bad", f"{clean(incident.summary)}; {_describe_stuck(own)} {label_of(incident)}")
        else:
            yield _finding_of(incident, line_of(incident))
        yield from (_finding_of(effect, f"as a result: {line_of(effect)}") for effect in incident.effects)


def _healthy_findings(survey: Survey, incidents: list[Incident]) -> Iterator[Finding]:
    """Report the schedules and webhooks that have no incident."""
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
