"""Finds the examples of the guides that have steps, and loads their definitions."""

import ast
import re
import sys
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import pytest

import osprotocol
from osprotocol.workflow import known_workflows
from tests.docs.blocks import all_blocks

_EFFECTS = re.compile(r"@(\w+\.)?(step|task)\b|ctx\.(step|map|run|start)\(")
_GUIDE = re.compile(r"README.md|docs/[^/]+")
_ASSUMED = {name: getattr(osprotocol, name) for name in ("Context", "current_step", "step", "workflow")}
"""What a fragment uses without importing it."""

_GUIDE_EXAMPLES = [block for block in all_blocks() if block.language == "python" and _GUIDE.fullmatch(block.document)]
EXAMPLES = {block.id: block for block in all_blocks() if block.id}
"""By the name in their mark `<!-- id: NAME -->`."""
WITH_EFFECTS = {block.id or str(block) for block in _GUIDE_EXAMPLES if _EFFECTS.search(block.code)}
"""The IDs of the examples with steps or tasks. One that has no ID appears as its page and line."""


def _definitions_in(code: str) -> str:
    """Cut off the demonstration that follows the last step, task or workflow."""
    ends = [
        node.end_lineno
        for node in ast.parse(code).body
        if re.match(r"@(\w+\.)?(step|task|workflow)\b", ast.unparse(node))
    ]
    return "\n".join(code.splitlines()[: ends[-1]]) + "\n"


@contextmanager
def loaded(
    example: str, folder: Path, services: dict[str, Any], addition: str = "", edit: tuple[str, str] = ("", "")
) -> Iterator[ModuleType]:
    """Import an example afresh, with the files of its page that it imports. All of them see `services` as globals.

    `edit` is a text of the example, and what a deploy has put in its place.
    """
    block = EXAMPLES[example]
    code_by_module = {
        name: _definitions_in(block.files[f"{name}.py"])
        for name in re.findall(r"^from (\w+) import", block.code, re.MULTILINE)
        if f"{name}.py" in block.files
    }
    assert edit[0] in block.code
    code_by_module["recipe"] = _definitions_in(block.code.replace(*edit)) + addition
    with ExitStack() as stack:
        stack.enter_context(chdir(folder))
        stack.enter_context(mock.patch.dict(known_workflows(), clear=True))
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        for name, code in code_by_module.items():
            path = folder / f"{name}.py"
            path.write_text(code, encoding="utf-8")
            module = ModuleType(name)
            patch.setitem(sys.modules, name, module)
            vars(module).update(_ASSUMED | services, __file__=str(path))
            exec(compile(code, path, "exec"), vars(module))
        if "engine" in vars(module):
            stack.callback(module.engine.dispose)
        yield module
