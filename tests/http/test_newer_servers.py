"""Today's client with a server of a later version."""

import json

import pytest
from pydantic import ValidationError

from osprotocol import __version__
from osprotocol._http.problems import error_from_problem
from osprotocol._http.updates import load
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import Event
from osprotocol.protocol.http import StartBody
from osprotocol.protocol.snapshot import RunSnapshot
from tests.http.servers import site

AT = "2026-01-01T00:00:00Z"
RUN = {"id": "a", "workflow": "w", "status": "failed", "createdAt": AT, "updatedAt": AT}
NEW = {"addedLater": {"a": 1}}


def test_unknown_fields_are_ignored_at_every_depth():
    wait = {"kind": "input", "since": AT}
    newer = RUN | NEW | {"waitingOn": [wait | NEW, wait | NEW], "progress": NEW, "spending": dict(NEW)}
    assert load(RunSnapshot, newer) == load(RunSnapshot, RUN | {"waitingOn": [wait, wait], "spending": {}})


def test_user_data_keeps_all_its_fields():
    run = load(RunSnapshot, RUN | {"error": {"type": "E", "message": "", "details": NEW} | NEW})
    assert run.error.details == NEW


def test_a_wrong_value_beside_an_unknown_field_is_an_error():
    with pytest.raises(ValidationError, match=r"progress\.total"):
        load(RunSnapshot, RUN | {"progress": {"total": "many"} | NEW})


def test_an_event_of_an_unknown_type_is_passed_on():
    event = load(Event, {"runId": "a", "number": 1, "cursor": 1, "type": "run.teleported", "at": AT})
    assert event.to_wire()["type"] == "run.teleported"


def test_an_error_with_more_facts_keeps_its_class():
    error = error_from_problem({"code": "run-not-found", "facts": ["a", "added later"]} | NEW, "server")
    assert isinstance(error, RunNotFoundError)


def test_a_request_body_with_an_unknown_field_is_rejected():
    with pytest.raises(ValidationError, match="addedLater"):
        StartBody.model_validate_json(json.dumps({"workflow": "w", "options": {"retry": NEW}}))


async def test_the_client_sends_its_version():
    async with site() as made:
        agents, app = [], made.served.app.middleware_stack

        async def noting(scope, receive, send):
            agents.append(dict(scope["headers"])[b"user-agent"].decode())
            await app(scope, receive, send)

        made.served.app.middleware_stack = noting
        await made.client.runs()
        assert agents == [f"osprotocol/{__version__}"]
