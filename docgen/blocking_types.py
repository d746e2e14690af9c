"""The types of the blocking client, made from the signatures of the async classes: ``_blocking/mirrors.pyi``."""

import ast
import inspect
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

from osprotocol._blocking import mirrors
from osprotocol._blocking.client import BlockingClient
from osprotocol._blocking.handles import BlockingExecution, BlockingRequest, BlockingSchedule
from osprotocol._blocking.mirror import members_of
from osprotocol._client.execution_requests import ExecutionRequests
from osprotocol._schedule import Schedule
from osprotocol.client import Client
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request

PATH = Path(mirrors.__file__).with_suffix(".pyi")
_MIRRORS = (
    ("ClientMirror(Mirror)", Client, BlockingClient),
    ("ExecutionRequestsMirror(Mirror)", ExecutionRequests, BlockingExecution),
    ("ExecutionMirror(ExecutionRequestsMirror, Generic[R_co])", Execution, BlockingExecution),
    ("RequestMirror(Mirror)", Request, BlockingRequest),
    ("ScheduleMirror(Mirror)", Schedule, BlockingSchedule),
)
_EXTENDED = ("schedule",)
"""Written by hand, but with a call of the mirrored method."""
_EXAMPLE = re.compile(r"\n\nExample:\n    ```python\n.*?\n    ```", re.DOTALL)
_HEAD = """# Written by `make docs` from the async classes. Do not edit.

from typing import Generic, overload
from collections.abc import Iterator
from osprotocol._blocking.handles import BlockingExecution, BlockingListing, BlockingRequest, BlockingSchedule
from osprotocol._blocking.mirror import Mirror
from osprotocol.protocol.request import Approval, Delegation, RequestKind, RequestStatus, Response
{imports}
"""
_OF_MODELS = """
    def to_wire(self) -> dict[str, Any]: ...
    def model_dump(self, **options: Any) -> dict[str, Any]: ...
    def model_dump_json(self, **options: Any) -> str: ..."""


def stub() -> str:
    """The text of the file."""
    imports, classes = [], []
    for head, source, written in _MIRRORS:
        module = ast.parse(inspect.getsource(sys.modules[source.__module__]))
        found = [one for top in module.body for one in (top.body if isinstance(top, ast.If) else [top])]
        imports += [ast.unparse(one).removeprefix("lazy ") for one in found if isinstance(one, ast.ImportFrom)]
        [definition] = [one for one in found if isinstance(one, ast.ClassDef) and one.name == source.__name__]
        names = members_of(source).keys() - (vars(written).keys() - set(_EXTENDED))
        body = "\n".join(_members(definition, names)).replace("\n", "\n    ")
        classes.append(f"class {head}:\n    {body}{_OF_MODELS if source is Request else ''}")
    head = _HEAD.format(imports="\n".join(imports))
    head = re.sub(r"\b(\w+) as \1\b", r"\1", head)  # ruff would keep an unused re-export
    text = "\n".join([head, *classes])
    for command in (("check", "--fix-only", "--select=I"), ("check", "--fix-only", "--select=I,F401"), ("format",)):
        ruff = [sys.executable, "-m", "ruff", *command, "--quiet", "--stdin-filename", str(PATH), "-"]
        text = subprocess.run(ruff, input=text, capture_output=True, text=True, check=True).stdout
    return text


def _members(definition: ast.ClassDef, names: set[str]) -> Iterator[str]:
    functions = [one for one in definition.body if isinstance(one, ast.FunctionDef | ast.AsyncFunctionDef)]
    overloaded = {one.name for one in functions if "overload" in map(ast.unparse, one.decorator_list)}
    docstring_by_name = {function.name: _blocking_docstring(function) for function in functions}  # the last one wins
    for field in definition.body:
        if isinstance(field, ast.AnnAssign) and not (name := ast.unparse(field.target)).startswith("_"):
            yield f"@property\ndef {name}(self) -> {ast.unparse(field.annotation)}: ..."
    for one in functions:
        decorators = [name for name in map(ast.unparse, one.decorator_list) if name in ("property", "overload")]
        if one.name in names and (one.name not in overloaded or decorators):
            assert one.returns is not None
            returns = re.sub(r"\b(Execution|Listing|Request|Schedule)\b", r"Blocking\1", ast.unparse(one.returns))
            yield from (f"@{name}" for name in decorators)
            generic = f"[{', '.join(map(ast.unparse, one.type_params))}]" if one.type_params else ""
            head = (
                f"def {one.name}{generic}({ast.unparse(one.args)}) -> {returns.replace('AsyncIterator', 'Iterator')}:"
            )
            yield f'{head}\n    """{docstring_by_name[one.name]}\n    """'


def _blocking_docstring(function: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    """Return the docstring for an editor to show, indented, and without what holds only for async code."""
    text = _EXAMPLE.sub("", ast.get_docstring(function) or "")
    text = re.sub(r"Await it for one `Page`, or use ``async for`` for", "Read `items` for one page, or loop over", text)
    return textwrap.indent(text, "    ").strip()
