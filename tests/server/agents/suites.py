"""`make test-agent-protocols`: the official suites and clients of the protocols for agents, against a server of ours.

The programs come from the npm registry, in the versions of `PACKAGES`, and stay in `.agents`. The A2A kit is on GitHub
only: it runs if `A2A_TCK` names a checkout of github.com/a2aproject/a2a-tck, branch 1.0-dev, with its own `.venv`.
"""

import asyncio
import json
import logging
import os
import re
import sys
import tempfile
from pathlib import Path
from typing import Any

from tests.npm import FOLDER, NODE, install, run
from tests.server.agents.suite_server import served

PACKAGES = ("@modelcontextprotocol/conformance@0.2.0-alpha.12", "@modelcontextprotocol/inspector@2.21.0")

SCENARIOS = (
    "lifecycle", "capability-negotiation", "wire-fields", "request-state-removal", "mrtr-input", "request-headers",
    "dispatch-and-envelope", "status-notifications", "required-task-error", "mrtr-composition",
)  # fmt: skip
MCP_EXPECTED = {
    "sep-2663-tasks-get-status-failed": "no run ends with an error of the protocol",
    "sep-2663-server-returns-missing-capability-when-required": "every tool also works without tasks",
}
A2A_EXPECTED = {
    "test_last_modified_present": "optional",
    "test_returns_message_with_text_part[jsonrpc]": "every message starts a task",
    "test_must_requirement[CORE-SEND-003-jsonrpc]": "the kit counts the error that it asks for as a failure",
}


def judge(suite: str, passed: int, failed: dict[str, str], expected: dict[str, str]) -> bool:
    """Say how a suite ended; whether it did as expected."""
    print(f"{suite}: {passed} checks passed, {len(failed)} failed")
    for name, problem in failed.items():
        print(f"  {name}: {f'expected, {expected[name]}' if name in expected else problem}")
    for name in expected.keys() - failed.keys():
        print(f"  {name}: passed, but was expected to fail")
    return failed.keys() == expected.keys()


async def check_mcp(address: str) -> bool:
    """The conformance suite of the Model Context Protocol: everything about tasks."""
    program = FOLDER / "node_modules" / ".bin" / "conformance"
    with tempfile.TemporaryDirectory() as results:
        given = ("server", "--url", f"{address}/mcp", "-o", results, "--scenario")
        await asyncio.gather(*(run(NODE, program, *given, f"tasks-{name}") for name in SCENARIOS))
        reports = list(Path(results).glob("*/checks.json"))
        checks = [check for report in reports for check in json.loads(report.read_text(encoding="utf-8"))]
    passed = sum(check["status"] == "SUCCESS" for check in checks)
    failed = {check["id"]: check.get("errorMessage", "") for check in checks if check["status"] == "FAILURE"}
    return judge("MCP conformance suite", passed, failed, MCP_EXPECTED) and len(reports) == len(SCENARIOS)


async def check_inspector(address: str) -> bool:
    """The command line of MCP Inspector, a client that knows tasks, starts a workflow and answers it."""
    program = FOLDER / "node_modules" / ".bin" / "mcpdo"
    with tempfile.TemporaryDirectory() as private:
        own = {"MCP_INSPECTOR_DAEMON_DIR": private, "MCP_INSPECTOR_DAEMON_TOKEN": "test", "HOME": private}
        own["MCP_INSPECTOR_SECRET_STORE"] = "memory"

        async def do(*words: str) -> Any:
            code, said = await run(NODE, program, "--connection", "osp", "--format", "json", *words, own=own)
            found = re.search(r"^\{.*^\}", said, re.DOTALL | re.MULTILINE)
            assert found is not None, f"mcpdo {' '.join(words)} ended with {code}: {said}"
            return json.loads(found[0])

        await do("connect", f"{address}/mcp", "--era", "modern")
        told = await do("tools/call", "multi_input")
        for _ in range(2):
            asked = told["elicitationPending"]["elicitationId"]
            told = await do("elicitation/respond", asked, "confirm:=true")
        await run(NODE, program, "daemon", "stop", own=own)
    is_good = bool(told["content"][0]["text"] == "True True")
    print(f"MCP Inspector: {'answered a workflow' if is_good else told}")
    return is_good


async def check_a2a(address: str) -> bool:
    """The compatibility kit of the Agent2Agent protocol, if there is one."""
    named = os.environ.get("A2A_TCK")
    if not named:
        print("A2A kit: not run; set A2A_TCK to a checkout of github.com/a2aproject/a2a-tck, branch 1.0-dev")
        return True
    folder = Path(named).resolve()
    command = (folder / ".venv" / "bin" / "python", "run_tck.py", "--sut-host", f"{address}/a2a/tck")
    _, said = await run(*command, "--transport", "jsonrpc", folder=folder, own={"PYTHONPATH": ""})
    counted = re.search(r"(\d+) passed", said)
    if counted is None:
        print(f"A2A kit: {said}")
        return False
    names = re.findall(r"^FAILED tests\S+::(\S+)", said, re.MULTILINE)
    failed = dict.fromkeys(names, "see its reports")
    return judge("A2A kit", int(counted[1]), failed, A2A_EXPECTED)


async def main() -> int:
    logging.getLogger("osprotocol").setLevel(logging.CRITICAL)  # some of the runs fail, as they should
    await install(*PACKAGES)
    async with served() as address:
        done = [await check(address) for check in (check_mcp, check_inspector, check_a2a)]
    return 0 if all(done) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
