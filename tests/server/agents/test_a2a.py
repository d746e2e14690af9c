"""Runs as tasks of other agents: the cases of the official kit, and who may do what."""

import json
from typing import Any

import pytest

from tests.server.agents.calls import a2a, agents
from tests.server.security.world import World

pytestmark = pytest.mark.slow


def message(text: str = "Ann", id: str = "m1", **more: Any) -> dict[str, Any]:
    return {"messageId": id, "role": "ROLE_USER", "parts": [{"text": text}], **more}


async def send(made: World, person: str, workflow: str, text: str = "Ann", **more: Any) -> Any:
    """Send a message to the agent of one workflow."""
    return await a2a(made, person, "SendMessage", f"/a2a/{workflow}", message=message(text, **more))


def state_of(result: Any) -> str:
    return str(result.get("task", result)["status"]["state"]).removeprefix("TASK_STATE_")


async def test_a_card_tells_what_can_be_done_and_where() -> None:
    async with agents() as made, made.http("clerk") as http:
        whole = (await http.get("/.well-known/agent-card.json")).json()
        assert {"agents.greet", "agents.delete"} <= {skill["id"] for skill in whole["skills"]}
        one = (await http.get("/a2a/agents.greet/.well-known/agent-card.json")).json()
        assert (one["name"], one["description"], len(one["skills"])) == ("agents.greet", "Say hello.", 1)
        assert one["supportedInterfaces"][0]["url"] == "http://127.0.0.1:8321/a2a/agents.greet"


async def test_a_message_starts_a_run_and_gets_its_result() -> None:
    async with agents() as made:
        task = (await send(made, "clerk", "agents.greet"))["task"]
        assert state_of(task) == "COMPLETED"
        assert task["artifacts"][0]["parts"] == [{"text": "Hello, Ann!"}]
        assert await a2a(made, "clerk", "GetTask", id=task["id"]) == task


async def test_the_same_message_again_is_the_same_task() -> None:
    async with agents() as made:
        sent = [await send(made, "clerk", "agents.greet", text) for text in ("Ann", "Ann", "Bob")]
        ids = [one["task"]["id"] for one in sent]
        assert ids[0] == ids[1] != ids[2]


async def test_a_server_with_several_workflows_needs_the_name_of_one() -> None:
    async with agents() as made:
        unnamed = await a2a(made, "clerk", "SendMessage", message=message())
        assert (unnamed["code"], "metadata" in unnamed["message"]) == (-32602, True)
        named = message(metadata={"skill": "agents.greet"})
        assert state_of(await a2a(made, "clerk", "SendMessage", message=named)) == "COMPLETED"


async def test_an_artifact_has_all_of_a_large_result() -> None:
    async with agents() as made:
        name = "é" * 50_000
        task = (await send(made, "clerk", "agents.greet", name))["task"]
        assert task["artifacts"][0]["parts"] == [{"text": f"Hello, {name}!"}]


async def test_a_task_asks_for_input_and_takes_it() -> None:
    async with agents() as made:
        task = (await send(made, "clerk", "agents.book"))["task"]
        assert state_of(task) == "INPUT_REQUIRED"
        question = task["status"]["message"]["parts"][1]["data"]["requests"][0]
        assert (question["kind"], question["prompt"]) == ("input", "How many seats?")
        wrong = message(id="m2", taskId=task["id"], parts=[{"data": {"seats": "many"}}])
        assert (await a2a(made, "clerk", "SendMessage", message=wrong))["code"] == -32602
        right = message(id="m3", taskId=task["id"], parts=[{"data": {"seats": 2}}])
        done = (await a2a(made, "clerk", "SendMessage", message=right))["task"]
        assert done["artifacts"][0]["parts"] == [{"text": "2 seats, any"}]


async def test_an_agent_approves_only_what_allows_it() -> None:
    async with agents() as made:
        refused = (await send(made, "clerk", "agents.delete", "ACME"))["task"]
        assert "a person answers at http://127.0.0.1:8321/requests/" in refused["status"]["message"]["parts"][0]["text"]
        vote = message("approve", id="m2", taskId=refused["id"])
        assert "votes over a2a do not count" in (await a2a(made, "clerk", "SendMessage", message=vote))["message"]
        given = [{"data": {"name": "ACME", "here": True}}]
        allowed = (await send(made, "clerk", "agents.delete", id="m3", parts=given))["task"]
        vote = message("Yes.", id="m4", taskId=allowed["id"])
        done = (await a2a(made, "clerk", "SendMessage", message=vote))["task"]
        assert done["artifacts"][0]["parts"] == [{"text": "approved by clerk: None"}]


async def test_a_task_ends_failed_or_cancelled() -> None:
    async with agents() as made:
        failed = (await send(made, "clerk", "agents.fail"))["task"]
        assert state_of(failed) == "FAILED"
        assert "no such customer" in failed["status"]["message"]["parts"][0]["text"]
        soon = {"returnImmediately": True}
        sent = {"message": message("Good night"), "configuration": soon}
        task = (await a2a(made, "clerk", "SendMessage", "/a2a/agents.sleep", **sent))["task"]
        await a2a(made, "clerk", "CancelTask", id=task["id"])
        await made.client.clock.settle()
        assert state_of(await a2a(made, "clerk", "GetTask", id=task["id"])) == "CANCELED"
        assert (await a2a(made, "clerk", "CancelTask", id=task["id"]))["code"] == -32002
        late = message(id="m2", taskId=task["id"])
        assert (await a2a(made, "clerk", "SendMessage", message=late))["code"] == -32004


async def test_tasks_are_listed_by_context_and_page() -> None:
    async with agents() as made:
        for number in range(3):
            await send(made, "clerk", "agents.greet", id=f"m{number}", contextId="trip")
        await send(made, "clerk", "agents.greet", id="other")
        first = await a2a(made, "clerk", "ListTasks", contextId="trip", pageSize=2)
        assert (len(first["tasks"]), first["totalSize"], "artifacts" in first["tasks"][0]) == (2, 3, False)
        rest = await a2a(made, "clerk", "ListTasks", contextId="trip", pageSize=2, pageToken=first["nextPageToken"])
        assert (len(rest["tasks"]), rest["nextPageToken"]) == (1, "")
        assert (await a2a(made, "clerk", "ListTasks", status="TASK_STATE_FAILED"))["tasks"] == []


async def test_a_stream_begins_with_the_task_and_ends_with_it() -> None:
    async with agents() as made, made.http("clerk") as http:
        body = {"jsonrpc": "2.0", "id": 7, "method": "SendStreamingMessage", "params": {"message": message()}}
        answer = await http.post("/a2a/agents.greet", json=body)
        assert answer.headers["content-type"].startswith("text/event-stream")
        frames = [json.loads(line[6:]) for line in answer.text.splitlines() if line.startswith("data: ")]
        assert {frame["id"] for frame in frames} == {7}
        results = [frame["result"] for frame in frames]
        assert "task" in results[0]
        last = results[-1].get("statusUpdate", results[-1].get("task"))
        assert state_of(last) == "COMPLETED"
        assert made.app.state.shared.hub.stream_count == 0


@pytest.mark.parametrize(
    ("method", "params", "code"),
    [
        ("Nothing", {}, -32601),
        ("SendMessage", {}, -32602),
        ("SendMessage", {"message": {"messageId": "m", "role": "ROLE_USER", "parts": []}}, -32602),
        ("SendMessage", {"message": {"messageId": "m", "role": "ROLE_USER", "parts": [{"raw": "aGk="}]}}, -32005),
        ("SendMessage", {"message": message(taskId="nothing")}, -32001),
        ("GetTask", {"id": "nothing"}, -32001),
        ("GetTask", {}, -32602),
        ("CancelTask", {"id": "nothing"}, -32001),
        ("SubscribeToTask", {"id": "nothing"}, -32001),
        ("ListTasks", {"pageSize": 0}, -32602),
        ("ListTasks", {"status": "busy"}, -32602),
        ("CreateTaskPushNotificationConfig", {}, -32003),
        ("GetExtendedAgentCard", {}, -32004),
    ],
)
async def test_a_wrong_request_has_its_code(method: str, params: Any, code: int) -> None:
    async with agents() as made:
        assert (await a2a(made, "clerk", method, "/a2a/agents.greet", **params))["code"] == code


async def test_what_is_no_request_has_its_code() -> None:
    async with agents() as made, made.http("clerk") as http:
        sent = {"Content-Type": "application/json"}
        for body, code in (("{", -32700), ("[]", -32600), ('{"method": "GetTask"}', -32600)):
            assert (await http.post("/a2a", content=body, headers=sent)).json()["error"]["code"] == code
        body = '{"jsonrpc": "2.0", "id": 1, "method": "GetTask"}'
        old = await http.post("/a2a", content=body, headers=sent | {"A2A-Version": "0.3"})
        assert old.json()["error"]["data"][0]["reason"] == "VERSION_NOT_SUPPORTED"


async def test_other_agents_may_do_what_their_person_may() -> None:
    async with agents() as made:
        refused = await send(made, "viewer", "agents.greet")
        assert "viewer is not allowed to start runs" in refused["message"]
        task = (await send(made, "clerk", "agents.greet"))["task"]
        await made.add_token("few", "clerk", "operator", workflows=["agents.book"])
        assert (await a2a(made, "few", "GetTask", id=task["id"]))["code"] == -32001
        assert (await a2a(made, "few", "ListTasks"))["tasks"] == []
        assert (await a2a(made, None, "GetTask", id=task["id"]))["code"] == "not-signed-in"
