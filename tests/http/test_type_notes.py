"""Values keep their types through a gateway that rewrites JSON."""

import asyncio
import json
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any

import httpx2
import pytest
from pydantic import BaseModel, Field

from osprotocol import Context
from osprotocol import errors as e
from osprotocol._http.bodies import start_body
from osprotocol._values.notes_field import values_with_metadata, with_notes
from tests.http.gateway import behind_gateway
from tests.http.servers import Site, defined, site
from tests.values.journeys import carried


class Paid(BaseModel):
    cents: int


class Declined(BaseModel):
    cents: int


class Vault(BaseModel):
    dates: dict[str, Any] = Field(json_schema_extra={"writeOnly": True})


Outcomes = dict[str, Paid | Declined]
OUTCOMES: Outcomes = {"zoë/1": Declined(cents=5), "ann": Paid(cents=5), "bob": Paid(cents=6)}
UNDECLARED = {"z": Decimal("1.50"), "a": date(2027, 1, 1), "m": {2: "x", "1": (1,)}}


async def settle(ctx: Context, outcomes: Outcomes) -> Outcomes:
    return outcomes


async def idle(ctx: Context) -> None:
    await ctx.wait_for_message("end")


async def request(here: Site, path: str, body: bytes | None = None, person: str = "ann") -> httpx2.Response:
    headers = {"Authorization": f"Bearer {await here.token(person)}", "Content-Type": "application/json"}
    async with httpx2.AsyncClient(base_url=f"{here.served.url}/api/v1", headers=headers, trust_env=False) as http:
        return await http.request("POST" if body else "GET", path, content=body, headers={"Idempotency-Key": "one"})


@pytest.mark.parametrize("route", ["input", "message", "answer", "edit"])
async def test_a_run_receives_the_classes_that_were_sent(route):
    async with behind_gateway() as here:
        assert await carried(here.client, route, list[Outcomes], [OUTCOMES]) == (True, False)


@pytest.mark.parametrize("size", [1, 70_000, 1_100_000])
async def test_a_result_of_any_size_keeps_its_classes(size):
    outcomes = OUTCOMES | {"k" * size: Declined(cents=1)}
    async with defined(settle) as workflow, behind_gateway() as here:
        assert await (await here.client.start(workflow, outcomes)).result == outcomes


async def test_each_of_many_inputs_keeps_its_classes():
    inputs = [OUTCOMES, {}, {"eve": Declined(cents=1)}]
    async with defined(settle) as workflow, behind_gateway() as here:
        run_ids = await here.client.start_many(workflow, inputs)
        assert [await (await here.client.get(run_id, workflow)).result for run_id in run_ids] == inputs


async def test_the_input_of_a_schedule_keeps_its_classes():
    day = datetime(2020, 1, 1, 12, tzinfo=UTC)
    async with defined(settle) as workflow, behind_gateway() as here:
        schedule = await here.client.schedule("daily", "@daily", workflow.create_run(OUTCOMES))
        [run_id] = await schedule.backfill(day, day + timedelta(days=1))
        assert await (await here.client.get(run_id, workflow)).result == OUTCOMES


async def test_a_call_its_reply_and_the_state_keep_their_classes():
    async def converse(ctx: Context) -> bool:
        ctx.publish(found=UNDECLARED)
        call = await ctx.wait_for_call("settle", Outcomes)
        call.reply(UNDECLARED)
        return call.value == OUTCOMES

    async with defined(converse) as workflow, behind_gateway() as here:
        run = await here.client.start(workflow)
        assert await run.call("settle", OUTCOMES) == UNDECLARED
        assert await run.result
        assert await run.state() == {"found": UNDECLARED}


@pytest.mark.parametrize("kind", ["answer", "large answer", "payload", "edit"])
async def test_a_gate_returns_the_classes_that_it_was_given(kind):
    outcomes = OUTCOMES | {"k" * (70_000 if kind == "large answer" else 1): Declined(cents=1)}
    async with defined(idle) as workflow, behind_gateway() as here:
        run = await here.client.start(workflow)
        if "answer" in kind:
            gate = asyncio.create_task(run.wait_for_input("Which?", Outcomes))
        else:
            payload = outcomes if kind == "payload" else {}
            gate = asyncio.create_task(run.wait_for_approval("These?", payload=payload, edit=Outcomes))
        async for event in run.events():
            if event.type == "request.opened" and event.data["kind"] != "message":
                break
        if "answer" in kind:
            await run.respond(outcomes)
            assert await gate == outcomes
        else:
            await run.approve(value=outcomes if kind == "edit" else None)
            assert (await gate).value == outcomes


@pytest.mark.parametrize("serve", [site, behind_gateway])
async def test_an_idempotency_key_matches_with_and_without_notes(serve):
    async with defined(settle) as workflow, serve() as here:
        body = start_body(workflow.name, workflow.parameters.dump((OUTCOMES,), {}), None)
        first = await request(here, "/runs", with_notes(body, values_with_metadata(body)))
        second = await request(here, "/runs", body)
    assert (second.json()["id"], second.headers["Idempotency-Replayed"]) == (first.json()["id"], "true")


@pytest.mark.parametrize("notes", [[], {"/input": 1}, {"/input": "AAAA"}, {"/workflow": "AAAA"}], ids=json.dumps)
async def test_malformed_notes_are_rejected_with_their_path(notes):
    async with defined(settle) as workflow, site() as here:
        response = await request(here, "/runs", json.dumps({"workflow": workflow.name, "notes": notes}).encode())
    assert response.status_code == 422
    assert response.json()["errors"][0][0].startswith("$.notes")


async def test_damaged_notes_in_a_response_are_an_error_of_the_engine():
    async with behind_gateway(lambda data: json.dumps(data | {"notes": {"/result": "?"}})) as here:
        with pytest.raises(e.EngineError, match="in the response, the notes field is not valid"):
            await here.client.workers()


@pytest.mark.parametrize("size", [1, 70_000])
async def test_a_viewer_gets_no_notes_on_a_redacted_result(size):
    async def lock(ctx: Context) -> Vault:
        return Vault(dates={"a hidden key": date(2027, 1, 1), "padding": "x" * size})

    async with defined(lock) as workflow, site() as here:
        await here.served.token_of("vic", ("viewer",))
        run = await here.client.start(workflow)
        await run.result
        paths = [f"/runs/{run.id}"]
        if large := (await request(here, paths[0])).json()["large"]:
            paths.append(f"/runs/{run.id}/values/{large['digest']}?notes=true")
        for path in paths:
            assert "notes" in (await request(here, path)).json()
            assert "notes" not in (await request(here, path, person="vic")).raise_for_status().json()
