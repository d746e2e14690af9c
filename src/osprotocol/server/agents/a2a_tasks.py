"""Runs as tasks of the Agent2Agent protocol, version 1.0: what goes out."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from osprotocol import __version__
from osprotocol.engine import Update
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.gateway import Gateway
from osprotocol.server.agents.run_status import failure_of, message_of, result_of, state_of

CONTEXT, MESSAGE = "a2a-context", "a2a-message"
"""Labels of a run: the conversation that it belongs to, and the message that started it."""
MODES = ("text/plain", "application/json")
STATES = {
    RunStatus.PENDING: "TASK_STATE_SUBMITTED",
    RunStatus.IN_PROGRESS: "TASK_STATE_WORKING",
    RunStatus.COMPLETED: "TASK_STATE_COMPLETED",
    RunStatus.FAILED: "TASK_STATE_FAILED",
    RunStatus.CANCELLED: "TASK_STATE_CANCELED",
}
_FACTS = ("waitingOn", "spending", "timeoutAt")


def card_of(infos: Iterable[WorkflowInfo], name: str, url: str) -> dict[str, Any]:
    """The agent card: what other agents can have done here, and where."""
    skills = [
        {
            "id": info.name,
            "name": info.name,
            "description": info.description or f"The workflow {info.name}.",
            "tags": ["workflow"],
        }
        for info in infos
    ]
    return {
        "name": name,
        "description": skills[0]["description"] if len(skills) == 1 else "Workflows that can wait for people.",
        "version": __version__,
        "supportedInterfaces": [{"url": url, "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}],
        "capabilities": {"streaming": True, "pushNotifications": False},
        "securitySchemes": {"token": {"httpAuthSecurityScheme": {"scheme": "Bearer"}}},
        "securityRequirements": [{"schemes": {"token": {"list": []}}}],
        "defaultInputModes": list(MODES),
        "defaultOutputModes": list(MODES),
        "skills": skills,
    }


async def task_of(gateway: Gateway, update: Update, *, with_artifacts: bool = True) -> dict[str, Any]:
    """A run as a task."""
    task: dict[str, Any] = {
        "id": update.run_id,
        "contextId": context_of(update),
        "status": await status_of(gateway, update),
    }
    if with_artifacts and update.status is RunStatus.COMPLETED:
        task["artifacts"] = [await artifact_of(gateway, update)]
    return task


def context_of(update: Update) -> str:
    """The conversation that a run belongs to; a run that no agent started has its own."""
    return update.read().labels.get(CONTEXT, update.run_id)


async def status_of(gateway: Gateway, update: Update) -> dict[str, Any]:
    """Where a run stands, with the questions that it asks."""
    shown = {"timestamp": update.read().to_wire()["updatedAt"]}
    if update.status is RunStatus.COMPLETED:
        return {**shown, "state": STATES[update.status]}
    if update.status.is_final:
        said = _said(update, [{"text": failure_of(update.read())}])
        return {**shown, "state": STATES[update.status], "message": said}
    told = await state_of(gateway, update)
    # What an agent can answer comes first; attention is for operators.
    asked = sorted(told.get("requests", ()), key=lambda one: one["kind"] == "attention")
    needs_input = update.status is RunStatus.AWAITING and any(one["kind"] != "attention" for one in asked)
    state = "TASK_STATE_INPUT_REQUIRED" if needs_input else STATES.get(update.status, "TASK_STATE_WORKING")
    text = message_of(told)
    parts: list[dict[str, Any]] = [{"text": text}] if text else []
    if asked or "waitingOn" in told:
        parts.append({"data": {"requests": asked, **{name: told[name] for name in _FACTS if name in told}}})
    return {**shown, "state": state, **({"message": _said(update, parts)} if parts else {})}


def _said(update: Update, parts: list[dict[str, Any]]) -> dict[str, Any]:
    named = {"messageId": f"{update.run_id}-{update.event}", "taskId": update.run_id, "contextId": context_of(update)}
    return {**named, "role": "ROLE_AGENT", "parts": parts}


async def artifact_of(gateway: Gateway, update: Update) -> dict[str, Any]:
    """The result of a run. One that is made of parts goes out as it is, so that workflows can give files."""
    value = await result_of(gateway, update)
    if isinstance(value, dict) and set(value) == {"parts"} and isinstance(value["parts"], list):
        parts = value["parts"]
    else:
        parts = [part_of(value)]
    return {"artifactId": f"{update.run_id}-result", "parts": parts}


def part_of(value: Any) -> dict[str, Any]:
    """A JSON value as a part of an artifact."""
    return {"text": value} if isinstance(value, str) else {"data": value}
