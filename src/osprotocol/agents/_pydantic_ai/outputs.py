"""Which function of the user's an output of a Pydantic AI agent calls, where its `OutputContext` does not say."""

from __future__ import annotations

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
    """The member of a union that the model has picked, as the schema in its request tells it to."""
    with suppress(ValueError, LookupError, TypeError):  # Pydantic AI tells the model what is wrong
        data = from_json(output[output.index("{") : output.rindex("}") + 1]) if isinstance(output, str) else output
        return str(data["result"]["kind"])
    return None


def function_of(ctx: RunContext[Any], context: OutputContext, output: Any, suspects: Sequence[str]) -> str | None:
    """The name of the function that gets an output; None if it is plain data.

    Args:
        ctx: of the run.
        context: of the output.
        output: validated.
        suspects: names that count if the function cannot be told. The `output_type` of a single run is not public.
    """
    if context.function_name is not None:
        return context.function_name
    members = list(_members(None if ctx.agent is None else ctx.agent.output_type))
    if not context.has_function:
        return _choices_with_actions(members, context.output_type)
    kind, kinds = run_of(ctx).output_kind, _kinds_of(context)
    if kind in kinds and len(members) == len(kinds) and all(map(_may_be_called, members, kinds)):
        member = members[kinds.index(kind)]
        return member.__name__ if inspect.isroutine(member) else None
    # A function with one model as its parameter has the name of that model in the union.
    is_ambiguous = kind is None or kind.startswith(type(output).__name__)
    return suspects[0] if is_ambiguous and suspects else kind or "output"


def _members(spec: Any) -> Iterator[Any]:
    if isinstance(spec, NativeOutput | PromptedOutput):
        yield from _members(spec.outputs)
    elif isinstance(spec, ToolOutput):
        yield from _members(spec.output)
    elif isinstance(spec, list | tuple):
        for one in spec:
            yield from _members(one)
    elif getattr(spec, "__name__", None) != "DeferredToolRequests":
        yield spec


def _kinds_of(context: OutputContext) -> list[str]:
    with suppress(LookupError):
        options = context.object_def.json_schema["properties"]["result"]["anyOf"] if context.object_def else ()
        return [option["properties"]["kind"]["const"] for option in options]
    return []


def _may_be_called(member: Any, kind: str) -> bool:
    return inspect.isroutine(member) or kind.startswith(getattr(member, "__name__", "None"))


def _choices_with_actions(members: list[Any], output_type: Any) -> str | None:
    """`Choices` with actions are validated by another class of the same name."""
    if getattr(output_type, "__module__", None) != Choices.__module__ or output_type in members:
        return None
    name: str = output_type.__name__
    return name if any(getattr(member, "__name__", None) == name for member in members) else None
