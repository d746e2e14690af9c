"""Every block of the documents that can run does run, and prints what the documents say.

The marks are HTML comments on the line above a block; README.md in this folder explains them.
"""

import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests.docs.blocks import DOCUMENTS, PYTHON, README, Block, all_blocks, check_output, output_of_python
from tests.files import ROOT
from tests.patience import PATIENCE_S

CELL_RUNNER = Path(__file__).with_name("run_cell.py")
WORKER_RUNNER = Path(__file__).with_name("run_with_worker.py")
MARKS = re.compile(
    r"with a worker|cell|continues|not run: .+|prints|run|fails|file: [\w.]+|terminal [12]|generated: .+"
)
# What a block finds below `src`: a part, since one of them takes its time over every file.
SOURCES = "src/osprotocol/_runtime"


SHELL = [block for block in all_blocks() if block.language == "sh" and block.mark == "run"]


@pytest.mark.parametrize("block", README, ids=str)
def test_a_program_of_the_readme_runs_as_a_file_on_its_own(block: Block, tmp_path: Path) -> None:
    assert block.mark != "continues"
    (tmp_path / "program.py").write_text(block.code, encoding="utf-8")
    check_output(output_of_python("program.py", folder=tmp_path), block)


def test_the_readme_shows_a_workflow_before_its_first_section() -> None:
    assert "@workflow" in README[0].code
    before_example = (ROOT / "README.md").read_text(encoding="utf-8").partition("```python")[0]
    assert re.findall(r"^#+ (.+)$", before_example, re.MULTILINE) == ["osprotocol"]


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
    if block.is_cell:
        return [str(CELL_RUNNER)]
    if block.needs_worker:
        return [str(WORKER_RUNNER)]
    if block.has_tests:
        return ["-m", "pytest", "-o", "anyio_mode=auto", "-p", "no:schemathesis", "-p", "no:langsmith_plugin"]
    return []


def test_no_python_block_is_a_syntax_error_as_a_file() -> None:
    for block in all_blocks():
        if block.language == "python" and not block.is_cell:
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


def test_no_two_examples_have_the_same_id() -> None:
    counts = Counter(block.id for block in all_blocks() if block.id)
    assert [name for name, count in counts.items() if count > 1] == []
