"""Workflows as tools of MCP clients: what each kind of client gets, and what counts."""

import asyncio
import json
import sys
from typing import Any

import pytest

from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents import tools
from tests.server.agents.calls import FORMS, LINKS, TASKS, agents, call, mcp, text_of
from tests.server.security.world import World

pytestmark = pytest.mark.slow

pytest.importorskip("mcp", reason="the extra [mcp] is not installed")


async def told(made: World, person: str, tool: str, can: Any = None, **arguments: Any) -> Any:
    """What a tool answered, as JSON."""
    return json.loads(text_of(await call(made, person, tool, can, **arguments)))


def only(asks: Any) -> tuple[str, Any]:
    """The only question that a client got."""
    [(key, ask)] = asks.items()
    assert ask["method"] == "elicitation/create"
    return key, ask["params"]


def brought_back(result: Any, response: Any) -> dict[str, Any]:
    """What a client sends with the same call again."""
    key, _ = only(result["inputRequests"])
    return {"requestState": result["requestState"], "inputResponses": {key: response}}


# ------------------------------------------------------------------------------------------------------------- tools


async def test_a_person_is_offered_what_their_roles_allow() -> None:
    async with agents() as made:
        names = {}
        for person in ("viewer", "clerk"):
            listed = (await mcp(made, person, "tools/list"))["tools"]
            names[person] = {tool["name"] for tool in listed}
        assert names["viewer"] == {"list_runs", "get_run"}
        assert names["clerk"] > {"list_runs", "get_run", "answer", "cancel_run", "agents_greet", "agents_delete"}


async def test_a_tool_has_the_description_and_schema_of_its_workflow() -> None:
    async with agents() as made:
        listed = (await mcp(made, "clerk", "tools/list"))["tools"]
        greet = next(tool for tool in listed if tool["name"] == "agents_greet")
        assert greet["description"] == "Say hello."
        assert greet["inputSchema"]["properties"]["name"]["type"] == "string"


async def test_a_quick_run_gives_its_result() -> None:
    async with agents() as made:
        for can in (None, FORMS, TASKS):
            result = await call(made, "clerk", "agents_greet", can, name="Ann")
            assert (text_of(result), result["isError"]) == ("Hello, Ann!", False)


async def test_a_large_result_is_given_whole() -> None:
    async with agents() as made:
        name = "é" * 50_000
        assert text_of(await call(made, "clerk", "agents_greet", name=name)) == f"Hello, {name}!"


async def test_a_failed_run_and_wrong_arguments_are_errors_that_a_model_can_read() -> None:
    async with agents() as made:
        failed = await call(made, "clerk", "agents_fail", TASKS)
        assert failed["isError"]
        assert "no such customer" in text_of(failed)
        wrong = await call(made, "clerk", "agents_greet", nobody="Ann")
        assert wrong["isError"]
        assert "$.nobody" in text_of(wrong)


async def test_a_tool_that_does_not_exist_is_an_error_of_the_protocol() -> None:
    async with agents() as made:
        assert (await call(made, "clerk", "no_such_tool"))["code"] == -32602


async def test_who_may_only_look_starts_nothing() -> None:
    async with agents() as made:
        result = await call(made, "viewer", "agents_greet")
        assert result["isError"]
        assert "viewer is not allowed to start runs" in text_of(result)
        assert (await made.client.runs()).items == ()


async def test_a_limited_token_sees_no_other_workflows_and_runs() -> None:
    async with agents() as made:
        run = (await made.client.start(_workflow("agents.sleep"))).id
        await made.add_token("few", "clerk", "operator", workflows=["agents.greet"])
        names = {tool["name"] for tool in (await mcp(made, "few", "tools/list"))["tools"]}
        assert {name for name in names if name.startswith("agents_")} == {"agents_greet"}
        assert "does not exist" in text_of(await call(made, "few", "get_run", run=run))
        assert (await mcp(made, "few", "tasks/get", TASKS, taskId=run))["code"] == -32602


async def test_strangers_are_told_to_sign_in() -> None:
    async with agents() as made, made.http() as http:
        answer = await http.post("/mcp", json={})
        assert (answer.status_code, answer.headers["www-authenticate"]) == (401, "Bearer")


async def test_without_the_extra_it_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    async with agents() as made:
        with monkeypatch.context() as without:
            without.setitem(sys.modules, "mcp", None)
            missing = await mcp(made, "clerk", "tools/list")
        assert "pip install '.[mcp]'" in missing["detail"]
        assert (await mcp(made, "clerk", "tools/list"))["tools"]


# --------------------------------------------------------------------------------------------------------- questions


async def test_a_client_that_cannot_ask_says_where_a_person_answers() -> None:
    async with agents() as made:
        state = await told(made, "clerk", "agents_delete", name="ACME")
        [request] = state["requests"]
        assert (state["status"], request["prompt"]) == ("awaiting", "Delete ACME?")
        assert request["toAnswer"] == f"a person answers at http://127.0.0.1:8321/requests/{request['request']}"
        await (await made.client.get(state["run"])).approve("fine", by="clerk")
        await made.client.clock.settle()
        assert (await told(made, "clerk", "get_run", run=state["run"]))["result"] == "approved by clerk: fine"


async def test_a_form_answers_an_input_in_the_same_call() -> None:
    async with agents() as made:
        asked = await call(made, "clerk", "agents_book", FORMS)
        _, form = only(asked["inputRequests"])
        assert form["requestedSchema"]["properties"]["diet"]["enum"] == ["any", "vegan"]
        answer = {"action": "accept", "content": {"seats": 3, "diet": "vegan"}}
        result = await call(made, "clerk", "agents_book", FORMS, brought_back(asked, answer))
        assert text_of(result) == "3 seats, vegan"


async def test_a_vote_in_a_form_counts_where_the_approval_allows_it() -> None:
    async with agents() as made:
        given = {"name": "ACME", "here": True}
        asked = await call(made, "clerk", "agents_delete", FORMS, **given)
        _, form = only(asked["inputRequests"])
        assert form["message"] == "agents.delete: Delete ACME?\n\nname: ACME\n\nStarted by clerk."
        vote = {"action": "accept", "content": {"decision": "approve", "reason": "old"}}
        result = await call(made, "clerk", "agents_delete", FORMS, brought_back(asked, vote), **given)
        assert text_of(result) == "approved by clerk: old"
        entry = next(one for one in await made.services.audit_log.entries(limit=9) if one.action == "request.vote")
        assert (entry.by, entry.detail["channel"]) == ("clerk", "mcp")


@pytest.mark.parametrize("content", [None, {}, {"decision": "sure"}])
async def test_a_form_that_is_sent_without_a_decision_is_no_vote(content: Any) -> None:
    """As programs do that accept whatever they are asked."""
    async with agents() as made:
        given = {"name": "ACME", "here": True}
        asked = await call(made, "clerk", "agents_delete", FORMS, **given)
        sent = brought_back(asked, {"action": "accept", "content": content})
        result = await call(made, "clerk", "agents_delete", FORMS, sent, **given)
        assert "must be approve or reject" in text_of(result)
        assert len((await made.client.requests()).items) == 1


async def test_an_approval_is_answered_in_the_console_unless_it_allows_mcp() -> None:
    """The client opens the page, and the call returns what came of it there."""
    async with agents() as made:
        asked = await call(made, "clerk", "agents_delete", LINKS, name="ACME")
        _, link = only(asked["inputRequests"])
        request = (await made.client.requests()).items[0]
        assert (link["mode"], link["url"]) == ("url", f"http://127.0.0.1:8321/requests/{request.id}")
        sent = brought_back(asked, {"action": "accept"})
        calling = asyncio.create_task(call(made, "clerk", "agents_delete", LINKS, sent, name="ACME"))
        async with made.http("clerk") as http:
            await http.post(f"/api/v1/requests/{request.id}/approve", json={"reason": "seen"})
        assert text_of(await calling) == "approved by clerk: seen"


async def test_a_question_that_nobody_answers_is_not_asked_again() -> None:
    async with agents() as made:
        asked = await call(made, "clerk", "agents_delete", LINKS, name="ACME")
        sent = brought_back(asked, {"action": "cancel"})
        state = json.loads(text_of(await call(made, "clerk", "agents_delete", LINKS, sent, name="ACME")))
        assert state["status"] == "awaiting"


async def test_a_vote_of_a_program_does_not_count_without_the_channel() -> None:
    """Through no door: neither the tool nor the HTTP API, if it says where the vote comes from."""
    async with agents() as made:
        state = await told(made, "clerk", "agents_delete", name="ACME")
        request = state["requests"][0]["request"]
        result = await call(made, "clerk", "answer", request=request, decision="approve")
        assert result["isError"]
        assert "votes over mcp do not count" in text_of(result)
        async with made.http("clerk") as http:
            answer = await http.post(f"/api/v1/requests/{request}/approve", json={"channel": "mcp"})
        assert (answer.status_code, answer.json()["code"]) == (403, "channel-not-allowed")
        assert (await made.client.find_request(request))[1].responses == ()


async def test_a_vote_of_somebody_else_does_not_count() -> None:
    async with agents() as made:
        request = (await told(made, "clerk", "agents_delete", name="ACME", here=True))["requests"][0]["request"]
        for person, problem in (("operator", "not allowed to answer approvals"), ("approver", "is not an approver")):
            assert problem in text_of(await call(made, person, "answer", request=request, decision="approve"))


async def test_what_a_client_brings_back_is_of_its_person_and_call() -> None:
    async with agents() as made:
        await made.add_person("dora", "operator", "approver")
        asked = await call(made, "clerk", "agents_book", FORMS)
        answer = {"action": "accept", "content": {"seats": 3}}
        sent = brought_back(asked, answer)
        for person, tool, state in (
            ("dora", "agents_book", sent["requestState"]),
            ("clerk", "agents_sleep", sent["requestState"]),
            ("clerk", "agents_book", sent["requestState"][:-12] + "A" * 12),
            ("clerk", "agents_book", (await made.client.runs()).items[0].id),
        ):
            result = await call(made, person, tool, FORMS, {**sent, "requestState": state})
            assert result["code"] == -32602, (person, tool)
        assert text_of(await call(made, "clerk", "agents_book", FORMS, sent)) == "3 seats, any"


# -------------------------------------------------------------------------------------------------------------- runs


async def test_a_run_can_be_waited_for_listed_and_cancelled() -> None:
    async with agents() as made:
        run = (await call(made, "clerk", "agents_sleep", TASKS))["taskId"]
        waiting = asyncio.create_task(told(made, "clerk", "get_run", run=run, wait=20))
        cancelled = await told(made, "clerk", "cancel_run", run=run, reason="enough")
        assert cancelled["error"] == f"run {run} was cancelled: enough"
        assert (await waiting)["status"] == "cancelled"
        listed = await told(made, "clerk", "list_runs", status="cancelled")
        assert [one["run"] for one in listed["runs"]] == [run]


async def test_arguments_of_the_tools_for_runs_are_checked() -> None:
    async with agents() as made:
        for given in ({}, {"run": 1}, {"run": "x", "wait": 60}, {"run": "x", "now": True}):
            result = await call(made, "clerk", "get_run", **given)
            assert "input of tool 'get_run'" in text_of(result), given


def test_names_that_models_cannot_spell_are_written_otherwise() -> None:
    assert tools.workflows_by_tool(("é x", "ü x", "answer")) == {"_x": "é x", "_x_2": "ü x", "answer_2": "answer"}


# ------------------------------------------------------------------------------------------------------------- tasks


async def test_a_run_is_a_task_from_its_start_to_its_end() -> None:
    async with agents() as made:
        task = await call(made, "clerk", "agents_sleep", TASKS)
        assert (task["resultType"], task["status"]) == ("task", "working")
        assert (await mcp(made, "clerk", "tasks/get", TASKS, taskId=task["taskId"]))["status"] == "working"
        await made.client.clock.advance(3_600)
        done = await mcp(made, "clerk", "tasks/get", TASKS, taskId=task["taskId"])
        assert (done["status"], text_of(done["result"])) == ("completed", "slept")


async def test_a_task_asks_and_is_answered() -> None:
    async with agents() as made:
        task = await call(made, "clerk", "agents_delete", TASKS, name="ACME", here=True)
        about = {"taskId": task["taskId"]}
        assert "Delete ACME?" in (await mcp(made, "clerk", "tasks/get", TASKS, **about))["statusMessage"]
        asked = await mcp(made, "clerk", "tasks/get", TASKS | FORMS, **about)
        key, _ = only(asked["inputRequests"])
        assert asked["status"] == "input_required"
        vote = {key: {"action": "decline"}, "unknown": {"action": "accept"}}
        await mcp(made, "clerk", "tasks/update", TASKS | FORMS, **about, inputResponses=vote)
        await made.client.clock.settle()
        done = await mcp(made, "clerk", "tasks/get", TASKS, **about)
        assert text_of(done["result"]) == "rejected by clerk: None"


async def test_a_task_is_cancelled_once() -> None:
    async with agents() as made:
        about = {"taskId": (await call(made, "clerk", "agents_sleep", TASKS))["taskId"]}
        for _ in range(2):
            assert (await mcp(made, "clerk", "tasks/cancel", TASKS, **about))["resultType"] == "complete"
        await made.client.clock.settle()
        assert (await mcp(made, "clerk", "tasks/get", TASKS, **about))["status"] == "cancelled"


async def test_tasks_are_for_clients_that_declare_them_and_name_them_in_the_header() -> None:
    async with agents() as made:
        about = {"taskId": (await call(made, "clerk", "agents_sleep", TASKS))["taskId"]}
        assert (await mcp(made, "clerk", "tasks/get", FORMS, **about))["code"] == -32021
        for header in ("another", ""):
            result = await mcp(made, "clerk", "tasks/cancel", TASKS, {"Mcp-Name": header}, **about)
            assert result["code"] == -32020
        assert (await made.client.get(about["taskId"])).status is RunStatus.IN_PROGRESS


# ----------------------------------------------------------------------------------------------------- older clients


async def test_a_client_of_2025_gets_tools_and_texts() -> None:
    async with agents() as made, made.http("clerk") as http:
        accept = {"Accept": "application/json, text/event-stream"}

        async def ask(method: str, **params: Any) -> Any:
            body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
            return (await http.post("/mcp", json=body, headers=accept)).json()["result"]

        who = {"clientInfo": {"name": "old", "version": "1"}, "capabilities": {"elicitation": {}}}
        hello = await ask("initialize", protocolVersion="2025-06-18", **who)
        accept["MCP-Protocol-Version"] = hello["protocolVersion"]
        assert hello["protocolVersion"] == "2025-06-18"
        assert len((await ask("tools/list"))["tools"]) > 4
        result = await ask("tools/call", name="agents_delete", arguments={"name": "ACME"})
        assert "/requests/" in text_of(result)


def _workflow(name: str) -> Any:
    from osprotocol.workflow import find_workflow

    return find_workflow(name)


async def test_a_body_may_have_a_byte_order_mark() -> None:
    body = '{"jsonrpc": "2.0", "id": 1, "method": "tools/list", "params": {}}'.encode("utf-8-sig")
    headers = {"Accept": "application/json, text/event-stream", "Content-Type": "application/json"}
    async with agents() as made, made.http("clerk") as http:
        assert (await http.post("/mcp", content=body, headers=headers)).json()["result"]["tools"]
