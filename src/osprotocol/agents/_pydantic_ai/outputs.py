"""Finds the user's function that will receive the final output of a Pydantic AI agent.

An agent's `output_type` may contain functions, and a policy refers to them by name. Pydantic AI's `OutputContext`
usually has that name. It lacks it for `Choices` with actions, and for a union of outputs that the model writes as text:
``{"result": {"kind": "refund", "data": {...}}}``. The *kind* in that text names the member of the union that the model
chose. `_pydantic_ai/approvals.py` calls `function_of`.
"""

import inspect
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from pydantic_ai.capabilities import RawOutput
from pydantic_ai.output import Choices, NativeOutput, OutputContext, PromptedOutput, ToolOutput
from pydantic_ai.tools import RunContext
from pydantic_core import from_json

from osprotocol.agents._pydantic_ai.run import run_of


def kind_in(output: RawOutput) -> str | None:
    """Return the kind that the model chose in the raw output of a union, or None if the output is malformed."""
    with suppress(ValueError, LookupError, TypeError):  # Pydantic AI reports malformed output to the model.
        # Ignore any text around the JSON object, such as a Markdown fence.
        data = from_json(output[output.index("{") : output.rindex("}") + 1]) if isinstance(output, str) else output
        return str(data["result"]["kind"])
    return None


def function_of(ctx: RunContext[Any], context: OutputContext, output: Any, suspects: Sequence[str]) -> str | None:
    """Return the name of the function that will receive an output, or None if the output is plain data.

    For a union, the chosen kind is matched by position with the members of the agent's `output_type`. That fails if a
    single run has overridden `output_type`, which Pydantic AI does not expose. The name is then a guess: the kind
    itself, or the first of `suspects` if the kind does not reveal the function. So a wrong guess applies a restricted
    name's rule to another output.

    Args:
        ctx: the context of the agent's run.
        context: Pydantic AI's description of the output.
        output: the validated output.
        suspects: the names that the policy restricts and that are not tools, and so may be those of output functions.
    """
    if context.function_name is not None:
        return context.function_name
    members = list(_members(None if ctx.agent is None else ctx.agent.output_type))
    if not context.has_function:
        return _choices_with_actions(members, context.output_type)
    # `Durable.before_output_validate` has set `output_kind` from `kind_in`.
    chosen_kind, schema_kinds = run_of(ctx).output_kind, _kinds_of(context)
    # Use the position only if the agent's members line up with the kinds in this run's schema.
    if (
        chosen_kind in schema_kinds
        and len(members) == len(schema_kinds)
        and all(map(_may_have_kind, members, schema_kinds))
    ):
        member = members[schema_kinds.index(chosen_kind)]
        return member.__name__ if inspect.isroutine(member) else None
    # If a function's only parameter is a model, its kind is the name of that model, and does not reveal the function.
    is_ambiguous = chosen_kind is None or chosen_kind.startswith(type(output).__name__)
    if is_ambiguous and suspects:
        return suspects[0]
    return chosen_kind or "output"


def _members(spec: Any) -> Iterator[Any]:
    """Yield the types and functions in an `output_type`, without their wrappers and in order."""
    if isinstance(spec, NativeOutput | PromptedOutput):
        yield from _members(spec.outputs)
    elif isinstance(spec, ToolOutput):
        yield from _members(spec.output)
    elif isinstance(spec, list | tuple):
        for member in spec:
            yield from _members(member)
    # This marker only lets a run end with deferred calls. The model cannot choose it.
    elif getattr(spec, "__name__", None) != "DeferredToolRequests":
        yield spec


def _kinds_of(context: OutputContext) -> list[str]:
    """Return the kinds of a union's members in the order of its JSON Schema, or an empty list if it is not a union."""
    with suppress(LookupError):
        options = context.object_def.json_schema["properties"]["result"]["anyOf"] if context.object_def else ()
        return [option["properties"]["kind"]["const"] for option in options]
    return []


def _may_have_kind(member: Any, kind: str) -> bool:
    """Return whether `kind` could be the name of a member. A function's kind cannot be predicted, so any kind fits."""
    return inspect.isroutine(member) or kind.startswith(getattr(member, "__name__", "None"))


def _choices_with_actions(members: list[Any], output_type: Any) -> str | None:
    """Return the name of the `Choices` type for an output if its choices have actions, or else None.

    Pydantic AI validates such choices with a second class of the same name. The output's type is then not one of the
    agent's `members`, but has the name of one.
    """
    if getattr(output_type, "__module__", None) != Choices.__module__ or output_type in members:
        return None
    name: str = output_type.__name__
    return name if any(getattr(member, "__name__", None) == name for member in members) else None
