"""Webhook payloads: the few facts about an event that leave the server."""

from __future__ import annotations

from osprotocol._foundation.clock import to_iso
from osprotocol._services.journal_cursor import EventHeader, read_event
from osprotocol._services.webhooks.outbox import Delivery
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode_or, encode


def delivery_of(reader: Reader, header: EventHeader, server_url: str) -> Delivery | None:
    """Return the delivery for an event; None if its run was deleted, or inherited the request from another run."""
    runs, event = reader.rows_for_display("named_run", (header.run,)), read_event(reader, header)
    if not runs or event is None:
        return None
    [(run_id, workflow)] = runs
    data = {"runId": run_id, "workflow": workflow, "number": header.number, "status": event.status}
    request = decode_or(event.value, dict, {}) if event.type.startswith("request.") else {}
    path = f"/runs/{run_id}"
    if "requestId" in request:
        if request["requestId"].rpartition("-")[0] != run_id:
            return None
        data |= {"requestId": request["requestId"], "kind": event.name, "outcome": request.get("outcome")}
        path = f"/requests/{request['requestId']}"
    body = encode_payload(event.type, event.at, data | {"url": server_url + path})
    return Delivery(header.id, header.run, f"{run_id}-{header.number}", event.at, body)


def encode_payload(event_type: str, at: int, data: dict[str, object]) -> str:
    """Return the body of a webhook request."""
    return encode({"type": event_type, "timestamp": to_iso(at), "data": data})
