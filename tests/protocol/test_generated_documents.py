"""The generated parts of the documents are what the code makes now."""

import importlib
from pathlib import Path
from types import ModuleType

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGES = ["docs/errors.md", "docs/http-api.md", "docs/cli.md", "docs/guarantees.md", "tests/lab/README.md"]
HTTP_PAGES = sorted(f"docs/http/{path.name}" for path in ROOT.glob("docs/http/*.md"))


@pytest.fixture(scope="module")
def generate() -> ModuleType:
    return importlib.import_module("docgen.generate")  # late, since it loads the server and the terminal


@pytest.mark.parametrize("name", [*PAGES, *HTTP_PAGES])
def test_a_document_is_current(generate: ModuleType, name: str) -> None:
    """Run `make docs` when this fails."""
    assert ROOT / name in generate.documents()
    text = (ROOT / name).read_text(encoding="utf-8")
    assert generate.generated(text) == text


def test_every_part_is_in_a_document(generate: ModuleType) -> None:
    """Nothing is generated for nobody."""
    texts = "".join(path.read_text(encoding="utf-8") for path in generate.documents())
    assert [name for name in generate.PARTS if f"<!-- generated: {name} -->" not in texts] == []
