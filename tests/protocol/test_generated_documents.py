"""The generated parts of the documents are what the code makes now."""

from __future__ import annotations

import importlib
from pathlib import Path
from types import ModuleType

import pytest

DOCS = Path(__file__).resolve().parents[2] / "docs"
HTTP_PAGES = sorted(f"http/{path.name}" for path in DOCS.glob("http/*.md"))


@pytest.fixture(scope="module")
def generate() -> ModuleType:
    return importlib.import_module("docgen.generate")  # late, since it loads the server and the terminal


@pytest.mark.parametrize("name", ["lifecycle.md", "errors.md", "http-api.md", "cli.md", "guarantees.md", *HTTP_PAGES])
def test_a_document_is_current(generate: ModuleType, name: str) -> None:
    """Run `make docs` when this fails."""
    assert DOCS / name in generate.documents()
    text = (DOCS / name).read_text(encoding="utf-8")
    assert generate.generated(text) == text


def test_every_part_is_in_a_document(generate: ModuleType) -> None:
    """Nothing is generated for nobody."""
    texts = "".join(path.read_text(encoding="utf-8") for path in generate.documents())
    assert [name for name in generate.PARTS if f"<!-- generated: {name} -->" not in texts] == []
