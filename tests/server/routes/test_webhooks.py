"""Webhooks over HTTP: admins manage them, and a secret is shown once."""

from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.receiving import Receiving
from tests.server.routes.samples import call, started
from tests.server.security.world import world

CI = {"name": "ci", "url": "https://ci.example.org/hooks", "events": ["run.*"]}


async def test_the_secret_is_in_the_first_answer_alone() -> None:
    """Not in the list, nor in the answer to a repeated request."""
    async with world() as made:
        first = await call(made, "admin", "POST", "/webhooks", json=CI, key="k")
        again = await call(made, "admin", "POST", "/webhooks", json=CI, key="k")
        assert first.json()["secret"].startswith("whsec_")
        assert (again.json()["secret"], again.json()["events"]) == (None, ["run.*"])
        rotated = (await call(made, "admin", "POST", "/webhooks/ci/rotate", key="r")).json()["secret"]
        assert rotated != first.json()["secret"]
        listed = await call(made, "admin", "GET", "/webhooks")
        assert "whsec_" not in listed.text
        kept = made.services.engine.store.loop_reader.rows("SELECT body FROM replies")
        assert "whsec_" not in str(kept)


async def test_a_webhook_is_switched_replayed_and_removed() -> None:
    """One that does not exist is not found."""
    async with world() as made:
        await call(made, "admin", "POST", "/webhooks", json=CI)
        await started(made, "api-count")
        assert (await call(made, "admin", "POST", "/webhooks/ci/off")).json()["offReason"] == "switched off by admin"
        waiting = (await call(made, "admin", "POST", "/webhooks/ci/on", json={"skip": False})).json()
        assert (waiting["offAt"], waiting["oldestAt"] is None) == (None, False)
        assert (await call(made, "admin", "POST", "/webhooks/ci/on", json={"skip": True})).json()["oldestAt"] is None
        body = {"since": "2020-01-01T00:00:00Z"}
        replayed = await call(made, "admin", "POST", "/webhooks/ci/replay", json=body)
        assert replayed.json()["oldestAt"] is not None
        assert (await call(made, "admin", "DELETE", "/webhooks/ci")).status_code == 204
        assert (await call(made, "admin", "DELETE", "/webhooks/ci")).json()["code"] == "webhook-not-found"


@pytest.mark.parametrize("person", ["viewer", "operator", "approver"])
async def test_only_admins_aim_webhooks(person: str) -> None:
    """A URL could lead anywhere."""
    async with world() as made:
        assert (await call(made, person, "POST", "/webhooks", json=CI)).status_code == 403
        assert (await call(made, person, "GET", "/webhooks")).status_code == 403


async def test_nobody_allows_an_address_inside_over_http() -> None:
    """Only a person on the server's machine does; the answer says how."""
    async with world() as made, Receiving() as inside:
        refused = await call(made, "admin", "POST", "/webhooks", json=CI | {"url": inside.url})
        assert (refused.status_code, "--private" in refused.text) == (400, True)
        url = f"https://127.0.0.1:{inside.port}/"
        assert (await call(made, "admin", "POST", "/webhooks", json=CI | {"url": url})).status_code == 200
        tested: dict[str, Any] = (await call(made, "admin", "POST", "/webhooks/ci/test")).json()
        assert (tested["ok"], "is not a public address" in tested["problem"]) == (False, True)
        assert inside.connections == 0


@pytest.mark.slow
async def test_the_age_of_what_waits_is_a_metric() -> None:
    """For each webhook."""
    async with world() as made:
        await call(made, "admin", "POST", "/webhooks", json=CI)
        await started(made, "api-count")
        await made.client.clock.advance(60)
        async with made.http("viewer") as http:
            text = (await http.get("/metrics")).text
        found = {family.name: family.samples for family in text_string_to_metric_families(text)}
        [sample] = found["osp_webhook_oldest_wait_seconds"]
        assert (sample.labels, sample.value >= 60) == ({"webhook": "ci"}, True)
