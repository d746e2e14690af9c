"""Builds the JSON body that an outgoing webhook posts for an event.

A payload has only ids, names, the status or outcome, and a link. No inputs, results or answers leave the server this
way.
"""

from osprotocol._foundation.clock import to_iso
from osprotocol._services.journal_cursor import EventHeader, read_event
from osprotocol._services.webhooks.outbox import Delivery
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode_or, encode


def delivery_of(reader: Reader, header: EventHeader, server_url: str) -> Delivery | None:
    """Return the delivery for an event.

    The result is None if the event's run was deleted, or if the event is about a request that the run has inherited
    from another run.
    """
    run_rows, event = reader.rows_for_display("named_run", (header.run,)), read_event(reader, header)
    if not run_rows or event is None:
        return None
    [(run_id, workflow)] = run_rows
    data = {"runId": run_id, "workflow": workflow, "number": header.number, "status": event.status}
    request_data = decode_or(event.value, dict, {}) if event.type.startswith("request.") else {}
    path = f"/runs/{run_id}"
    if "requestId" in request_data:
        # A request's id begins with the id of the run that opened it.
        if request_data["requestId"].rpartition("-")[0] != run_id:
            return None
        data |= {"requestId": request_data["requestId"], "kind": event.name, "outcome": request_data.get("outcome")}
        path = f"/requests/{request_data['requestId']}"
    body = encode_payload(event.type, event.at, data | {"url": server_url + path})
    return Delivery(header.id, header.run, f"{run_id}-{header.number}", event.at, body)


def encode_payload(event_type: str, at: int, data: dict[str, object]) -> str:
    """Return the body of a webhook request."""
    return encode({"type": event_type, "timestamp": to_iso(at), "data": data})
