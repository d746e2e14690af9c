"""`AgentRun`: the state that the hooks of `Durable` share during one run of a Pydantic AI agent.

One `Durable` serves every run of its agent, so it cannot keep this state itself. Its `wrap_run`, in
`agents/pydantic_ai.py`, creates an `AgentRun` and sets `current_run`; other code gets it with `run_of`. The state is
not stored: each pass rebuilds it. Here a *turn* is one model request with its tool calls, numbered by ``ctx.run_step``.
"""

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from pydantic_ai.messages import INTERRUPTED_TOOL_RETURN_CONTENT, ModelMessage, ToolCallPart, ToolReturnPart
from pydantic_ai.tools import RunContext, ToolDefinition

from osprotocol.agents._calls import ModelToolCall, ResponseCalls
from osprotocol.agents._hosted import INTERRUPTED, is_hosted, is_recorded
from osprotocol.agents._transcript import Transcript
from osprotocol.agents._verdicts import CallVerdict


@dataclass
class AgentRun:
    """The state of one run of an agent, such as one call of ``agent.run``.

    Attributes:
        id: Pydantic AI's `run_id`. Runs that start in a different order on replay get each other's ids.
        label: the `run_id` from the first pass. It is stable, so it identifies the run's steps and requests.
        deps: the run's dependencies, whose changes by steps are recorded.
        model_step: the step name of the latest model request, or None before the first.
        is_from_old_release: whether the rules of `_legacy/pydantic_ai.py` apply until the next model response.
        decided: the verdict and the approved arguments of each allowed call that has not begun, by (turn, call id, tool
            name).
        held: the verdict of each call that waits for a decision, with the same keys.
        called_tools: the definitions of the tools that were called, by name. They are kept because code mode, in which
            the model calls tools from a script, hides its tools from ``ctx.tools``.
        marked_tools: the names of the tools that require an approval only because of the policy.
        notices: by call id, the text about an approver's edit that the model has yet to get.
        output_kind: the member of a union of outputs that the model chose in its last text; see
            `_pydantic_ai/outputs.py`.
        calls: the records of the calls in the latest model response.
        transcript: what the run has written to the stream.
        results: the results of the latest response's calls, by call id.
        drafted_turn: the last turn whose response has a draft in the transcript.
        hides_tokens: whether a capability filters Pydantic AI's own event stream. The run's stream then gets only whole
            responses.
    """

    id: str | None = None
    label: str | None = None
    deps: Any = None
    model_step: str | None = None
    is_from_old_release: bool = False
    decided: dict[tuple[int, str, str], tuple[CallVerdict, dict[str, Any]]] = field(default_factory=dict)
    held: dict[tuple[int, str, str], CallVerdict] = field(default_factory=dict)
    called_tools: dict[str, ToolDefinition] = field(default_factory=dict)
    marked_tools: set[str] = field(default_factory=set)
    notices: dict[str | None, str] = field(default_factory=dict)
    output_kind: str | None = None
    calls: ResponseCalls = field(default_factory=ResponseCalls)
    transcript: Transcript = field(default_factory=Transcript)
    results: dict[str, Any] = field(default_factory=dict)
    drafted_turn: int = 0
    hides_tokens: bool = False

    def has_next_turn(self) -> bool:
        """Return whether the journal has the next model request, so that an earlier pass has finished this turn."""
        # ``[[label, None]]`` identifies a model request; see `_identity_of` in `_pydantic_ai/steps.py`.
        return self.model_step is not None and is_recorded(self.model_step, [[self.label, None]])


current_run: ContextVar[AgentRun | None] = ContextVar("osprotocol_agent_run", default=None)


def run_of(ctx: RunContext[Any]) -> AgentRun:
    """Return the state of the agent run that a context belongs to, or a temporary one if that run has not begun."""
    run = current_run.get()
    if run is not None and run.id == ctx.run_id:
        return run
    # Pydantic AI prepares a run's toolsets before it calls `wrap_run`.
    return AgentRun(ctx.run_id, ctx.run_id, ctx.deps)


def call_of(part: ToolCallPart) -> ModelToolCall:
    """Convert a tool call of Pydantic AI to the form that all adapters share."""
    return ModelToolCall(part.tool_call_id, part.tool_name, part.args)


def mark_unknown_outcomes(messages: list[ModelMessage]) -> None:
    """Reword, in place, the results that Pydantic AI invents for the calls of an interrupted turn.

    Such a call may have had its effect, so the model is told that its outcome is unknown. Only hosted code is affected.
    """
    if not is_hosted():
        return
    for message in messages:
        for part in message.parts:
            if not isinstance(part, ToolReturnPart):
                continue
            if part.outcome == "interrupted" and part.content == INTERRUPTED_TOOL_RETURN_CONTENT:
                part.content = INTERRUPTED
