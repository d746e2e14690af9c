"""Every block of the documents that can run does run, and prints what the documents say.

The marks are HTML comments on the line above a block; README.md in this folder explains them.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.files import documents
from tests.patience import PATIENCE_S

ROOT = Path(__file__).resolve().parents[2]
CELL_RUNNER = Path(__file__).with_name("run_cell.py")
DOCUMENTS = documents()
FENCE = re.compile(
    r"(?:^<!-- (?P<mark>[^\n]*?) -->\n+)?^```(?P<language>\w*)\n(?P<code>.*?)^```$", re.MULTILINE | re.DOTALL
)
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
MARKS = re.compile(r"continues|not run: .+|prints|run|fails|file: [\w.]+|terminal [12]|generated: .+")
# What a block finds below `src`: a part, since one of them takes its time over every file.
SOURCES = "src/osprotocol/_runtime"


@dataclass
class Block:
    """A fenced block: its code with what it continues, and what it has to print."""

    document: str
    line: int
    language: str
    mark: str
    code: str
    heading: str = ""
    prints: list[str] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.document}:{self.line}"


def blocks_of(path: Path) -> list[Block]:
    """The blocks of a document, those that only say what another prints joined to it."""
    text = path.read_text(encoding="utf-8")
    found: list[Block] = []
    files: dict[str, str] = {}
    headings, prose_start = [""], 0
    for match in FENCE.finditer(text):
        headings += HEADING.findall(text, prose_start, match.start())
        prose_start = match.end()
        line = text.count("\n", 0, match.start("language")) + 1
        block = Block(path.relative_to(ROOT).as_posix(), line, match["language"], match["mark"] or "", match["code"])
        if block.mark == "prints":
            found[-1].prints = block.code.splitlines()
            continue
        if block.mark == "continues":
            before = next(earlier for earlier in reversed(found) if earlier.language == block.language)
            block.code = before.code + "\n" + block.code
        if block.mark.startswith("file: "):
            files[block.mark.removeprefix("file: ")] = block.code
        block.files = dict(files)
        block.heading = headings[-1]
        found.append(block)
    return found


def all_blocks() -> Iterator[Block]:
    for path in DOCUMENTS:
        if path.exists():
            yield from blocks_of(path)


FRAMEWORKS = tuple(f"docs/agents/{name}.md" for name in ("claude", "langchain", "langgraph", "openai", "pydantic-ai"))
"""Pages whose blocks need what only `make test-agents` installs: tests/agents runs them."""
NOTEBOOKS = "docs/notebooks.md"
"""The only page whose blocks are cells, with `await` at the top level."""
TUTORIAL = "docs/tutorial.md"
"""Its blocks depend on each other: tests/browser/test_tutorial.py runs them in order."""
PYTHON = [one for one in all_blocks() if one.language == "python" and one.document not in (*FRAMEWORKS, TUTORIAL)]
README = [block for block in PYTHON if block.document == "README.md"]
SHELL = [block for block in all_blocks() if block.language == "sh" and block.mark == "run"]


@pytest.mark.parametrize("block", README, ids=str)
def test_a_program_of_the_readme_runs_as_a_file_on_its_own(block: Block, tmp_path: Path) -> None:
    assert block.mark != "continues"
    (tmp_path / "program.py").write_text(block.code, encoding="utf-8")
    check_output(output_of_python("program.py", folder=tmp_path), block)


def test_the_readme_shows_a_whole_workflow_in_its_first_25_lines() -> None:
    assert "@workflow" in README[0].code
    assert README[0].line + README[0].code.count("\n") <= 25


@pytest.mark.parametrize(
    "block", [block for block in PYTHON if block not in README and not block.mark.startswith("not run")], ids=str
)
@pytest.mark.slow
def test_a_python_block_runs_and_prints_what_is_shown(block: Block, tmp_path: Path) -> None:
    """A block runs as a file beside those that its page has shown: with pytest if it has tests, else with Python."""
    script = tmp_path / (block.mark.removeprefix("file: ") if block.mark.startswith("file: ") else "block.py")
    for name, code in {**block.files, script.name: block.code}.items():
        (tmp_path / name).write_text(code, encoding="utf-8")
    check_output(output_of_python(*runner_of(block), script.name, folder=tmp_path), block)


def runner_of(block: Block) -> list[str]:
    if block.document == NOTEBOOKS:
        return [str(CELL_RUNNER)]
    if re.search(r"^(async )?def test_", block.code, re.MULTILINE):
        return ["-m", "pytest", "-o", "anyio_mode=auto", "-p", "no:schemathesis", "-p", "no:langsmith_plugin"]
    return []


def output_of_python(*arguments: str, folder: Path) -> str:
    done = subprocess.run(
        [sys.executable, "-W", "error", *arguments],
        cwd=folder, capture_output=True, text=True, check=False, timeout=PATIENCE_S, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_no_python_block_is_a_syntax_error_as_a_file() -> None:
    for block in all_blocks():
        if block.language == "python" and block.document != NOTEBOOKS:
            compile(block.code, str(block), "exec", dont_inherit=True)


@pytest.mark.parametrize("block", SHELL, ids=str)
@pytest.mark.slow
def test_a_shell_block_works_when_pasted(block: Block, tmp_path: Path) -> None:
    """A shell block that is marked to be run works in a checkout, with the files that the document told to write."""
    for name in ("examples", SOURCES):
        shutil.copytree(ROOT / name, tmp_path / name, ignore=shutil.ignore_patterns("__pycache__", "out", ".osp"))
    binaries = Path(sys.executable).parent
    os.symlink(binaries.parent, tmp_path / ".venv")
    for name, code in block.files.items():
        (tmp_path / name).write_text(code, encoding="utf-8")
    done = subprocess.run(
        ["bash", "-e", "-c", block.code],
        cwd=tmp_path, capture_output=True, text=True, check=False, timeout=PATIENCE_S, stdin=subprocess.DEVNULL,
        env={**os.environ, "PATH": f"{binaries}:{os.environ['PATH']}"},
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    check_output(done.stdout, block)


def check_output(output: str, block: Block) -> None:
    """Compare line by line; `...` stands for anything in a line, and alone in a line for any number of lines."""
    if not block.prints:
        return
    pattern = "".join(
        r"(?:.*\n)*?" if line.strip() == "..." else re.escape(line.rstrip()).replace(r"\.\.\.", ".*") + r" *\n"
        for line in block.prints
    )
    assert re.fullmatch(pattern, output), f"{block} shows\n{chr(10).join(block.prints)}\nbut printed\n{output}"


def test_every_mark_is_known() -> None:
    """A misspelled mark would silently change what is tested."""
    unknown = [f"{block}: {block.mark}" for block in all_blocks() if block.mark and not MARKS.fullmatch(block.mark)]
    assert not unknown


def test_every_link_to_a_file_leads_somewhere() -> None:
    """Links between the documents and into the code point to files that exist."""
    dead = []
    for path in DOCUMENTS:
        text = path.read_text(encoding="utf-8") if path.exists() else ""
        for target in re.findall(r"\]\((?!https?://|#|mailto:)([^)#\s]+)", text):
            if not (path.parent / target).exists():
                dead.append(f"{path.name}: {target}")
    assert not dead
