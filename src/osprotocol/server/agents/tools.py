"""The tools of the MCP server: one for each workflow, and four for runs."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._lifecycle.schema import problems_in
from osprotocol._text.refusals import is_refusal
from osprotocol.engine import Filter, Update
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.gateway import Gateway, wait_until
from osprotocol.server.agents.run_status import STATE_SCHEMA, state_of
from osprotocol.server.auth.permissions import Permission

PATIENCE_S = 20.0
"""How long a call waits for a run. Clients end a call after a minute, the server after half of one."""
MOMENT_S = 0.5
"""How long a call waits where the client can look again by itself."""
_LISTED = 20
_NAME_CHARACTERS = 64
_NOTHING = {"type": "object", "properties": {}}
_RUN = {"type": "string", "description": "Id of the run."}
_SECONDS = {"type": "integer", "minimum": 0, "maximum": int(PATIENCE_S), "description": "How long to wait for news."}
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
    """A tool that is no workflow.

    Attributes:
        needs: what a person has to be allowed to, to be offered it. Acting asks again, for what it does.
        required: the arguments that cannot be left out.
        only_reads: whether it changes nothing.
        output: JSON Schema of what it returns.
    """

    name: str
    description: str
    needs: Permission
    properties: dict[str, Any]
    act: Callable[[Gateway, Arguments], Awaitable[Any]]
    required: tuple[str, ...] = ()
    only_reads: bool = False
    output: dict[str, Any] = field(default_factory=lambda: STATE_SCHEMA)

    @property
    def schema(self) -> dict[str, Any]:
        """JSON Schema of its arguments."""
        closed = {"required": list(self.required), "additionalProperties": False}
        return {"type": "object", "properties": self.properties, **closed}

    def shown(self) -> dict[str, Any]:
        """As clients list it."""
        hints = {"readOnlyHint": self.only_reads, "destructiveHint": self.name == "cancel_run"}
        schemas = {"inputSchema": self.schema, "outputSchema": self.output}
        return {"name": self.name, "description": self.description, **schemas, "annotations": hints}

    async def call(self, gateway: Gateway, given: Arguments) -> Any:
        """Do it; gives JSON data.

        Raises:
            InvalidValueError: an argument is missing, unknown or of another type.
        """
        problems = problems_in(dict(given), self.schema)
        if problems:
            raise InvalidValueError(f"input of tool {self.name!r}", problems)
        return await self.act(gateway, given)


async def _list_runs(gateway: Gateway, given: Arguments) -> Any:
    status = (RunStatus(given["status"]),) if "status" in given else ()
    chosen = Filter(status=status, workflow=given.get("workflow"), text=given.get("text"))
    page = await gateway.engine.list_runs(chosen, _LISTED, None)
    found = [
        {
            "run": run.id,
            "title": run.title,
            "workflow": run.workflow,
            "status": run.status.value,
            "createdAt": run.to_wire()["createdAt"],
        }
        for run in page.items
    ]
    return {"runs": found, "more": page.next_cursor is not None}


async def _get_run(gateway: Gateway, given: Arguments) -> Any:
    update = await gateway.engine.get(given["run"])
    if given.get("wait") and not update.status.is_final:
        before = _rest_of(update)

        def is_news(now: Update) -> bool:
            return is_at_rest(now) and _rest_of(now) != before

        update = await wait_until(gateway.engine, update.run_id, is_news, given["wait"])
    return await state_of(gateway, update)


def is_at_rest(update: Update) -> bool:
    """Whether a run has ended, or waits for somebody."""
    return update.status.is_final or update.status is RunStatus.AWAITING


def _rest_of(update: Update) -> tuple[RunStatus, frozenset[Any]]:
    """Return what a run waits for, to be compared. Waits for the limits of steps come and go by themselves."""
    waits = (wait for wait in update.read().waiting_on if wait.limit is None)
    return update.status, frozenset((wait.kind, wait.request_id, wait.since) for wait in waits)


async def _answer(gateway: Gateway, given: Arguments) -> Any:
    request = await gateway.engine.find_request(given["request"])
    has_other_answer = "value" in given and not is_refusal(given["value"])
    decides_interrupt = is_interrupt(request) and "decision" in given and not has_other_answer
    if request.kind == "approval" or decides_interrupt:
        if "decision" not in given:
            raise InvalidValueError("input of tool 'answer'", (("$.decision", "is missing; this is an approval"),))
        is_approved = given["decision"] == "approve"
        await gateway.vote(request, is_approved, given.get("reason"), given.get("seen"), given.get("value"))
    elif "value" not in given:
        raise InvalidValueError("input of tool 'answer'", (("$.value", f"is missing; this is an {request.kind}"),))
    else:
        await gateway.respond(request, given["value"])
    return await state_of(gateway, await wait_until(gateway.engine, request.run_id, is_at_rest, MOMENT_S))


async def _cancel_run(gateway: Gateway, given: Arguments) -> Any:
    run_id = (await gateway.engine.get(given["run"])).run_id
    await gateway.cancel(run_id, given.get("reason"))
    return await state_of(gateway, await wait_until(gateway.engine, run_id, lambda now: now.status.is_final, MOMENT_S))


RUN_TOOLS = {
    one.name: one
    for one in (
        RunTool(
            "list_runs",
            f"List the newest {_LISTED} runs of workflows.",
            Permission.READ,
            {
                "status": {"type": "string", "enum": [status.value for status in RunStatus]},
                "workflow": {"type": "string", "description": "Only runs of this workflow."},
                "text": {"type": "string", "description": "Only runs with this text in id, title, message or labels."},
            },
            _list_runs,
            only_reads=True,
            output=_RUNS_SCHEMA,
        ),
        RunTool(
            "get_run",
            "Get the status of a run, its result, and the requests that it waits for.",
            Permission.READ,
            {"run": _RUN, "wait": _SECONDS},
            _get_run,
            ("run",),
            only_reads=True,
        ),
        RunTool(
            "answer",
            "Answer a request of a run with what the user said. Ask the user first; never decide for them.",
            Permission.RESPOND,
            {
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
            _answer,
            ("request",),
        ),
        RunTool(
            "cancel_run",
            "Cancel a run.",
            Permission.STEER,
            {"run": _RUN, "reason": {"type": "string"}},
            _cancel_run,
            ("run",),
        ),
    )
}


def workflow_of_tool(gateway: Gateway, tool: str) -> str | None:
    """The name of the workflow that a tool starts, if this person sees it."""
    return workflows_by_tool(tuple(gateway.engine._catalog().names)).get(tool)


@lru_cache(maxsize=256)
def workflows_by_tool(workflows: tuple[str, ...]) -> Mapping[str, str]:
    """The workflows by the names of their tools, which models spell with fewer characters than we do."""
    found: dict[str, str] = {}
    for workflow in sorted(workflows):
        word = re.sub(r"[^A-Za-z0-9_-]+", "_", workflow)[:_NAME_CHARACTERS]
        name, number = word, 1
        while name in found or name in RUN_TOOLS:
            number += 1
            name = f"{word[: _NAME_CHARACTERS - 5]}_{number}"
        found[name] = workflow
    return found


def tools_of(gateway: Gateway, only: str | None = None) -> list[dict[str, Any]]:
    """What this person may use. With `only`, it leaves out the workflows of other tools."""
    catalog = gateway.engine._catalog()
    workflows = workflows_by_tool(tuple(catalog.names)) if gateway.may(Permission.START) else {}
    wanted = workflows if only is None else [only]
    infos = {tool: catalog.describe(workflows[tool]) for tool in wanted if tool in workflows}
    flows = [
        {
            "name": name,
            "description": info.description or f"Start the workflow {info.name}.",
            "inputSchema": info.input_schema or _NOTHING,
            "outputSchema": STATE_SCHEMA,
        }
        for name, info in infos.items()
    ]
    return [*flows, *(tool.shown() for tool in RUN_TOOLS.values() if gateway.may(tool.needs))]
