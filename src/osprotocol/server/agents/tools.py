"""Defines the tools of the MCP server: one that starts each workflow, and four built-in tools for runs.

The built-in tools (`RUN_TOOLS`) list, read, answer and cancel runs, so that a client can follow a run without any
optional MCP feature. `mcp.py` lists tools with `tools_of`, and dispatches a call through `RUN_TOOLS` or
`workflow_of_tool`. Language models read the names, descriptions and schemas here, so they are part of the interface.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._lifecycle.schema import problems_in
from osprotocol._text.refusals import sounds_like_no
from osprotocol.engine import Filter, Update
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.gateway import Gateway, wait_until
from osprotocol.server.agents.run_status import STATE_SCHEMA, state_of
from osprotocol.server.auth.permissions import Permission

CALL_TIMEOUT_S = 20.0
"""How long a call waits for a run. It stays below the timeouts of clients (60 s) and of the server (30 s)."""
SHORT_WAIT_S = 0.5
"""How long a call waits for a run when the client can poll for the outcome afterwards."""
_MAX_LISTED_RUNS = 20
_MAX_TOOL_NAME_CHARACTERS = 64
_SUFFIX_CHARACTERS = 5
"""The room in a tool's name for a suffix such as ``_2``."""
_NO_INPUT_SCHEMA = {"type": "object", "properties": {}}
"""The input schema of a workflow that takes no input."""
_RUN_ID_SCHEMA = {"type": "string", "description": "Id of the run."}
_WAIT_SCHEMA = {
    "type": "integer",
    "minimum": 0,
    "maximum": int(CALL_TIMEOUT_S),
    "description": "How long to wait for news.",
}
_RUNS_SCHEMA = {
    "type": "object",
    "properties": {
        "runs": {"type": "array", "items": {"type": "object"}},
        "more": {"type": "boolean", "description": "Whether there are older runs."},
        "error": {"type": "string", "description": "Why the call failed."},
    },
}

Arguments = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class RunTool:
    """A built-in tool, which acts on existing runs instead of starting a workflow.

    Attributes:
        name: the name by which a model calls the tool.
        description: tells the model what the tool does.
        permission: the permission that a person needs to see the tool listed. The gateway checks each action again.
        properties: the JSON Schema of each argument, by name.
        handler: the function that runs the tool with validated arguments.
        required: the names of the arguments that cannot be left out.
        is_read_only: whether the tool changes nothing.
        output_schema: the JSON Schema of the tool's result.
    """

    name: str
    description: str
    permission: Permission
    properties: dict[str, Any]
    handler: Callable[[Gateway, Arguments], Awaitable[Any]]
    required: tuple[str, ...] = ()
    is_read_only: bool = False
    output_schema: dict[str, Any] = field(default_factory=lambda: STATE_SCHEMA)

    @property
    def schema(self) -> dict[str, Any]:
        """The JSON Schema of the tool's arguments."""
        constraints = {"required": list(self.required), "additionalProperties": False}
        return {"type": "object", "properties": self.properties, **constraints}

    def shown(self) -> dict[str, Any]:
        """Return the tool's entry in the result of ``tools/list``."""
        hints = {"readOnlyHint": self.is_read_only, "destructiveHint": self.name == "cancel_run"}
        schemas = {"inputSchema": self.schema, "outputSchema": self.output_schema}
        return {"name": self.name, "description": self.description, **schemas, "annotations": hints}

    async def call(self, gateway: Gateway, arguments: Arguments) -> Any:
        """Validate the arguments, run the tool, and return its result as JSON data.

        Raises:
            InvalidValueError: an argument is missing, unknown or of the wrong type.
        """
        problems = problems_in(dict(arguments), self.schema)
        if problems:
            raise InvalidValueError(f"input of tool {self.name!r}", problems)
        return await self.handler(gateway, arguments)


async def _list_runs(gateway: Gateway, arguments: Arguments) -> Any:
    status = (RunStatus(arguments["status"]),) if "status" in arguments else ()
    run_filter = Filter(status=status, workflow=arguments.get("workflow"), text=arguments.get("text"))
    page = await gateway.engine.list_runs(run_filter, _MAX_LISTED_RUNS, None)
    runs = [
        {
            "run": run.id,
            "title": run.title,
            "workflow": run.workflow,
            "status": run.status.value,
            "createdAt": run.to_wire()["createdAt"],
        }
        for run in page.items
    ]
    return {"runs": runs, "more": page.next_cursor is not None}


async def _get_run(gateway: Gateway, arguments: Arguments) -> Any:
    """Return a run's state. With ``wait``, first wait that long for the run to end or to await something else."""
    update = await gateway.engine.get(arguments["run"])
    if arguments.get("wait") and not update.status.is_final:
        initial_waits = _status_and_waits(update)

        def has_moved_on(current: Update) -> bool:
            return is_final_or_awaiting(current) and _status_and_waits(current) != initial_waits

        update = await wait_until(gateway.engine, update.run_id, has_moved_on, arguments["wait"])
    return await state_of(gateway, update)


def is_final_or_awaiting(update: Update) -> bool:
    """Return whether a run has ended, or waits for something such as a person or a timer."""
    return update.status.is_final or update.status is RunStatus.AWAITING


def _status_and_waits(update: Update) -> tuple[RunStatus, frozenset[Any]]:
    """Return a run's status and waits, for detecting a change.

    Steps that wait for a limit are left out, because those waits come and go by themselves.
    """
    waits = (wait for wait in update.read().waiting_on if wait.limit is None)
    return update.status, frozenset((wait.kind, wait.request_id, wait.since) for wait in waits)


async def _answer(gateway: Gateway, arguments: Arguments) -> Any:
    """Vote on an approval or answer an input request, and return the run's state shortly afterwards."""
    request = await gateway.engine.find_request(arguments["request"])
    # An interrupt (an input request from LangGraph) accepts either a vote or a value. If a model sends both, the value
    # wins, unless it is a refusal in words such as "no": the graph would treat that text as true.
    has_other_answer = "value" in arguments and not sounds_like_no(arguments["value"])
    decides_interrupt = is_interrupt(request) and "decision" in arguments and not has_other_answer
    if request.kind == "approval" or decides_interrupt:
        if "decision" not in arguments:
            raise InvalidValueError("input of tool 'answer'", (("$.decision", "is missing; this is an approval"),))
        is_approved = arguments["decision"] == "approve"
        await gateway.vote(request, is_approved, arguments.get("reason"), arguments.get("seen"), arguments.get("value"))
    elif "value" not in arguments:
        raise InvalidValueError("input of tool 'answer'", (("$.value", f"is missing; this is an {request.kind}"),))
    else:
        await gateway.respond(request, arguments["value"])
    update = await wait_until(gateway.engine, request.run_id, is_final_or_awaiting, SHORT_WAIT_S)
    return await state_of(gateway, update)


async def _cancel_run(gateway: Gateway, arguments: Arguments) -> Any:
    run_id = (await gateway.engine.get(arguments["run"])).run_id
    await gateway.cancel(run_id, arguments.get("reason"))
    update = await wait_until(gateway.engine, run_id, lambda current: current.status.is_final, SHORT_WAIT_S)
    return await state_of(gateway, update)


RUN_TOOLS = {
    tool.name: tool
    for tool in (
        RunTool(
            name="list_runs",
            description=f"List the newest {_MAX_LISTED_RUNS} runs of workflows.",
            permission=Permission.READ,
            properties={
                "status": {"type": "string", "enum": [status.value for status in RunStatus]},
                "workflow": {"type": "string", "description": "Only runs of this workflow."},
                "text": {"type": "string", "description": "Only runs with this text in id, title, message or labels."},
            },
            handler=_list_runs,
            is_read_only=True,
            output_schema=_RUNS_SCHEMA,
        ),
        RunTool(
            name="get_run",
            description="Get the status of a run, its result, and the requests that it waits for.",
            permission=Permission.READ,
            properties={"run": _RUN_ID_SCHEMA, "wait": _WAIT_SCHEMA},
            handler=_get_run,
            required=("run",),
            is_read_only=True,
        ),
        RunTool(
            name="answer",
            description="Answer a request of a run with what the user said. Ask the user first; never decide for them.",
            permission=Permission.RESPOND,
            properties={
                "request": {"type": "string", "description": "Id of the request."},
                "decision": {
                    "type": "string",
                    "enum": ["approve", "reject"],
                    "description": "For an approval or interrupt.",
                },
                "value": {
                    "description": "For an input: the answer, as its schema wants it. For an approval that has a "
                    "schema: the payload with the user's changes, if there are any."
                },
                "reason": {"type": "string", "description": "Recorded with a decision."},
                "seen": {"type": "string", "description": "For an approval: its 'seen', from what the user was shown."},
            },
            handler=_answer,
            required=("request",),
        ),
        RunTool(
            name="cancel_run",
            description="Cancel a run.",
            permission=Permission.STEER,
            properties={"run": _RUN_ID_SCHEMA, "reason": {"type": "string"}},
            handler=_cancel_run,
            required=("run",),
        ),
    )
}


def workflow_of_tool(gateway: Gateway, tool: str) -> str | None:
    """Return the name of the workflow that a tool starts; None if there is none that the person may see."""
    return workflows_by_tool(tuple(gateway.engine._catalog().names)).get(tool)


@lru_cache(maxsize=256)
def workflows_by_tool(workflows: tuple[str, ...]) -> Mapping[str, str]:
    """Return the workflow names by tool name.

    Models allow fewer characters in a tool's name than a workflow's name may have, so ``billing.refund`` becomes
    ``billing_refund``. A name that is already taken, also by a built-in tool, gets a suffix such as ``_2``.
    """
    workflow_by_tool: dict[str, str] = {}
    for workflow in sorted(workflows):
        base_name = re.sub(r"[^A-Za-z0-9_-]+", "_", workflow)[:_MAX_TOOL_NAME_CHARACTERS]
        name, number = base_name, 1
        while name in workflow_by_tool or name in RUN_TOOLS:
            number += 1
            name = f"{base_name[: _MAX_TOOL_NAME_CHARACTERS - _SUFFIX_CHARACTERS]}_{number}"
        workflow_by_tool[name] = workflow
    return workflow_by_tool


def tools_of(gateway: Gateway, only: str | None = None) -> list[dict[str, Any]]:
    """Return the entries of ``tools/list`` for the tools that the person may use.

    If `only` names a tool, the tools of all other workflows are left out, which saves describing them.
    """
    catalog = gateway.engine._catalog()
    workflow_by_tool = workflows_by_tool(tuple(catalog.names)) if gateway.may(Permission.START) else {}
    tool_names = workflow_by_tool if only is None else [only]
    info_by_tool = {tool: catalog.describe(workflow_by_tool[tool]) for tool in tool_names if tool in workflow_by_tool}
    workflow_tools = [
        {
            "name": name,
            "description": info.description or f"Start the workflow {info.name}.",
            "inputSchema": info.input_schema or _NO_INPUT_SCHEMA,
            "outputSchema": STATE_SCHEMA,
        }
        for name, info in info_by_tool.items()
    ]
    return [*workflow_tools, *(tool.shown() for tool in RUN_TOOLS.values() if gateway.may(tool.permission))]
