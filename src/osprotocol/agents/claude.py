"""`run_claude`: sessions of the Claude Agent SDK that survive crashes, and ask people about their tools.

The SDK runs Claude in a separate process, which calls the model and the tools itself, so those calls cannot be separate
steps. Instead, one step runs the session until it ends, or until a hook *defers* a call that needs an approval, which
ends the process. This module has the loop that asks people and then resumes the session in the next step.

`_claude/session.py` executes the steps. There, a `Turn` is the state of one call of `run_claude`, and a `Part` is the
result of one step, including the new entries of the session's files. A `Part` is unrelated to the parts of a stream.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from osprotocol._foundation.extras import require_extra
from osprotocol._runtime.adapters import about
from osprotocol.agents._hosted import this_run

require_extra("claude", "osprotocol.agents.claude")

from claude_agent_sdk import ClaudeAgentOptions, Message, ResultMessage, create_sdk_mcp_server, tool

from osprotocol.agents._claude.closures import ClosureVariables
from osprotocol.agents._claude.session import CONTINUE_PROMPT, Part, PartCodec, Turn
from osprotocol.agents._claude.totals import combine_results
from osprotocol.agents._decisions import ALLOW_ALL, apply_verdict
from osprotocol.agents._hosted import as_step
from osprotocol.agents._internals import require_internal
from osprotocol.agents._streaming import Stream
from osprotocol.agents._verdicts import CallVerdict
from osprotocol.agents.consent import ask
from osprotocol.agents.policy import Policy, rule_for
from osprotocol.context import Context


class _PartsOfPass(list[Part]):
    """The step results of all sessions in this pass, from which a later turn restores missing session files."""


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

    A session keeps the permission mode to which it has switched, as after an accepted plan, across approvals, crashes
    and retries. Rules and directories that ``can_use_tool`` adds last only until the next approval or crash. If a file
    changes while its edit waits, Claude rejects the edit, and another edit needs a new approval.

    Claude resumes in its shell's last directory, so give external MCP servers absolute paths. Set ``CLAUDE_CONFIG_DIR``
    unless the configuration is in ``~/.claude``. ``max_turns`` and ``max_budget_usd`` cover the whole session. After a
    crash, the run's budget counts the tokens of the interrupted step, but not its dollars.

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
        # `ClosureVariables` must find the tools' functions inside an in-process MCP server. Check that it can with this
        # SDK.
        probe = tool("probe", "", {})(lambda _: None)
        is_found = ClosureVariables(create_sdk_mcp_server("probe", tools=[probe])).has_found(probe.handler)
        require_internal(is_found, "claude-agent-sdk", "a server that shows the functions of its tools")
    # Track the workflow's variables that the user's callbacks can change, so that a replay repeats the changes.
    variables = ClosureVariables(options.hooks, options.can_use_tool, options.mcp_servers, options.stderr, on_message)
    all_parts = this_run().local(_PartsOfPass)
    turn = Turn(prompt, options, policy, on_message, stream, variables, list(all_parts))
    turn_parts = turn.parts
    # This value identifies the next step in the journal, by what Claude is told. `turn` holds the actual input.
    step_call: Any = {"prompt": prompt}
    while True:
        with variables.restored():
            part: Part = await as_step(
                "claude",
                step_call,
                partial(variables.watch, turn.next_part),
                codec=PartCodec(),
                settings={"at_most_once": at_most_once},
                raises=(Exception,),
                shared=variables.shared,
                # A replay uses the content to tell concurrent sessions apart.
                content=[prompt, turn_parts[-1].result.session_id if turn_parts else options.system_prompt],
            )
        turn_parts.append(part)
        all_parts.append(part)
        # Another step follows without a decision. It raises the session's error, so that a retry keeps the work up to
        # here, or it resumes a call that an interruption has left open.
        if part.has_failed or part.has_more:
            turn.decision, step_call = None, {"prompt": CONTINUE_PROMPT}
            continue
        deferred_call = part.result.deferred_tool_use
        # The turn is over, unless the policy has deferred a call. A call that the user's own hook has deferred is
        # returned to the caller, as it is by the SDK's `query`.
        if deferred_call is None or not part.is_for_people:
            return combine_results([past_part.result for past_part in turn_parts])
        effective_policy = ALLOW_ALL if policy is None else policy
        record = part.deferred_record()
        verdict = CallVerdict(
            effective_policy,
            deferred_call.name,
            deferred_call.input,
            rule_for(effective_policy, deferred_call.name, deferred_call.input),
            deferred_call.id,
            record=record,
        )
        with about(part.result.session_id):
            # Approvers may change the arguments to any JSON object.
            ask_people = partial(
                ask, ctx, tool=deferred_call.name, arguments=deferred_call.input, edit={"type": "object"}
            )
            decision = await apply_verdict(verdict, ask_people)
        turn.decision = decision
        step_call = {"tool": deferred_call.name, "allowed": decision.allowed, "arguments": decision.arguments}
