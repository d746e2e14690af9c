"""Values as people type them, in Python and over HTTP."""

import datetime as dt
import uuid
from zoneinfo import ZoneInfo

import httpx2
import pytest

from osprotocol import errors as e
from osprotocol import step, testing
from osprotocol.context import Context
from osprotocol.errors import InvalidOptionError
from tests.http.servers import defined, echo, site


async def due(ctx: Context) -> str:
    return str(await ctx.wait_for_input("Due?", dt.date))


async def test_a_body_may_have_a_byte_order_mark_and_a_query_any_case():
    async with defined(echo) as workflow, site() as there:
        headers = {"authorization": f"Bearer {await there.token()}", "content-type": "application/json"}
        async with httpx2.AsyncClient(base_url=f"{there.served.url}/api/v1", headers=headers, trust_env=False) as http:
            for encoding in ("utf-8", "utf-8-sig"):
                body = f'{{"workflow": "{workflow.name}", "input": {{"value": "Zoë"}}}}'.encode(encoding)
                run_id = (await http.post("/runs", content=body)).json()["id"]
                assert await (await there.client.get(run_id.upper())).result == "Zoë"
            assert (await http.get(f"/runs/{run_id.upper()}")).json()["id"] == run_id
            found = await http.get("/runs", params={"status": "Completed", "startedBefore": "20991231"})
            assert len(found.json()["items"]) == 2


@pytest.mark.slow
async def test_an_answer_that_is_no_date_is_rejected_at_once():
    async with defined(due) as workflow, site() as there:
        execution = await there.client.start(workflow)
        async for event in execution.events():
            if event.type == "request.opened":
                with pytest.raises(e.InvalidAnswerError, match="must be a date"):
                    await execution.respond("31.01.2031")
                await execution.respond("2031-01-31")
        assert await execution.result == "2031-01-31"


async def test_a_schedule_is_stored_in_the_spelling_of_the_releases():
    async with defined(echo) as workflow, site() as there:
        typed = (("@Daily", "europe/berlin"), ("Every 1h 30m", ZoneInfo("Asia/Tokyo")), ("*/60 * * * *", "utc"))
        made = [await there.client.schedule("s", rule, workflow.create_run(1), zone=zone) for rule, zone in typed]
        stored = [("@daily", "Europe/Berlin"), ("every 5400", "Asia/Tokyo"), ("*/60 * * * *", "UTC")]
        assert [(one.info.rule, one.info.zone) for one in made] == stored


async def test_a_cron_step_beyond_its_field_is_rejected():
    async with defined(echo) as workflow, site() as there:
        with pytest.raises(InvalidOptionError, match="not every 90 minutes; for an interval, use the rule 'every 90m'"):
            await there.client.schedule("s", "*/90 * * * *", workflow.create_run(1))


async def test_a_uuid_is_a_key_and_text_with_a_unit_is_a_duration():
    key = uuid.UUID(int=7)
    async with defined(echo) as workflow, testing.connect():
        first = await workflow.with_options(key=key, timeout="5min").start(1)
        assert first.id == (await workflow.with_options(key=str(key), timeout=300).start(1)).id
        assert workflow.with_options(timeout="5min").run_options.timeout.ms == 300_000


async def test_a_gate_on_an_ended_run_names_its_status():
    async with defined(echo) as workflow, testing.connect():
        execution = await workflow.start(1)
        await execution.result
        with pytest.raises(e.InvalidTransitionError, match="because it is completed"):
            await execution.wait_for_input("More?")


async def test_a_step_cannot_be_started():
    async with testing.connect() as client:
        with pytest.raises(e.InvalidOptionError, match="decorate it with @task"):
            await client.start(step(name="only-a-step")(lambda: None))
