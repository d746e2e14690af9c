"""`osp mcp`: a real MCP client on its standard input and output."""

import os
import signal
import subprocess
import sys
from getpass import getuser
from pathlib import Path
from typing import Any

import pytest

from tests.cli.conftest import Osp
from tests.patience import PATIENCE_S

pytest.importorskip("mcp", reason="the extra [mcp] is not installed")

OSP = str(Path(sys.executable).with_name("osp"))
FLOW = """
from osprotocol import ApprovalConfig, Context, workflow


@workflow
async def publish(ctx: Context, topic: str) -> str:
    print("not for the client")
    approval = await ctx.wait_for_approval(f"Publish {topic}?", config=ApprovalConfig(channels=["mcp"]))
    return approval.outcome
"""


@pytest.mark.slow
async def test_a_client_starts_workflows_and_answers_them(tmp_path: Path) -> None:
    """One of the time before clients brought answers back themselves: it is asked during the call."""
    import mcp_types as types
    from mcp.client.session import ClientSession
    from mcp.client.stdio import StdioServerParameters, stdio_client

    asked: list[str] = []

    async def ask(context: Any, params: Any) -> types.ElicitResult:
        asked.append(params.message)
        return types.ElicitResult(action="accept", content={"decision": "approve"})

    (tmp_path / "flow.py").write_text(FLOW, encoding="utf-8")
    program = StdioServerParameters(command=OSP, args=["mcp", "flow.py"], env=dict(os.environ), cwd=tmp_path)
    async with (
        stdio_client(program) as (reading, writing),
        ClientSession(reading, writing, elicitation_callback=ask) as session,
    ):
        await session.initialize()
        result = await session.call_tool("publish", {"topic": "Tokyo"})
    assert [one.text for one in result.content if isinstance(one, types.TextContent)] == ["approved"]
    assert asked == [f"publish: Publish Tokyo?\n\nStarted by {getuser()}."]


@pytest.mark.slow
def test_it_stops_when_it_is_asked_to(tmp_path: Path) -> None:
    """Although nothing comes on its standard input, where it waits."""
    (tmp_path / "flow.py").write_text(FLOW, encoding="utf-8")
    with subprocess.Popen(
        [OSP, "mcp", "flow.py"], cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write('{"jsonrpc": "2.0", "id": 1, "method": "ping"}\n')
        process.stdin.flush()
        assert '"id":1' in process.stdout.readline()
        process.send_signal(signal.SIGTERM)
        assert process.wait(PATIENCE_S) == 0


def test_a_server_has_its_own_workflows(osp: Osp) -> None:
    said = osp("mcp", "flow.py", "--url", "http://127.0.0.1:1")
    assert (said.code, "leave out TARGET" in said.err) == (2, True)
