"""MCP and A2A tell as much of a request as the HTTP API does."""

import json
from typing import Any

import pytest
from pydantic import BaseModel

from osprotocol import ApprovalConfig, Budget, Context, File, Link, current_step, step, workflow
from osprotocol._lifecycle import commands as c
from osprotocol.protocol.request import Request
from tests.people.interrupts import pay
from tests.server.agents.calls import FORMS, TASKS, Plan, a2a, agents, call, mcp, text_of
from tests.server.security.world import World

pytest.importorskip("mcp", reason="the extra [mcp] is not installed")

HERE = ApprovalConfig(approvers=["clerk"], channels=["mcp", "a2a"], timeout_ms=60_000)


class Refund(BaseModel):
    usd: int


@step
async def spend() -> None:
    current_step().spend(usd=2)


@workflow(name="requests.ask", budget=Budget(usd=1))
async def ask(ctx: Context, kind: str) -> Any:
    match kind:
        case "input":
            return await ctx.wait_for_input("Seats?", Plan, timeout=60)
        case "edit":
            approval = await ctx.wait_for_approval("Refund?", payload=Refund(usd=5), edit=Refund, config=HERE)
            return approval.value.model_dump()
        case "files":
            payload = {"bill": File(b"5 dollars", "bill.txt", "text/plain"), "order": Link("https://example.com/7")}
            return (await ctx.wait_for_approval("Pay?", payload=payload, config=HERE)).outcome
        case "budget":
            await ctx.step(spend)
            await ctx.step(spend)
        case _:
            return await ctx.wait_for_message("payment", key="A7", timeout=60)


async def asked(made: World, kind: str) -> Request:
    run_id = await made.start("clerk", "requests.ask", {"kind": kind})
    if kind == "attention":
        command = c.OpenRequest(None, 0, "attention", None, "Try again?", '{"reason":"restored"}', "0" * 64)
        await made.client._engine.execute(run_id, command)
    return next(one for one in (await made.client.requests(run_id=run_id)).items if one.kind != "message")


async def told_by_both(made: World, run_id: str, person: str = "clerk") -> tuple[Any, Any]:
    """What MCP and A2A tell of a run, as data."""
    state = (await call(made, person, "get_run", run=run_id))["structuredContent"]
    return state, (await a2a(made, person, "GetTask", id=run_id))["status"]["message"]["parts"][1]["data"]


@pytest.mark.parametrize("kind", ["input", "edit", "files", "budget", "attention"])
async def test_a_request_has_the_fields_of_the_http_api(kind: str) -> None:
    async with agents() as made:
        request = await asked(made, kind)
        for person in ("clerk", "viewer"):
            async with made.http(person) as http:
                wanted = Request.model_validate((await http.get(f"/api/v1/requests/{request.id}")).json())
            for told in await told_by_both(made, request.run_id, person):
                [one] = [one for one in told["requests"] if one["request"] == request.id]
                fields = {name: value for name, value in one.items() if name in wanted.to_wire()}
                rest = {"id": one["request"], "status": "open", "digest": one["seen"].split(":")[1]}
                assert Request.model_validate(fields | rest).to_wire() == wanted.to_wire()


@pytest.mark.parametrize(
    ("kind", "words"),
    [("input", ("vegan", "Expires at")), ("edit", ('{"usd":5}', "JSON Schema")), ("budget", ("proposed", "maximum"))],
)
async def test_the_text_alone_is_enough_to_answer(kind: str, words: tuple[str, ...]) -> None:
    async with agents() as made:
        run_id = (await asked(made, kind)).run_id
        of_task = (await mcp(made, "clerk", "tasks/get", TASKS, taskId=run_id))["statusMessage"]
        of_agent = (await a2a(made, "clerk", "GetTask", id=run_id))["status"]["message"]["parts"][0]["text"]
        assert [word for text in (of_task, of_agent) for word in words if word not in text] == []


async def test_a_client_that_cannot_ask_gets_the_schema() -> None:
    async with agents() as made:
        [request] = json.loads(text_of(await call(made, "clerk", "agents_book")))["requests"]
        assert request["schema"]["properties"].keys() == {"seats", "diet"}


async def test_a_file_can_be_downloaded_where_it_is_said() -> None:
    async with agents() as made, made.http("clerk") as http:
        for told in await told_by_both(made, (await asked(made, "files")).run_id):
            assert (await http.get(told["requests"][0]["files"][0]["url"])).content == b"5 dollars"


async def test_a_form_names_files_links_and_the_deadline() -> None:
    async with agents() as made:
        [form] = (await call(made, "clerk", "requests_ask", FORMS, kind="files"))["inputRequests"].values()
        [request] = (await made.client.requests()).items
        assert form["params"]["message"].split("\n\n")[1:] == [
            "bill: bill.txt (text/plain, 9 bytes)\norder: https://example.com/7",
            "Started by clerk.",
            f"Expires at {request.to_wire()['expiresAt']}.",
            f"To open the files: http://127.0.0.1:8321/requests/{request.id}",
        ]


async def test_a_wait_for_a_message_has_its_key_and_deadline() -> None:
    async with agents() as made:
        for told in await told_by_both(made, await made.start("clerk", "requests.ask", {"kind": "message"})):
            [wait] = told["waitingOn"]
            assert (wait["key"], "until" in wait) == ("A7", True)


async def test_an_mcp_client_approves_with_changes() -> None:
    async with agents() as made:
        request = await asked(made, "edit")
        await call(made, "clerk", "answer", request=request.id, decision="approve", value={"usd": 3})
        assert await (await made.client.get(request.run_id)).result == {"usd": 3}


@pytest.mark.parametrize("shape", ["alone", "beside the request", "under the request"])
async def test_an_agent_approves_with_changes(shape: str) -> None:
    async with agents() as made:
        request = await asked(made, "edit")
        vote = {"decision": "approve", "value": {"usd": 3}}
        named = {"request": request.id}
        data = {"alone": vote, "beside the request": named | vote, "under the request": named | {"value": vote}}[shape]
        message = {"messageId": "m", "role": "ROLE_USER", "taskId": request.run_id, "parts": [{"data": data}]}
        task = (await a2a(made, "clerk", "SendMessage", message=message))["task"]
        assert task["artifacts"][0]["parts"] == [{"data": {"usd": 3}}]


@pytest.mark.parametrize("channel", ["mcp", "a2a"])
async def test_a_decision_answers_an_interrupt(channel: str) -> None:
    async with agents() as made:
        request = await made.question(await made.start("clerk", pay.name, {}))
        given = {"request": request.id, "decision": "reject"}
        if channel == "mcp":
            await call(made, "clerk", "answer", **given)
        else:
            message = {"messageId": "1", "role": "ROLE_USER", "taskId": request.run_id, "parts": [{"data": given}]}
            await a2a(made, "clerk", "SendMessage", message=message)
        assert (await made.client.find_request(request.id))[1].answer is False
