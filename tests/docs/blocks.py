"""The fenced blocks of the documents, and the comparison of what a block prints with what its page shows."""

import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from tests.files import ROOT, documents
from tests.patience import PATIENCE_S

DOCUMENTS = documents()
FENCE = re.compile(
    r"(?:^<!-- id: (?P<id>[\w-]+) -->\n)?(?:^<!-- (?P<mark>[^\n]*?) -->\n+)?^```(?P<language>\w*)\n(?P<code>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)


@dataclass
class Block:
    """A fenced block: its code with what it continues, and what it has to print."""

    document: str
    line: int
    language: str
    mark: str
    code: str
    id: str = ""
    needs_worker: bool = False
    is_cell: bool = False
    prints: list[str] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)

    @property
    def has_tests(self) -> bool:
        return bool(re.search(r"^(async )?def test_", self.code, re.MULTILINE))

    def __str__(self) -> str:
        return f"{self.document}:{self.line}"


def blocks_of(path: Path) -> list[Block]:
    """The blocks of a document, those that only say what another prints joined to it."""
    text = path.read_text(encoding="utf-8")
    found: list[Block] = []
    files: dict[str, str] = {}
    for match in FENCE.finditer(text):
        line = text.count("\n", 0, match.start("language")) + 1
        block = Block(path.relative_to(ROOT).as_posix(), line, match["language"], match["mark"] or "", match["code"])
        if block.mark == "prints":
            found[-1].prints = block.code.splitlines()
            continue
        block.needs_worker, block.is_cell = block.mark == "with a worker", block.mark == "cell"
        if block.mark == "continues":
            before = next(earlier for earlier in reversed(found) if earlier.language == block.language)
            block.code = before.code + "\n" + block.code
            block.needs_worker, block.is_cell = before.needs_worker, before.is_cell
        if block.mark.startswith("file: "):
            files[block.mark.removeprefix("file: ")] = block.code
        block.files = dict(files)
        block.id = match["id"] or ""
        found.append(block)
    return found


def all_blocks() -> Iterator[Block]:
    for path in DOCUMENTS:
        if path.exists():
            yield from blocks_of(path)


FRAMEWORKS = tuple(f"docs/agents/{name}.md" for name in ("claude", "langchain", "langgraph", "openai", "pydantic-ai"))
"""Pages whose blocks need what only `make test-agents` installs: tests/agents runs them."""
TUTORIAL = "docs/tutorial.md"
"""Its blocks depend on each other: tests/browser/test_tutorial.py runs them in order."""
PYTHON = [one for one in all_blocks() if one.language == "python" and one.document not in (*FRAMEWORKS, TUTORIAL)]
README = [block for block in PYTHON if block.document == "README.md"]


def output_of_python(*arguments: str, folder: Path) -> str:
    done = subprocess.run(
        [sys.executable, "-W", "error", *arguments],
        cwd=folder, capture_output=True, text=True, check=False, timeout=PATIENCE_S, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return done.stdout


def check_output(output: str, block: Block) -> None:
    """Compare line by line; `...` stands for anything in a line, and alone in a line for any number of lines."""
    if not block.prints:
        return
    pattern = "".join(
        r"(?:.*\n)*?" if line.strip() == "..." else re.escape(line.rstrip()).replace(r"\.\.\.", ".*") + r" *\n"
        for line in block.prints
    )
    assert re.fullmatch(pattern, output), f"{block} shows\n{chr(10).join(block.prints)}\nbut printed\n{output}"
