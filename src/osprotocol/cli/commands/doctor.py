"""The checks of `osp doctor`: first the database itself, then its workers, runs and services."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from datetime import timedelta
from typing import TYPE_CHECKING, get_args

from osprotocol._client.engine_access import engine_of
from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._store.doctor import Finding, Level
from osprotocol._text.status import is_pause
from osprotocol.cli.commands.queues import incidents
from osprotocol.cli.output import clean, duration, so_far
from osprotocol.cli.session import Session, services_of
from osprotocol.client import Client
from osprotocol.connect import require_postgres
from osprotocol.errors import NotSupportedError, OSProtocolError
from osprotocol.protocol.request import RequestKind
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.protocol.webhook import WebhookInfo

if TYPE_CHECKING:
    from osprotocol._services.services import Services
    from osprotocol._store.quorum import Problem

_MAX_LISTED = 5
_QUORUM_ADVICE = "; add approvers, or use 'osp reassign OLD NEW'"
_MAX_DELIVERY_LAG = timedelta(minutes=1)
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
            findings += [one async for one in _check_workers_and_runs(client)]
            findings += incidents(await engine_of(client).queues())
            findings += _check_schedules([one.info for one in await client.schedules()])
            findings += [_check_webhook(one) for one in await services.webhooks.all()]
            findings += [one async for one in _check_notifications(services)]
            findings += await _check_approvers(services)
            findings += _request_problems(await services.open_requests.problems())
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


def _check_schedules(schedules: list[ScheduleInfo]) -> list[Finding]:
    """Report the schedules that start no runs. Skipping is intended with ``overlap="skip"``, so it is only a note."""
    findings = [
        Finding("schedules", "note" if one.is_blocked else "bad", clean(f"{one.name} {one.warning}"))
        for one in schedules
        if one.warning is not None
    ]
    if schedules and not findings:
        paused = sum(one.paused_at is not None for one in schedules)
        findings.append(Finding("schedules", "good", f"{len(schedules) - paused} on time, {paused} paused"))
    return findings


def _check_webhook(info: WebhookInfo) -> Finding:
    """Report whether a webhook's messages are being delivered."""
    name = clean(info.name)
    since = "" if info.oldest_at is None else f"; messages wait for {duration(so_far(info.oldest_at))}"
    if info.off_at is not None:
        return Finding("webhook", "bad", f"{name}: {clean(info.off_reason)}{since}; 'osp webhook on {name}'")
    if info.failing_since is not None and info.failed:
        return Finding("webhook", "bad", f"{name}: {clean(info.failed[0].problem)}{since}; it is tried again")
    if info.oldest_at is not None and so_far(info.oldest_at) > _MAX_DELIVERY_LAG:
        return Finding("webhook", "bad", f"{name}{since}; start 'osp serve', which sends the messages")
    return Finding("webhook", "good", f"{name}: everything is delivered")


async def _check_notifications(services: Services) -> AsyncIterator[Finding]:
    """Report failing notification addresses, and approvers who have no address."""
    for reach in await services.addresses.all():
        for one in reach.failing:
            who, since = clean(reach.owner), duration(so_far(one.since))
            problem = f"{who} by {one.channel}: {clean(one.problem)}, for {since}"
            yield Finding("addresses", "bad", f"{problem}; 'osp reach {who} --test' tries again")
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


def _request_problems(problems: list[tuple[str, Problem]]) -> list[Finding]:
    """Report unreachable quorums, and guards that exclude nobody. List only the oldest few of each kind."""
    findings = []
    for kind in dict.fromkeys(problem.kind for _, problem in problems):
        ids_by_text: dict[str, list[str]] = {}
        for request_id, problem in problems:
            if problem.kind == kind:
                ids_by_text.setdefault(problem.text, []).append(request_id)
        level: Level = "bad" if kind == "quorum" else "note"
        check, advice = ("guards", "") if kind in ("four_eyes", "not_by") else ("quorum", _QUORUM_ADVICE)
        groups = list(ids_by_text.items())
        findings += [
            Finding(check, level, f"{_abbreviated(ids)}: {clean(text)}{advice}") for text, ids in groups[:_MAX_LISTED]
        ]
        if rest := sum(len(ids) for _, ids in groups[_MAX_LISTED:]):
            findings.append(Finding(check, level, f"and {rest} more requests like these"))
    return findings


def _abbreviated(names: list[str]) -> str:
    more = f" and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else ""
    return ", ".join(map(clean, names[:_MAX_LISTED])) + more


async def _check_workers_and_runs(client: Client) -> AsyncIterator[Finding]:
    workers = await client.workers()
    alive = [one for one in workers if one.status == "alive"]
    names = ", ".join(f"{one.id} ({one.runs} runs)" for one in alive[:_MAX_LISTED])
    yield Finding("workers", "good" if alive else "note", f"{len(alive)} alive{f': {names}' if names else ''}")
    for one in alive:
        if one.problem is not None:
            yield Finding("workers", "bad", clean(f"{one.id} ({one.name}) {one.problem}"))
        elif one.abandoned_threads:
            threads = f"abandoned threads: {one.abandoned_threads}; its log names the steps that they still execute"
            yield Finding("workers", "note", clean(f"{one.id} ({one.name}) has {threads}"))
    count_by_status, stuck = Counter[str](), list[RunSnapshot]()
    async for run in client.runs(status=_UNFINISHED_STATUSES):
        count_by_status[run.status.value] += 1
        if (run.stuck and not is_pause(run.stuck)) or run.damaged:
            stuck.append(run)
    counts = ", ".join(f"{count} {status}" for status, count in count_by_status.items())
    yield Finding("runs", "good", f"{count_by_status.total()} unfinished{f': {counts}' if counts else ''}")
    if stuck:
        reasons = "; ".join(f"{run.id}: {run.stuck or run.damaged}" for run in stuck[:_MAX_LISTED])
        more = f"; and {len(stuck) - _MAX_LISTED} more" if len(stuck) > _MAX_LISTED else ""
        yield Finding("stuck", "bad", f"{len(stuck)} stuck runs: {reasons}{more}")
    else:
        yield Finding("stuck", "good", "no stuck runs")
    count_by_kind = Counter[str]()
    async for request in client.requests():
        count_by_kind[request.kind] += 1
    level: Level = "note" if count_by_kind["attention"] else "good"
    summary = ", ".join(f"{count_by_kind[kind]} {kind}" for kind in get_args(RequestKind))
    yield Finding("requests", level, f"open: {summary}; 'osp inbox' lists them")
