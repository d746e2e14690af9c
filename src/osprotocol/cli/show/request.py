"""Prints a request for `osp show REQUEST`.

The payload is never truncated, because this is where an approver reads it before voting.
"""

import sys
from typing import Any

from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._text.changes import changes_of, summary
from osprotocol._text.status import excluded_from, starters_text, vote_word
from osprotocol._values.attachments import attachments_in, with_documents_described
from osprotocol._values.json import encode
from osprotocol._values.large import preview_of
from osprotocol.cli.output import Exact, clean, instant, pretty, report_truncation, to_json, write, write_facts
from osprotocol.cli.record_tables import has_records, lines_with_tables, width_of
from osprotocol.protocol.request import Request


def write_request(request: Request) -> None:
    """Print a request's fields, its votes and delegations, and its whole payload. Empty fields are omitted."""
    # `request.large` is set if the answer is a large value, of which only a preview is printed.
    answer = request.answer if request.large is None else preview_of(encode(request.answer).encode())
    escalation = None
    if request.escalates_at:
        escalation = f"{', '.join(request.escalate_to)} from {instant(request.escalates_at)}"
    write_facts(
        {
            "Request": request.id,
            "Run": request.run_id,
            "Workflow": request.workflow,
            "Kind": request.kind,
            "Status": request.status,
            "Prompt": request.prompt,
            "Changed": summary(changes_of(request), limit=20),
            "Started by": starters_text(request.started_by),
            "Approvers": ", ".join(request.approvers),
            "Not by": ", ".join(excluded_from(request)),
            "Later also": escalation,
            "Needed": request.required_approvals if request.kind == "approval" else None,
            "Channels": ", ".join(request.channels),
            "Asked": instant(request.opened_at),
            "Expires": instant(request.expires_at) if request.expires_at else None,
            "Closed": instant(request.closed_at) if request.closed_at else None,
            # This identifies the revision shown. With `--seen`, a vote is rejected if the request has changed since.
            "Seen": request.seen,
            "Schema": to_json(request.schema_) if request.schema_ else None,
            # An interrupt is an input request that also accepts approve and reject.
            "Choices": "approve (True), reject (False), respond" if is_interrupt(request) else None,
            "Note": request.message,
            "Answer": None if request.answer is None else to_json(answer),
        }
    )
    _write_responses_and_delegations(request)
    if request.payload is not None:
        _write_payload("Payload:", request.payload)
    if attachments_in(request.payload):
        write(f"'osp download {request.id}' saves the files")
    if request.original is not None:
        _write_payload("Before it was changed:", request.original)
    report_truncation(request.id, "answer", request.large)


def _write_responses_and_delegations(request: Request) -> None:
    """Print a line for each response, and for each time the request was delegated or reassigned."""
    for response in request.responses:
        vote = vote_word(response)
        vote += f" for {clean(response.on_behalf_of)}" if response.on_behalf_of else ""
        write(f"{clean(response.by)} {vote} {instant(response.at)} {clean(response.reason or '')}".rstrip())
    for delegation in request.delegations:
        text = f"{delegation.by} asked {delegation.to} to answer"
        if delegation.reassigned:
            text = f"reassigned from {delegation.by} to {delegation.to}"
        write(clean(f"{text} {delegation.reason or ''}".rstrip()))


def _write_payload(heading: str, payload: Any) -> None:
    """Print a payload under a heading: with tables if it contains lists of objects, and otherwise as JSON or text."""
    readable = with_documents_described(payload)
    if has_records(readable):
        # `Exact` turns off the masking of passwords in URLs. `pretty`, below, masks them.
        write(Exact("\n".join([heading, *lines_with_tables(readable, width_of(sys.stdout))])))
    else:
        write(f"{heading}\n{pretty(payload)}")
