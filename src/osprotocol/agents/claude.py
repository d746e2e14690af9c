"""`run_claude`: sessions of the Claude Agent SDK that survive crashes, and ask people about their tools."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from osprotocol._foundation.extras import require_extra
from osprotocol._runtime.adapters import about
from osprotocol.agents._hosted import this_run

require_extra("claude", "osprotocol.agents.claude")

from claude_agent_sdk import ClaudeAgentOptions, Message, ResultMessage, create_sdk_mcp_server, tool

from osprotocol.agents._calls import CallRecord
from osprotocol.agents._claude.closures import ClosedOver
from osprotocol.agents._claude.session import CONTINUE, Part, Parts, Turn
from osprotocol.agents._claude.totals import added_up
from osprotocol.agents._claude.transcript import Entries as Entries
from osprotocol.agents._decisions import ALLOW_ALL, outcome_of
from osprotocol.agents._hosted import as_step
from osprotocol.agents._internals import require_internal
from osprotocol.agents._streaming import Stream
from osprotocol.agents._verdicts import Verdict
from osprotocol.agents.consent import ask
from osprotocol.agents.policy import Policy, rule_for
from osprotocol.context import Context


class _Earlier(list[Part]):
    """The parts of all sessions in this pass, for a next turn on a machine that lacks their files."""


async def run_claude(
    ctx: Context,
    prompt: str,
    options: ClaudeAgentOptions | None = None,
    *,
    policy: Policy | None = None,
    at_most_once: bool = True,
    on_message: Callable[[Message], Awaitable[None] | None] | None = None,
    stream: Stream = False,
) -> ResultMessage:
    """Run a Claude Agent SDK session in a workflow, and return its result.

    The session runs as one step until it ends or a tool needs an approval. While people decide, the run needs no
    process. The next step then resumes the session, on any machine.

    Args:
        ctx: the context of the workflow.
        prompt: the prompt for Claude.
        options: the SDK's options for the session.
        policy: rules for the tools, by name; see `consent`. Claude's own permission rules also apply, unless a rule
            here names the tool.
        at_most_once: if the process dies during a step, a person decides whether the step runs again. With False, it
            runs again automatically. Either way, only an interrupted call is repeated, with its idempotency key.
        on_message: called with each message of the session, in the step.
        stream: True sends the model's text as parts. ``"events"`` also sends tool calls and their results.

    Survives a crash: the conversation up to the last tool call, each call's result, what the session's tools and
    hooks changed in the workflow's variables, and each approval decision.

    Raises:
        ClaudeSDKError: the session failed, as in `query`.
    """
    options = options or ClaudeAgentOptions()
    if options.mcp_servers:
        probe = tool("probe", "", {})(lambda _: None)
        is_found = ClosedOver(create_sdk_mcp_server("probe", tools=[probe])).has_found(probe.handler)
        require_internal(is_found, "claude-agent-sdk", "a server that shows the functions of its tools")
    variables = ClosedOver(options.hooks, options.can_use_tool, options.mcp_servers, options.stderr, on_message)
    earlier = this_run().local(_Earlier)
    turn = Turn(prompt, options, policy, on_message, stream, variables, list(earlier))
    past = turn.past
    told: Any = {"prompt": prompt}
    while True:
        with variables.restored():
            part: Part = await as_step(
                "claude",
                told,
                partial(variables.watch, turn.next_part),
                codec=Parts(),
                settings={"at_most_once": at_most_once},
                raises=(Exception,),
                shared=variables.shared,
                content=[prompt, past[-1].result.session_id if past else options.system_prompt],
            )
        past.append(part)
        earlier.append(part)
        if part.has_failed or part.has_more:
            turn.decision, told = None, {"prompt": CONTINUE}
            continue
        held = part.result.deferred_tool_use
        # A hook of the user's may defer a call too. That one is for the caller, as it is with `query`.
        if held is None or not part.is_for_people:
            return added_up([one.result for one in past])
        rules = ALLOW_ALL if policy is None else policy
        record = None if part.call is None else CallRecord.in_step(part.call[0], part.call[1], "", None)
        verdict = Verdict(rules, held.name, held.input, rule_for(rules, held.name, held.input), held.id, record=record)
        with about(part.result.session_id):
            ask_people = partial(ask, ctx, tool=held.name, arguments=held.input, edit={"type": "object"})
            decision = await outcome_of(verdict, ask_people)
        turn.decision = decision
        told = {"tool": held.name, "allowed": decision.allowed, "arguments": decision.arguments}
