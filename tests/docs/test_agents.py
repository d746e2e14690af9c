"""What the page about MCP and A2A tells people to type leads to running workflows."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import httpx2
import pytest

from tests.docs.recipes.pages import EXAMPLES
from tests.docs.terminals import wait_for
from tests.patience import PATIENCE_S

BIN = Path(sys.executable).parent


@pytest.fixture(autouse=True)
def _workflow_file(tmp_path: Path) -> None:
    """Save the page's workflow under the name that the page gives it."""
    for name, code in EXAMPLES["mcp-workflow"].files.items():
        (tmp_path / name).write_text(code, encoding="utf-8")


def commands(block_id: str) -> list[list[str]]:
    """The commands of a block, as a shell reads them. An indented line continues a command."""
    return [shlex.split(one) for one in re.split(r"\n(?! )", EXAMPLES[block_id].code.strip())]


def osp(folder: Path, *words: str) -> str:
    """Run `osp` and give what it prints."""
    done = subprocess.run([BIN / "osp", *words], cwd=folder, capture_output=True, text=True, check=True)
    return done.stdout.strip()


@pytest.mark.slow
async def test_a_client_starts_the_command_that_it_was_given(tmp_path: Path) -> None:
    """`claude mcp add osp -- …`: the tool waits for a person, who answers in a terminal."""
    pytest.importorskip("mcp", reason="the extra [mcp] is not installed")
    import mcp_types as types
    from mcp.client.session import ClientSession
    from mcp.client.stdio import StdioServerParameters, stdio_client

    [adding] = commands("mcp-stdio")
    program, *words = adding[adding.index("--") + 1 :]
    server = StdioServerParameters(command=str(BIN / program), args=words, env=dict(os.environ), cwd=tmp_path)
    async with stdio_client(server) as (reading, writing), ClientSession(reading, writing) as session:

        async def call(tool: str, **given: Any) -> Any:
            content = (await session.call_tool(tool, given)).content[0]
            assert isinstance(content, types.TextContent)
            return json.loads(content.text)

        await session.initialize()
        state = await call("delete_customer", customer="ACME")
        [request] = state["requests"]
        assert f"osp approve {request['request']}" in request["toAnswer"]
        osp(tmp_path, "approve", request["request"])
        assert (await call("get_run", run=state["run"], wait=20))["result"] == "ACME is deleted"


@pytest.mark.slow
def test_the_requests_of_another_agent_are_answered(tmp_path: Path) -> None:
    """`curl` with a token gets the card and starts a run, whose result `GetTask` has after an approval."""
    command = [str(BIN / "osp"), "serve", "customers.py", "--port", "0", "--json"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            address = json.loads(server.stdout.readline())["address"]
            token = osp(tmp_path, "token", "create", "--user", osp(tmp_path, "user", "list", "--json").split('"')[3])
            answers = []
            for _, url, *options in commands("a2a-send"):
                sent = dict(options[number + 1].split(": ", 1) for number, one in enumerate(options) if one == "-H")
                sent = {name: value.replace("$TOKEN", token) for name, value in sent.items()}
                body = options[options.index("-d") + 1] if "-d" in options else None
                there = url.replace("http://127.0.0.1:8321", address)
                with httpx2.Client(timeout=PATIENCE_S) as http:
                    answers.append(http.request("POST" if body else "GET", there, headers=sent, content=body).json())
            card, task = answers[0], answers[1]["result"]["task"]
            assert card["name"] == "delete_customer"
            assert task["status"]["state"] == "TASK_STATE_INPUT_REQUIRED"
            osp(tmp_path, "approve", task["id"])
            poll = EXAMPLES["a2a-poll"].code.replace("RUN", task["id"])
            wait_for("completed", task["id"], tmp_path)
            task = httpx2.post(there, headers=sent, content=poll, timeout=PATIENCE_S).json()["result"]
        finally:
            server.send_signal(signal.SIGTERM)
    assert task["status"]["state"] == "TASK_STATE_COMPLETED"
    assert task["artifacts"][0]["parts"] == [{"text": "ACME is deleted"}]
