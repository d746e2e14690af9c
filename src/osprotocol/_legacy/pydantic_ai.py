"""Release 0.1 made fewer steps and requests after a response of Pydantic AI. A replay must follow its path."""

from pydantic_ai.messages import ToolCallPart
from pydantic_ai.tools import ToolDefinition

from osprotocol._lifecycle.schema import problems_in, problems_of_schema
from osprotocol._runtime.adapters import workflow_run
from osprotocol.agents._decisions import CallDecision
from osprotocol.agents._hosted import is_host_recorded, is_recorded, is_replaying
from osprotocol.agents._pydantic_ai.run import AgentRun
from osprotocol.agents.policy import Ask, Policy, rule_for


def ran_unasked(run: AgentRun, name: str, call: object) -> bool:
    """Return whether 0.1 may have called an output function, without a step or an approval.

    That is assumed if the journal has an unfinished operation, more to replay, or a step for the call from a later
    pass. `name` and `call` identify that step.
    """
    workflow = workflow_run()
    if not run.is_from_old_release or workflow is None:
        return False
    is_waiting = not all(operation.has_outcome for operation in workflow.past_operations())
    return is_waiting or is_replaying() or is_recorded(name, call)


def ran_without_step(run: AgentRun, name: str, call: object) -> bool:
    """Return whether 0.1 made a call without the step that `name` and `call` identify.

    The call must then be made again, since the rest of the journal depends on its result.
    """
    return run.is_from_old_release and is_replaying() and not is_recorded(name, call)


def held_every_call(run: AgentRun, policy: Policy) -> bool:
    """Return whether 0.1 held all calls of this turn, as it did under a policy function.

    Its journals have the steps in that order, so a replay must hold the calls too.
    """
    return callable(policy) and run.is_from_old_release


def ran_without_request(run: AgentRun, host_key: str) -> bool:
    """Return whether 0.1 made a call without asking people, and perhaps without a step."""
    return run.is_from_old_release and run.has_next_turn() and not is_host_recorded(host_key)


def rejection_of(
    run: AgentRun, policy: Policy, call: ToolCallPart, tool: ToolDefinition, host_key: str
) -> CallDecision | None:
    """Return the rejection that 0.1 gave a call, or None if it gave none.

    That release asked nobody about arguments that did not fit the schema before conversion. It told the model that they
    were invalid, and recorded nothing. A replay must repeat that if the run has continued since.
    """
    schema, model_arguments = tool.parameters_json_schema, call.args_as_dict()
    if not run.is_from_old_release or problems_of_schema(schema):
        return None
    problems = problems_in(model_arguments, schema)
    if not problems or is_host_recorded(host_key):
        return None
    needs_approval = isinstance(rule_for(policy, call.tool_name, model_arguments), Ask)
    if not needs_approval or not run.has_next_turn():
        return None
    details = "; ".join(f"$.arguments{path[1:]}: {problem}" for path, problem in problems)
    return CallDecision(allowed=False, arguments=model_arguments, notice=f"The arguments are not valid: {details}")
