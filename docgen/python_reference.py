"""The tables of `docs/python.md`, made from the signatures and docstrings of the public names."""

import inspect
import re
from annotationlib import Format
from collections.abc import Callable, Iterator
from enum import Enum
from functools import cached_property, partial
from types import ModuleType
from typing import Any, get_overloads

from pydantic import BaseModel

import osprotocol
from osprotocol import agents, testing
from osprotocol._client.execution_requests import ExecutionRequests
from osprotocol._definition.context_requests import ContextRequests
from osprotocol._schedule import Schedule
from osprotocol.protocol._options import Options
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.snapshot import Retrying

_signature = partial(inspect.signature, annotation_format=Format.STRING)

SECTIONS: tuple[tuple[str, ModuleType, tuple[str, ...]], ...] = (
    (
        "Define workflows and steps",
        osprotocol,
        ("workflow", "step", "task", "lifespan", "on_start", "around_step", "Workflow", "Step", "Task", "Run"),
    ),
    ("Inside a workflow", osprotocol, ("current_context", "Context", "Saga", "Call")),
    ("Inside a step", osprotocol, ("current_step", "CurrentStep", "StepCodec")),
    ("Connect", osprotocol, ("connect", "run")),
    ("Without an event loop", osprotocol, ("blocking", "start", "BlockingClient", "BlockingExecution")),
    ("Start, find and manage runs", osprotocol, ("Client",)),
    ("Follow and control one run", osprotocol, ("Execution",)),
    ("Answer requests", osprotocol, ("Request", "Response", "Delegation", "Approval", "File", "Link")),
    ("Approve the tool calls of agents", agents, ("consent", "Decision", "Allow", "Ask", "Deny")),
    (
        "Options",
        osprotocol,
        ("RunOptions", "Retry", "RetryLater", "Timeout", "Cancel", "Limit", "Budget", "ApprovalConfig"),
    ),
    (
        "Options as dicts",
        osprotocol,
        ("RunOptionsDict", "RetryDict", "TimeoutDict", "CancelDict", "ApprovalConfigDict"),
    ),
    (
        "Status, steps, logs and events",
        osprotocol,
        ("RunStatus", "RunSnapshot", "ExecutionProgress", "Waiting", "StepRecord", "LogLine", "Part", "Event", "Page"),
    ),
    ("Errors and version", osprotocol, ("OSProtocolError", "TerminalError", "__version__")),
    (
        "Test workflows",
        testing,
        (
            "verify",
            "blocking",
            "Verifier",
            "connect",
            "VirtualClient",
            "VirtualClock",
            "People",
            "Person",
            "Given",
            "Message",
        ),
    ),
    ("The pytest fixture", testing, ("BlockingVirtualClient", "BlockingClock")),
)
RETURNED = {"Client": Schedule, "Execution": StreamItem, "RunSnapshot": Retrying}
"""A class without a public name, shown after the class whose method returns it."""
_BASE_AFTER = {"Context.continue_with": ContextRequests, "Execution.fork": ExecutionRequests}
"""A private base class, whose members are shown after this member of its subclass."""
_OBJECTS = {
    "Context": "ctx",
    "Saga": "saga",
    "CurrentStep": "current_step()",
    "VirtualClient": "client",
    "VirtualClock": "clock",
    "BlockingClient": "runs",
    "BlockingExecution": "run",
    "BlockingVirtualClient": "osp",
    "BlockingClock": "osp.clock",
    "RunSnapshot": "snapshot",
}
"""What the documents call an object, where that is not the name of its class in lower case."""
_FOR_THE_ENGINE = {"Run.start_alone", "People.is_idle", "People.serve"} | {
    f"VirtualClock.{name}" for name in ("now", "call_at", "attach")
}
_VARIABLE = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)
_TYPE_VARIABLES = re.compile(r"\[(?:T|R|R_co|Any|P, R|\.\.\., Any)\]")
_UNTOLD = ("None", "Any", "R", "R_co", "Self")
_ATTRIBUTE = re.compile(r"^    (\w[\w, ]*): (.*(?:\n {5,}.*)*)", re.MULTILINE)


def reference() -> str:
    """Every public name, under what a reader wants to do."""
    placed = {(module, name) for _, module, names in SECTIONS for name in names}
    for module in (osprotocol, agents, testing):
        missing = [name for name in module.__all__ if (module, name) not in placed]
        assert not missing, f"docgen/python_reference.py has no section for {module.__name__}.{missing[0]}"
    lines: list[str] = []
    for title, module, names in SECTIONS:
        lines += [f"## {title}", ""]
        found = [(name, getattr(module, name)) for name in names]
        lines += _table([_function(module, name, one) for name, one in found if not inspect.isclass(one)])
        for name, one in found:
            if inspect.isclass(one):
                lines += [*_class(one), *(_class(RETURNED[name]) if name in RETURNED else [])]
    return "\n".join(lines)


def _table(rows: list[tuple[str, str]]) -> list[str]:
    cells = [f"| `{name}` | {meaning[:1].upper()}{meaning[1:]} |" for name, meaning in rows]
    return ["| | |", "|---|---|", *cells, ""] if rows else []


def _function(module: ModuleType, name: str, found: Any) -> tuple[str, str]:
    if not callable(found):
        return name, f"`{found!r}` in this version."
    if found is testing.blocking:
        return "with testing.blocking() as client", _summary(found)
    before = (
        "await "
        if inspect.iscoroutinefunction(found)
        else "@"
        if name in ("workflow", "step", "task", "lifespan", "on_start", "around_step")
        else ""
    )
    before += "" if module is osprotocol else f"{module.__name__.rpartition('.')[2]}."
    return f"{before}{name}{_call(found)}", _summary(found)


def _class(found: type) -> list[str]:
    lines = [f"### `{found.__name__}`", "", _summary(found), ""]
    told = {
        name.strip(): _plain(one[2])
        for one in _ATTRIBUTE.finditer((inspect.getdoc(found) or "").partition("Attributes:\n")[2])
        for name in one[1].split(",")
    }
    if issubclass(found, Options):
        parameters = {
            name: one.replace(default=getattr(found, name)) if isinstance(one.default, sentinel) else one
            for name, one in _signature(found).parameters.items()
        }
        return lines + _table([(_argument(parameters[name]), meaning) for name, meaning in told.items()])
    if issubclass(found, Enum):
        lines += [f"One of {', '.join(f'`{one.value}`' for one in found)}.", ""]
    elif issubclass(found, BaseModel):
        lines += [f"Fields: {', '.join(f'`{name}`' for name in found.model_fields)}.", ""]
        told = {}
    shown = _OBJECTS.get(found.__name__, found.__name__.lower())
    return lines + _table([*((f"{shown}.{name}", meaning) for name, meaning in told.items()), *_members(found, shown)])


def members_of(found: type) -> dict[str, Any]:
    """The properties and methods of a class that are meant for users, in the order of the file."""
    members = {}
    for name, member in () if issubclass(found, Options) else vars(found).items():
        function = _function_of(member)
        is_ours = inspect.isfunction(function) and function.__module__.startswith("osprotocol.")
        if is_ours and not name.startswith("_") and f"{found.__name__}.{name}" not in _FOR_THE_ENGINE:
            members[name] = member
        if base := _BASE_AFTER.get(f"{found.__name__}.{name}"):
            members |= members_of(base)
    return members


def _members(found: type, shown: str) -> Iterator[tuple[str, str]]:
    for name, member in members_of(found).items():
        function = _function_of(member)
        before = "await " if inspect.iscoroutinefunction(function) else ""
        yield f"{before}{shown}.{name}{_call(member) if function is member else ''}", _summary(member)


def _function_of(member: Any) -> Any:
    """Return the function behind a property, and any other member itself."""
    if isinstance(member, cached_property):
        return member.func
    return member.fget if isinstance(member, property) else member


def _call(function: Callable[..., Any]) -> str:
    """Its arguments by name and default, and what it returns."""
    parameters = _parameters(function)
    if inspect.Parameter.VAR_KEYWORD in (one.kind for one in parameters):
        for overload in map(_parameters, get_overloads(function)):  # may say what `**` stands for
            if len(overload) > len(parameters) and not any(one.kind in _VARIABLE for one in overload):
                parameters = overload
    words: list[str] = []
    for one in parameters:
        if one.kind is one.KEYWORD_ONLY and not any(word.startswith("*") for word in words):
            words.append("*")
        words.append(_argument(one))
    returned = _TYPE_VARIABLES.sub("", str(_signature(function).return_annotation))
    return f"({', '.join(words)}){'' if returned in _UNTOLD else f' -> {returned}'}".replace("|", "\\|")


def _parameters(function: Callable[..., Any]) -> list[inspect.Parameter]:
    return [one for one in _signature(function).parameters.values() if one.name != "self"]


def _argument(one: inspect.Parameter) -> str:
    if one.default is one.empty:
        return str(one.replace(annotation=one.empty))
    return f"{one.name}={one.default.__name__ if inspect.isclass(one.default) else repr(one.default)}"


def _summary(found: Any) -> str:
    """The first paragraph of its docstring."""
    return _plain((inspect.getdoc(found) or "").partition("\n\n")[0])


def _plain(text: str) -> str:
    return " ".join(text.replace("``", "`").split()).replace("|", "\\|")
