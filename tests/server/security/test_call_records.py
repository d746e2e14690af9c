"""The records of tool calls hold results, so they are shown and kept like the results of steps."""

import json

import pytest

from osprotocol import connect
from osprotocol._values.redaction import MASK
from tests.server.security.call_records import SIZES, TOKEN, back_up_a_retry, recording
from tests.server.security.world import world

pytestmark = pytest.mark.slow


async def record_of(http, run):
    events = (await http.get(f"/api/v1/runs/{run}/events")).json()["items"]
    return next(one for one in events if one["type"] == "patch.taken")


async def failed_run(it, size):
    execution = await it.client.start(recording, size)
    await execution.wait()
    return execution.id


@pytest.mark.parametrize("size", SIZES)
async def test_a_viewer_sees_no_value_of_a_record(size):
    async with world() as it, it.http("viewer") as http:
        run, browser = await failed_run(it, size), await it.browser("viewer")
        for answer in (
            await http.get("/api/v1/events"),
            await http.get(f"/api/v1/runs/{run}/events"),
            await http.get(f"/api/v1/runs/{run}/events", headers={"Accept": "text/event-stream", "Last-Event-ID": "0"}),
            await browser.get(f"/runs/{run}?tab=events"),
        ):
            assert "osprotocol call" in answer.text
            assert "canary" not in answer.text
        await browser.aclose()
        if size > SIZES[0]:
            digest = (await record_of(http, run))["large"]["digest"]
            assert (await http.get(f"/api/v1/runs/{run}/values/{digest}")).status_code == 403


@pytest.mark.parametrize(("role", "size"), list(zip(("operator", "approver", "admin"), SIZES, strict=True)))
async def test_other_roles_read_a_whole_record_without_its_tokens(role, size):
    async with world() as it, it.http(role) as http:
        event = await record_of(http, run := await failed_run(it, size))
        assert TOKEN not in json.dumps(event)
        if size == SIZES[-1]:
            event["data"] = (await http.get(f"/api/v1/runs/{run}/values/{event['large']['digest']}")).json()
    assert event["data"] == {"result": {"pin": "canary", "note": MASK, "text": "x" * size}, "key": "k"}


async def test_the_timeline_and_the_steps_leave_records_out():
    async with world() as it:
        run, browser = await failed_run(it, 10), await it.browser("operator")
        for path in (f"/runs/{run}", f"/runs/{run}?step=1", f"/api/v1/runs/{run}/steps"):
            text = (await browser.get(path)).text
            assert "use_tool" in text
            assert "osprotocol call" not in text
        await browser.aclose()


async def test_a_large_record_survives_retry_prune_and_backup(tmp_path):
    run = await back_up_a_retry(tmp_path)
    async with connect(tmp_path / "backup.db") as client:
        execution = await client.get(run)
        await execution.attend(lambda request: request.respond("retry"))  # a restored run asks first
        assert await execution.result == SIZES[-1]
