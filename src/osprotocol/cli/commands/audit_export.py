"""`osp audit export`, which prints the decided requests of a period as NDJSON or CSV.

A `Decision` is one closed request with its votes. Unlike the other audit commands, which are in `accounts.py`, this one
also works with the URL of a server. `_text/audit_files.py` has the two formats.
"""

import sys
from collections.abc import AsyncIterator
from datetime import datetime
from typing import Annotated, Literal

import typer

from osprotocol._client.engine_access import engine_of
from osprotocol.cli.commands.accounts import audit
from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import say, writing_output
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.values import is_duration, parse_past_time
lazy from osprotocol._engine.engine import EmbeddedEngine
lazy from osprotocol._http.engine import HttpEngine
lazy from osprotocol._http.updates import load
lazy from osprotocol._services.audit_export import read_decisions
lazy from osprotocol._text.audit_files import DELIMITERS, as_csv, as_ndjson, parse_period_bound
lazy from osprotocol.client import Client
lazy from osprotocol.protocol.audit import Decision


@command("export", audit)
async def audit_export(
    session: Session,
    since: Annotated[
        str | None,
        typer.Option("--since", metavar="TIME", help="From this day or time on, or for a duration such as 30d."),
    ] = None,
    until: Annotated[
        str | None, typer.Option("--until", metavar="TIME", help="Up to the end of this day, or before this time.")
    ] = None,
    format: Annotated[
        Literal["ndjson", "csv"],
        typer.Option(
            "--format",
            metavar="FORMAT",
            case_sensitive=False,
            help="ndjson has a line for each request, csv a row for each vote.",
        ),
    ] = "ndjson",
    delimiter: Annotated[
        str | None,
        typer.Option(
            "--delimiter", metavar="CHARACTER", help="For csv: ',' by default, or ';' as German Excel expects."
        ),
    ] = None,
) -> None:
    """Print the requests that were decided in a period, with question, payloads and voters.

    Dates and times without a zone are in the time zone of this machine. Secrets are redacted. Of a deleted run, only
    the votes are left.
    """
    if delimiter is not None and (format != "csv" or delimiter not in DELIMITERS):
        raise CommandError("--delimiter must be ',' or ';', and needs --format csv")
    if session.json and format == "csv":
        raise CommandError("--json and --format csv contradict each other; use one of them")
    start, end = _parse_bound(since, "--since"), _parse_bound(until, "--until")
    if start is not None and end is not None and start >= end:
        raise CommandError("--since must be before --until")
    count = 0

    async def counted(decisions: AsyncIterator[Decision]) -> AsyncIterator[Decision]:
        nonlocal count
        async for decision in decisions:
            count += 1
            yield decision

    async with session.connect() as client:
        decisions = counted(await _read_decisions(client, start, end))
        # Without a zone, times are in that of this machine.
        chunks = as_csv(decisions, delimiter or ",", zone=None) if format == "csv" else as_ndjson(decisions)
        async for chunk in chunks:
            with writing_output():
                # Write bytes, to bypass the platform's encoding and newline translation.
                sys.stdout.buffer.write(chunk)
                sys.stdout.buffer.flush()
    if not session.json:
        period = "".join(
            f" {word} {at.astimezone().isoformat(' ', 'seconds')}"
            for word, at in (("from", start), ("before", end))
            if at
        )
        say(f"exported {count} {'request' if count == 1 else 'requests'}{period}")


def _parse_bound(text: str | None, option: str) -> datetime | None:
    """Parse the value of ``--since`` or ``--until``; return None if the option was not given.

    A duration such as ``30d`` means that long ago. A date or time without a zone is in the local time zone, and a date
    for ``--until`` includes that whole day.
    """
    if text is None:
        return None
    if is_duration(text):
        return parse_past_time(text, option)
    return parse_period_bound(text, option, zone=None, is_end=option == "--until")


async def _read_decisions(client: Client, since: datetime | None, until: datetime | None) -> AsyncIterator[Decision]:
    """Return an iterator over the decisions of a period. A bound of None leaves that side open.

    A database is read while the caller iterates. A server returns all decisions in one response.
    """
    engine = engine_of(client)
    if isinstance(engine, EmbeddedEngine):
        return read_decisions(engine.database, since, until)
    assert isinstance(engine, HttpEngine), "there are no other engines"
    period = {"since": since and since.isoformat(), "until": until and until.isoformat()}
    page = await engine.transport.get("/audit/decisions", period)

    async def received() -> AsyncIterator[Decision]:
        for item in page["items"]:
            yield load(Decision, item)

    return received()
