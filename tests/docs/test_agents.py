"""What docs/agents tells people to type leads to running workflows."""

from __future__ import annotations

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

from tests.docs.blocks import blocks_of
from tests.files import ROOT
from tests.patience import PATIENCE_S

BIN = Path(sys.executable).parent
MCP, A2A = ROOT / "docs" / "agents" / "mcp.md", ROOT / "docs" / "agents" / "a2a.md"
PUBLISH = """
from osprotocol import Context, workflow


@workflow
async def publish(ctx: Context, topic: str) -> str:
    return f"Posted: {topic}"
"""


def commands(document: Path, start: str) -> list[list[str]]:
    """The commands of a document that begin with a word, as a shell reads them."""
    blocks = [block.code for block in blocks_of(document) if block.language == "sh"]
    found = re.findall(rf"^{start} .*?(?:\n(?! )|\Z)", "\n".join(blocks), re.MULTILINE | re.DOTALL)
    return [shlex.split(one) for one in found]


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

    adding = next(one for one in commands(MCP, "claude") if "--" in one)
    program, *words = adding[adding.index("--") + 1 :]
    files = [block.files for block in blocks_of(MCP) if block.files]
    (tmp_path / words[-1]).write_text(files[0][words[-1]], encoding="utf-8")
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
    """`curl` with a token gets the card, then the result of a workflow."""
    (tmp_path / "publish.py").write_text(PUBLISH, encoding="utf-8")
    command = [str(BIN / "osp"), "serve", "publish.py", "--port", "0", "--json"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            address = json.loads(server.stdout.readline())["address"]
            token = osp(tmp_path, "token", "create", "--user", osp(tmp_path, "user", "list", "--json").split('"')[3])
            answers = []
            for _, url, *options in commands(A2A, "curl"):
                sent = dict(options[number + 1].split(": ", 1) for number, one in enumerate(options) if one == "-H")
                sent = {name: value.replace("$TOKEN", token) for name, value in sent.items()}
                body = options[options.index("-d") + 1] if "-d" in options else None
                there = url.replace("http://127.0.0.1:8321", address)
                with httpx2.Client(timeout=PATIENCE_S) as http:
                    answers.append(http.request("POST" if body else "GET", there, headers=sent, content=body).json())
        finally:
            server.send_signal(signal.SIGTERM)
    assert answers[0]["name"] == "publish"
    assert answers[1]["result"]["task"]["artifacts"][0]["parts"] == [{"text": "Posted: Tokyo"}]
