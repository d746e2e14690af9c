"""What the parts of `Durable` know of the run of an agent."""

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from pydantic_ai.messages import INTERRUPTED_TOOL_RETURN_CONTENT, ModelMessage, ToolCallPart, ToolReturnPart
from pydantic_ai.tools import RunContext, ToolDefinition

from osprotocol._runtime.adapters import workflow_run
from osprotocol.agents._calls import ModelToolCall, Response
from osprotocol.agents._hosted import INTERRUPTED, is_hosted, is_recorded, is_replaying
from osprotocol.agents._transcript import Transcript
from osprotocol.agents._verdicts import Verdict


@dataclass
class AgentRun:
    """One run of an agent.

    Attributes:
        id: its `run_id`. Runs that begin in another order on replay get each other's.
        label: what its steps and requests are known by: the `run_id` that it had on the first pass.
        deps: which its steps may change.
        model_step: the name of its last request to a model.
        is_from_release: whether a release up to 62416b8 has stored the answer to that request.
        decided: the verdicts and arguments of allowed calls that have not begun, by (turn, id, tool).
        held: the verdicts on the calls that wait for a decision, likewise.
        called: the tools that were called, by name. Code mode hides its tools from the context of a handler.
        marked: the tools that require an approval only because of the policy.
        notices: by the id of a call, what the model has yet to be told about it.
        output_kind: which member of a union of outputs the model has picked in its last text.
        calls: the records of the calls in the model's latest response.
        results: by id, what those calls have returned.
        transcript: what the stream has of the run.
        drafted_step: the last turn for which a model has written to the stream.
        hides_tokens: a capability filters Pydantic AI's own stream, so ours gets only whole responses.
    """

    id: str | None = None
    label: str | None = None
    deps: Any = None
    model_step: str | None = None
    is_from_release: bool = False
    decided: dict[tuple[int, str, str], tuple[Verdict, dict[str, Any]]] = field(default_factory=dict)
    held: dict[tuple[int, str, str], Verdict] = field(default_factory=dict)
    called: dict[str, ToolDefinition] = field(default_factory=dict)
    marked: set[str] = field(default_factory=set)
    notices: dict[str | None, str] = field(default_factory=dict)
    output_kind: str | None = None
    calls: Response = field(default_factory=Response)
    transcript: Transcript = field(default_factory=Transcript)
    results: dict[str, Any] = field(default_factory=dict)
    drafted_step: int = 0
    hides_tokens: bool = False

    def has_gone_on(self) -> bool:
        """Whether the journal has the next request to the model."""
        return self.model_step is not None and is_recorded(self.model_step, [[self.label, None]])

    def ran_unasked(self, name: str, call: object) -> bool:
        """Whether a release has made a call that it made no step of, or may have: its workflow waits for something."""
        run = workflow_run()
        if not self.is_from_release or run is None:
            return False
        is_waiting = not all(operation.has_outcome for operation in run.past_operations())
        return is_waiting or is_replaying() or is_recorded(name, call)

    def ran_without_step(self, name: str, call: object) -> bool:
        """Whether a release has made a call without a step. Only making it again leads to the rest of the journal."""
        return self.is_from_release and is_replaying() and not is_recorded(name, call)


current_run: ContextVar[AgentRun | None] = ContextVar("osprotocol_agent_run", default=None)


def run_of(ctx: RunContext[Any]) -> AgentRun:
    """The run that a context belongs to."""
    run = current_run.get()
    if run is not None and run.id == ctx.run_id:
        return run
    return AgentRun(ctx.run_id, ctx.run_id, ctx.deps)  # its toolsets are prepared before it begins


def call_of(part: ToolCallPart) -> ModelToolCall:
    """A call in the form that all adapters share."""
    return ModelToolCall(part.tool_call_id, part.tool_name, part.args)


def mark_unknown_outcomes(messages: list[ModelMessage]) -> None:
    """Reword the results that Pydantic AI makes up for the calls of a stopped turn, which may have had their effect."""
    for part in (part for message in messages for part in message.parts) if is_hosted() else ():
        if (
            isinstance(part, ToolReturnPart)
            and part.outcome == "interrupted"
            and part.content == INTERRUPTED_TOOL_RETURN_CONTENT
        ):
            part.content = INTERRUPTED
