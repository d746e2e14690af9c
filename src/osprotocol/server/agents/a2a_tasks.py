"""Renders workflows and runs as the JSON objects of the Agent2Agent protocol (A2A), version 1.0.

A workflow is a *skill* on the *agent card*, the document from which other agents learn what a server offers. A run is a
*task*, its result is an *artifact*, and its conversation is a *context*. Messages and artifacts consist of *parts*,
each either ``{"text": ...}`` or ``{"data": JSON}``. `a2a.py` and `a2a_responses.py` send these objects.
"""

from collections.abc import Iterable
from typing import Any

from osprotocol import __version__
from osprotocol.engine import Update
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.gateway import Gateway
from osprotocol.server.agents.run_status import failure_of, message_of, result_of, state_of

CONTEXT_LABEL = "a2a-context"
"""The name of the label that holds the id of a run's conversation."""
MESSAGE_LABEL = "a2a-message"
"""The name of the label that holds the id of the message that started a run."""
MEDIA_TYPES = ("text/plain", "application/json")
"""The media types that the server accepts and sends."""
TASK_STATE_BY_STATUS = {
    RunStatus.PENDING: "TASK_STATE_SUBMITTED",
    RunStatus.IN_PROGRESS: "TASK_STATE_WORKING",
    RunStatus.COMPLETED: "TASK_STATE_COMPLETED",
    RunStatus.FAILED: "TASK_STATE_FAILED",
    RunStatus.CANCELLED: "TASK_STATE_CANCELED",
}
"""The task state for each run status. ``AWAITING`` is missing, because `status_of` decides it by the open requests."""
_STATUS_DATA_FIELDS = ("waitingOn", "spending", "timeoutAt")
"""The fields of `state_of` that are copied to the data part of a status message."""


def agent_card(infos: Iterable[WorkflowInfo], name: str, url: str) -> dict[str, Any]:
    """Return the card of the agent at `url`, with one skill for each workflow."""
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
        "defaultInputModes": list(MEDIA_TYPES),
        "defaultOutputModes": list(MEDIA_TYPES),
        "skills": skills,
    }


async def task_of(gateway: Gateway, update: Update, *, with_artifacts: bool = True) -> dict[str, Any]:
    """Return a run as a task. A completed run has its result as an artifact, unless `with_artifacts` is false."""
    task: dict[str, Any] = {
        "id": update.run_id,
        "contextId": context_of(update),
        "status": await status_of(gateway, update),
    }
    if with_artifacts and update.status is RunStatus.COMPLETED:
        task["artifacts"] = [await artifact_of(gateway, update)]
    return task


def context_of(update: Update) -> str:
    """Return the id of a run's conversation. For a run that no agent started, this is the run's own id."""
    return update.read().labels.get(CONTEXT_LABEL, update.run_id)


async def status_of(gateway: Gateway, update: Update) -> dict[str, Any]:
    """Return a task's ``status`` object: its state, its timestamp, and a message if there is something to report.

    For a failed or cancelled run, the message gives the reason. For an unfinished run, it describes the progress and
    the waits as text, and has the open requests and waits as data too.
    """
    timestamp_field = {"timestamp": update.read().to_wire()["updatedAt"]}
    if update.status is RunStatus.COMPLETED:
        return {**timestamp_field, "state": TASK_STATE_BY_STATUS[update.status]}
    if update.status.is_final:
        message = _agent_message(update, [{"text": failure_of(update.read())}])
        return {**timestamp_field, "state": TASK_STATE_BY_STATUS[update.status], "message": message}
    run_state = await state_of(gateway, update)
    # Attention requests are for operators, so they come last and do not count as a need for input.
    requests = sorted(run_state.get("requests", ()), key=lambda request: request["kind"] == "attention")
    needs_input = update.status is RunStatus.AWAITING and any(request["kind"] != "attention" for request in requests)
    task_state = (
        "TASK_STATE_INPUT_REQUIRED" if needs_input else TASK_STATE_BY_STATUS.get(update.status, "TASK_STATE_WORKING")
    )
    text = message_of(run_state)
    parts: list[dict[str, Any]] = [{"text": text}] if text else []
    if requests or "waitingOn" in run_state:
        wait_fields = {name: run_state[name] for name in _STATUS_DATA_FIELDS if name in run_state}
        parts.append({"data": {"requests": requests, **wait_fields}})
    status = {**timestamp_field, "state": task_state}
    if parts:
        status["message"] = _agent_message(update, parts)
    return status


def _agent_message(update: Update, parts: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a message from this server about a task. Its id changes with each event of the run."""
    ids = {"messageId": f"{update.run_id}-{update.event}", "taskId": update.run_id, "contextId": context_of(update)}
    return {**ids, "role": "ROLE_AGENT", "parts": parts}


async def artifact_of(gateway: Gateway, update: Update) -> dict[str, Any]:
    """Return a completed run's result as an artifact.

    A result of the form ``{"parts": [...]}`` supplies the artifact's parts itself, so that a workflow can return files.
    """
    value = await result_of(gateway, update)
    if isinstance(value, dict) and set(value) == {"parts"} and isinstance(value["parts"], list):
        parts = value["parts"]
    else:
        parts = [part_of(value)]
    return {"artifactId": f"{update.run_id}-result", "parts": parts}


def part_of(value: Any) -> dict[str, Any]:
    """Return a string as a text part, and any other JSON value as a data part."""
    return {"text": value} if isinstance(value, str) else {"data": value}
