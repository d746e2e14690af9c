"""The checks of `osp doctor`. The command itself is in `maintenance.py`, and calls `check_everything`.

There are two stages. First the store's own doctor examines the database without a client, because connecting would
create or upgrade it. If the database is fit to open, a client then checks its workers, runs, requests, incidents and
accounts.

Each check returns findings with the level ``good``, ``note`` or ``bad``; any ``bad`` one makes the exit code 1. An
incident is one cause of work not happening, such as a workflow without a worker; `_services/incidents/` detects them.
A `Finding` is made of the check's name, the level and a text.

To add a check of the second stage, yield it from `_client_checks`, with the tables that it reads.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from typing import NamedTuple, get_args

from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._services.incidents.health_snapshot import HealthSnapshot, take_health_snapshot
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._store.doctor import Finding, Level, not_checked
from osprotocol._text.format import count
from osprotocol._text.status import is_pause
from osprotocol.cli.commands.queues import incident_label, incident_line
from osprotocol.cli.output import clean
from osprotocol.cli.session import Session, services_of
from osprotocol.client import Client
from osprotocol.connect import require_postgres
from osprotocol.errors import NotSupportedError, OSProtocolError
from osprotocol.protocol.request import RequestKind
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
lazy from osprotocol._services.services import Services
lazy from osprotocol._sqlite.doctor import examine

_MAX_LISTED = 5
_CHECK_NAME_BY_INCIDENT_KIND = {
    "worker": "workers",
    "limited": "backlog",
    "schedule": "schedules",
    "unanswerable": "quorum",
    "notification": "addresses",
}
"""The check name in the findings for each kind of incident. Other kinds use their own name.

These names are older than the kinds, and stay because they are part of the ``--json`` output.
"""
_INCIDENT_KINDS_THAT_STOP_RUNS = ("no-worker", "deadlock", "jammed")
_UNFINISHED_STATUSES = tuple(status for status in RunStatus if status not in FINAL_STATUSES)
_CHECKS_NEEDED_TO_OPEN = ("sqlite", "filesystem", "server", "schema", "integrity")
"""The checks of the first stage. If one of them is ``bad``, no client is opened."""
_TABLES_READ_TO_OPEN = ("migrations", "journal", "runs", "settings", "workers", "step_slots")
"""The tables that a client reads when it connects."""
_CLIENT_CHECKS_TEXT = "workers, runs, requests, incidents and accounts"
"""Describes the second stage, for the message that it was skipped."""


class _Check(NamedTuple):
    """A check of the second stage, which needs a client.

    Attributes:
        name: the name under which a failure to run the check is reported.
        run: performs the check and returns its findings.
        tables: the tables that the check reads; None if it reads nearly all. It is skipped if one of them is locked.
    """

    name: str
    run: Callable[[], Awaitable[list[Finding]]]
    tables: tuple[str, ...] | None


class _StuckRunChecks:
    """The three checks that together report each stuck run once. Call them in the order of their definitions.

    A run is *stuck* if it is damaged, or cannot continue for a reason other than a pause. The checks are separate, so
    that a locked table or an error skips only one of them.
    """

    def __init__(self, client: Client, services: Services) -> None:
        self._client = client
        self._services = services
        self._unreported: list[RunSnapshot] = []
        """The stuck runs that `check_runs` has found, and that no finding has mentioned yet."""

    async def check_runs(self) -> list[Finding]:
        """Count the unfinished runs, and collect the stuck ones for the later checks."""
        count_by_status = Counter[str]()
        async for run in self._client.runs(status=_UNFINISHED_STATUSES):
            count_by_status[run.status.value] += 1
            # `run.stuck` is the reason why a run does not continue. A paused queue or workflow is deliberate.
            if (run.stuck and not is_pause(run.stuck)) or run.damaged:
                self._unreported.append(run)
        counts = ", ".join(f"{number} {status}" for status, number in count_by_status.items())
        findings = [Finding("runs", "good", _with_details(f"{count_by_status.total()} unfinished", counts))]
        if not self._unreported:
            findings.append(Finding("stuck", "good", "no stuck runs"))
        return findings

    async def check_incidents(self) -> list[Finding]:
        """Report each incident with its effects and the stuck runs that it explains, then what is healthy."""
        # The snapshot holds the facts that are read from the database. `find_incidents` applies the rules to them.
        health = await take_health_snapshot(self._services.database, is_thorough=True)
        incidents = find_incidents(health)
        findings = []
        for incident in incidents:
            if explained_runs := self._take_runs_explained_by(incident):
                text = f"{clean(incident.summary)}; {_describe_stuck(explained_runs)} {incident_label(incident)}"
                findings.append(Finding("stuck", "bad", text))
            else:
                findings.append(_finding_of(incident, incident_line(incident)))
            # An effect is another incident that this incident causes.
            findings += [_finding_of(effect, f"as a result: {incident_line(effect)}") for effect in incident.effects]
        return [*findings, *_healthy_findings(health, incidents)]

    async def check_unexplained(self) -> list[Finding]:
        """Report the stuck runs that no incident explains.

        These runs are damaged, or wait for a slot of a limit that will not become free by itself.
        """
        return [Finding("stuck", "bad", _describe_stuck(self._unreported))] if self._unreported else []

    def _take_runs_explained_by(self, incident: Incident) -> list[RunSnapshot]:
        """Remove and return the unreported runs that an incident stops, except the damaged ones."""
        stopped_workflows = incident.workflows if incident.kind in _INCIDENT_KINDS_THAT_STOP_RUNS else ()

        def is_explained(run: RunSnapshot) -> bool:
            return (run.workflow in stopped_workflows or run.id in incident.run_ids) and not run.damaged

        explained_runs = [run for run in self._unreported if is_explained(run)]
        self._unreported = [run for run in self._unreported if not is_explained(run)]
        return explained_runs


async def check_everything(session: Session) -> list[Finding]:
    """Run every check that can run, and return the findings in order. Skipped checks are reported in findings too."""
    findings = await asyncio.to_thread(lambda: list(_check_database(session)))
    if [finding.check for finding in findings] == ["server"]:
        return findings  # The PostgreSQL server cannot be reached.
    if reason := _reason_not_to_open(findings):
        return [*findings, Finding("opening", "note", f"not checked: {_CLIENT_CHECKS_TEXT}; {reason}")]
    try:
        if lock := await _find_lock(session, _TABLES_READ_TO_OPEN):
            return [*findings, not_checked("opening", f"{_CLIENT_CHECKS_TEXT}; {lock}")]
        async with session.connect() as client:
            for check in _client_checks(client):
                findings += await _run_check(session, check)
    except OSProtocolError as error:
        findings.append(Finding("opening", "bad", str(error)))
    return findings


def _reason_not_to_open(findings: list[Finding]) -> str | None:
    """Return why no client may connect, given the findings about the database; None if connecting is safe."""
    level_by_check = {finding.check: finding.level for finding in findings}
    for check in _CHECKS_NEEDED_TO_OPEN:
        if level_by_check.get(check) == "bad":
            return f"first correct '{check}'"
    # The database is missing or outdated. A diagnosis must not change it.
    if level_by_check.get("schema") != "good":
        return "that would create or upgrade the database"
    return None


def _client_checks(client: Client) -> Iterator[_Check]:
    """Yield the checks of the second stage, in the order in which they run."""
    services = services_of(client)
    stuck_run_checks = _StuckRunChecks(client, services)
    run_tables = (*_TABLES_READ_TO_OPEN, "requests", "large_values", "step_waits", "step_limits")
    run_and_account_tables = (*run_tables, "users", "tokens", "addresses", "reach", "devices", "inboxes")
    # Only PostgreSQL has no path. For SQLite, the first stage has already verified the audit log.
    if services.database.path is None:
        yield _Check("audit", lambda: _check_audit_log(services), ("audit", "audit_texts", "settings"))
    yield _Check("workers", lambda: _check_workers(client), ("workers", "runs"))
    yield _Check("runs", stuck_run_checks.check_runs, run_tables)
    yield _Check("requests", lambda: _check_requests(client), run_and_account_tables)
    # None means nearly all tables. The next check reads none, since it only reports what the two before it found.
    yield _Check("incidents", stuck_run_checks.check_incidents, tables=None)
    yield _Check("stuck", stuck_run_checks.check_unexplained, tables=())
    yield _Check("addresses", lambda: _check_notifications(services), run_and_account_tables)
    yield _Check("approvers", lambda: _check_approvers(services), run_and_account_tables)
    yield _Check("guards", lambda: _check_guards(services), run_and_account_tables)


async def _run_check(session: Session, check: _Check) -> list[Finding]:
    """Run one check and return its findings. A locked table or an error becomes a "not checked" finding."""
    try:
        if lock := await _find_lock(session, check.tables):
            return [not_checked(check.name, lock)]
        return await check.run()
    except OSProtocolError as error:
        return [not_checked(check.name, error)]
    except Exception as error:  # noqa: BLE001 - damaged rows can raise anything, and must not hide the other checks
        return [not_checked(check.name, f"unexpected {type(error).__name__}: {error}")]


async def _find_lock(session: Session, tables: tuple[str, ...] | None) -> str | None:
    """Describe a lasting lock on one of the tables; return None if there is none, or the database is SQLite.

    A PostgreSQL client would wait for such a lock without a timeout, and `osp doctor` would hang.
    """
    if not session.is_postgres:
        return None
    from osprotocol._postgres.doctor import find_lasting_lock

    return await asyncio.to_thread(find_lasting_lock, session.address or "", tables)


def _check_database(session: Session) -> Iterator[Finding]:
    """Check the database itself, without connecting a client."""
    if session.is_postgres:
        require_postgres()
        from osprotocol._postgres.doctor import examine as examine_server

        return examine_server(session.address or "")
    path = session.database()
    if path is None:
        raise NotSupportedError("doctor", "http", "use --db on the server's machine")
    return examine(path)


async def _check_audit_log(services: Services) -> list[Finding]:
    tampered_number = await services.audit_log.verify()
    if tampered_number is not None:
        return [Finding("audit", "bad", f"record {tampered_number} of the audit log was changed or removed")]
    record_count, _ = await services.audit_log.head()
    return [Finding("audit", "good", f"{count(record_count, 'record')}, none changed")]


async def _check_notifications(services: Services) -> list[Finding]:
    """Report approvers who have no address."""
    # An address is where a person gets notifications, such as an e-mail address.
    unreachable = await services.addresses.unreached_approvers()
    if unreachable:
        names = _abbreviated(
            ["requests without approvers (*)" if approver == EVERYBODY else approver for approver in unreachable]
        )
        return [Finding("addresses", "note", f"no address for {names}; 'osp reach WHO mail=ADDRESS' adds one")]
    return []


async def _check_approvers(services: Services) -> list[Finding]:
    """Report the approvers of open requests for whom no user can answer, such as misspelled names."""
    unknown = await services.addresses.unknown_approvers()
    advice = "check the names, or add users with 'osp user add'"
    problem = f"open requests name {_abbreviated(unknown)}, but no user can answer for them; {advice}"
    return [Finding("approvers", "note", problem)] if unknown else []


async def _check_guards(services: Services) -> list[Finding]:
    """Report the open requests whose guard has no effect. Only the oldest few problems of each kind are listed.

    A guard is an option that excludes people from approving: ``four_eyes`` excludes those who started the run, and
    ``not_by`` those that it names.
    """
    problems = await services.open_requests.problems()
    findings = []
    for kind in ("four_eyes", "not_by"):
        request_ids_by_text: dict[str, list[str]] = {}
        for request_id, problem in problems:
            if problem.kind == kind:
                request_ids_by_text.setdefault(problem.text, []).append(request_id)
        texts_with_request_ids = list(request_ids_by_text.items())
        findings += [
            Finding("guards", "note", f"{_abbreviated(request_ids)}: {clean(text)}")
            for text, request_ids in texts_with_request_ids[:_MAX_LISTED]
        ]
        if unlisted_count := sum(len(request_ids) for _, request_ids in texts_with_request_ids[_MAX_LISTED:]):
            findings.append(Finding("guards", "note", f"and {unlisted_count} more requests like these"))
    return findings


def _abbreviated(names: list[str]) -> str:
    """Join the first few names with commas, and count the rest, as in "a, b, c, d, e and 3 more"."""
    more = f" and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else ""
    return ", ".join(map(clean, names[:_MAX_LISTED])) + more


def _with_details(summary: str, details: str) -> str:
    return f"{summary}: {details}" if details else summary


async def _check_workers(client: Client) -> list[Finding]:
    """List the live workers, and report those with abandoned threads, which still execute steps that were given up."""
    alive = [worker for worker in await client.workers() if worker.status == "alive"]
    names = ", ".join(f"{worker.id} ({count(worker.runs, 'run')})" for worker in alive[:_MAX_LISTED])
    findings = [Finding("workers", "good" if alive else "note", _with_details(f"{len(alive)} alive", names))]
    for worker in alive:
        if worker.abandoned_threads and worker.problem is None:
            threads = f"abandoned threads: {worker.abandoned_threads}; its log names the steps that they still execute"
            findings.append(Finding("workers", "note", clean(f"{worker.id} ({worker.name}) has {threads}")))
    return findings


async def _check_requests(client: Client) -> list[Finding]:
    """Count the open requests by kind. The finding is a ``note`` if any run needs attention."""
    count_by_kind = Counter[str]()
    async for request in client.requests():
        count_by_kind[request.kind] += 1
    level: Level = "note" if count_by_kind["attention"] else "good"
    summary = ", ".join(f"{count_by_kind[kind]} {kind}" for kind in get_args(RequestKind))
    return [Finding("requests", level, f"open: {summary}; 'osp inbox' lists them")]


def _healthy_findings(health: HealthSnapshot, incidents: list[Incident]) -> Iterator[Finding]:
    """Report the schedules and webhooks that have no incident."""
    if health.schedules and not any(schedule.warning for schedule in health.schedules):
        paused_count = sum(schedule.paused_at is not None for schedule in health.schedules)
        yield Finding("schedules", "good", f"{len(health.schedules) - paused_count} on time, {paused_count} paused")
    for webhook in health.webhooks:
        if not any((incident.kind, incident.subject) == ("webhook", webhook.name) for incident in incidents):
            yield Finding("webhook", "good", f"{clean(webhook.name)}: everything is delivered")


def _finding_of(incident: Incident, text: str) -> Finding:
    check_name = _CHECK_NAME_BY_INCIDENT_KIND.get(incident.kind, incident.kind)
    return Finding(check_name, "bad" if incident.fails_doctor else "note", text)


def _describe_stuck(runs: list[RunSnapshot]) -> str:
    """Return the number of stuck runs, followed by the first few of them, grouped by reason."""
    ids_by_reason: dict[str | None, list[str]] = {}
    for run in runs[:_MAX_LISTED]:
        ids_by_reason.setdefault(run.stuck or run.damaged, []).append(run.id)
    reasons = "; ".join(f"{', '.join(ids)}: {reason}" for reason, ids in ids_by_reason.items())
    more = f"; and {len(runs) - _MAX_LISTED} more" if len(runs) > _MAX_LISTED else ""
    noun = "runs" if len(runs) > 1 else "run"
    return f"{len(runs)} stuck {noun}: {reasons}{more}"
