"""The pages of the full Python reference. mkdocstrings fills them from the source, so no agent framework is needed."""

import inspect
import json
import re
from collections.abc import Iterable
from types import ModuleType

import osprotocol
from docgen.python_reference import RETURNED, SECTIONS, members_of
from docgen.site.pages import Page
from osprotocol import errors
from osprotocol.protocol._options import Options

ADAPTERS = (
    "osprotocol.agents.pydantic_ai.Durable",
    "osprotocol.agents.langchain.Durable",
    "osprotocol.agents.langchain.durable_model",
    "osprotocol.agents.langgraph.run_graph",
    "osprotocol.agents.openai.run_agent",
    "osprotocol.agents.openai.run_streamed",
    "osprotocol.agents.claude.run_claude",
)
_RESULTS = (
    "protocol.events.BulkResult", "protocol.events.WorkerInfo", "protocol.events.WorkflowInfo",
    "protocol.schedule.ScheduleInfo", "protocol.statistics.Statistics", "protocol.failures.Failures",
    "protocol.failures.Failure", "protocol.failures.Histogram", "protocol.large.LargeValue",
)  # fmt: skip


def pages() -> dict[str, Page]:
    """Return a page for each section of docs/python.md, and those for adapters, further results and errors."""
    entries_by_title = {title: list(_entries(module, names)) for title, module, names in SECTIONS}
    # The methods of an adapter are the hooks of its framework.
    entries_by_title["Agent adapters"] = [
        _entry(one, one.removeprefix("osprotocol."), members=False) for one in ADAPTERS
    ]
    entries_by_title["Other results"] = [_entry(f"osprotocol.{one}", one.rpartition(".")[2]) for one in _RESULTS]
    kinds = [one for one in vars(errors).values() if inspect.isclass(one) and issubclass(one, BaseException | Warning)]
    own = [one for one in dict.fromkeys(kinds) if one.__name__ not in osprotocol.__all__]
    entries_by_title["All exceptions"] = [_entry(_path_of(one), one.__name__, members=False) for one in own]
    return {
        f"python/{re.sub(r'[^a-z]+', '-', title.lower())}.md": Page(
            f"# {title}\n\n{''.join(entries)}", "docs/python.md"
        )
        for title, entries in entries_by_title.items()
    }


def _entries(module: ModuleType, names: Iterable[str]) -> Iterable[str]:
    prefix = "" if module is osprotocol else f"{module.__name__.rpartition('.')[2]}."
    for name in names:
        found = getattr(module, name)
        if not callable(found):
            yield f"## `{name}`\n\n`{found!r}` in this version.\n\n"
            continue
        # The docstring of an option class lists its fields, and that of its `__init__` the same names as arguments.
        is_options = inspect.isclass(found) and issubclass(found, Options)
        hidden = {"show_docstring_attributes": False} if is_options else {}
        yield _entry(_path_of(found), prefix + name, members=_members(found), **hidden)
        if name in RETURNED:
            yield _entry(_path_of(RETURNED[name]), RETURNED[name].__name__, members=_members(RETURNED[name]))


def _members(found: object) -> list[str] | bool:
    return inspect.isclass(found) and (list(members_of(found)) or False)


def _path_of(found: object) -> str:
    """Return where it is defined. Public paths such as ``osprotocol.workflow`` are also modules."""
    found = found.__wrapped__ if inspect.ismodule(found) else found
    return f"{found.__module__}.{found.__qualname__}"  # type: ignore[attr-defined]


def _entry(path: str, heading: str, **options: object) -> str:
    if options.get("members") is False:
        options["inherited_members"] = False  # or mkdocstrings shows all that it inherits, even private names
    return f"::: {path}\n    options: {json.dumps({'heading': heading, 'toc_label': heading, **options})}\n\n"
