"""An example that a reader copies from the manual works in their application."""

import ast
import re
import sys
import tomllib

import pytest

from tests.docs.blocks import Block, all_blocks
from tests.files import ROOT

EXAMPLES = [block for block in all_blocks() if block.language == "python" and block.document.startswith("docs/")]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
PACKAGE_BY_MODULE = {
    "agents": "openai-agents",
    "opentelemetry": "opentelemetry-sdk",
    "pydantic_ai": "pydantic-ai-slim",
}
"""The packages whose name is not that of their module."""
OWN_MODULES = {"shop", "ui_events"}
"""Modules of the reader's application, which a page describes without showing them as a file."""


def is_test(block: Block) -> bool:
    return block.document == "docs/testing.md" or block.has_tests


def packages_in(requirements: list[str]) -> set[str]:
    """Return the names in some requirements, and those of the extras of osprotocol among them."""
    packages = set[str]()
    for requirement in requirements:
        name, extras = re.match(r"([^\[<>=]*)(?:\[(.*)])?", requirement.strip("'\"")).groups("")
        packages.add(name.lower())
        if name in ("osprotocol", ".") and extras:
            packages.update(*(packages_in(PROJECT["optional-dependencies"][extra]) for extra in extras.split(",")))
    return packages


def installed_by(document: str) -> set[str]:
    text = (ROOT / document).read_text(encoding="utf-8")
    arguments = " ".join(re.findall(r"pip install ([^`#\n]+)", text)).split()
    extras = [f"osprotocol[{extra}]" for extra in re.findall(r"`([\w-]+)`\s+\[?extra\b", text)]
    return packages_in([*PROJECT["dependencies"], *arguments, *extras])


def imported_by(block: Block) -> set[str]:
    """Return the packages that a block imports, other than Python's, ours and the reader's."""
    modules = set[str]()
    for node in ast.walk(ast.parse(block.code)):
        if isinstance(node, ast.Import):
            modules.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            modules.add(node.module)
    present = {
        *sys.stdlib_module_names,
        "osprotocol",
        *OWN_MODULES,
        *(name.removesuffix(".py") for name in block.files),
    }
    missing = {module.partition(".")[0] for module in modules} - present
    return {PACKAGE_BY_MODULE.get(module, module.replace("_", "-")) for module in missing}


@pytest.mark.parametrize("document", sorted({block.document for block in EXAMPLES}))
def test_examples_import_only_what_their_page_has_installed(document: str) -> None:
    imported = set().union(*(imported_by(block) for block in EXAMPLES if block.document == document))
    assert imported - installed_by(document) == set()


def test_only_tests_use_the_test_client() -> None:
    """Its database is temporary, so a run that a reader starts with it would vanish."""
    test_client = re.compile(r"testing\.(blocking|connect)\(|osprotocol\.testing|import .*\btesting\b")
    assert [str(block) for block in EXAMPLES if test_client.search(block.code) and not is_test(block)] == []


def test_an_example_that_needs_a_worker_imports_its_workflows() -> None:
    """A worker that imported the example itself would execute its calls too."""
    definition = re.compile(r"^@(workflow|task)\b", re.MULTILINE)
    assert [str(block) for block in EXAMPLES if block.needs_worker and definition.search(block.code)] == []
