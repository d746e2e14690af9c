"""The examples in the last release's manual, and that release's own tests which execute them."""

import asyncio
import atexit
import sys
import tempfile
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from types import ModuleType
from zlib import crc32

import pytest

from tests.files import ROOT
from tests.gate.rotation import SLICES
from tests.releases.catalog import RELEASES, check_out
from tests.releases.last_scenarios.redirects import Redirects, ReleasedPackage
lazy from tests.browser.house import House, find_browser

_PATHS = ("README.md", "docs", "examples", "src/osprotocol/_runtime", "tests", ":!tests/releases")
"""The examples in the shell read ``examples``, and count the lines of those sources."""
_PACKAGE = "released_tests"
_FROM_TODAY = ("tests.agents.suite", "tests.browser.desk")
"""The scripted model, and the browser's patience. Their released versions import private names."""
_ABOUT_EARLIER_RELEASES = ("docs/upgrade-notes.md", "docs/upgrading-from-0.1.md")
"""The pages of 0.6.0 that show forms which it had deprecated."""


@dataclass(frozen=True)
class Example:
    """A block of the manual, or a page whose blocks belong together.

    Attributes:
        page: its path in the repository.
        line: where the block begins in the released page; None for a whole page.
        text: its text.
        check: executes it in an empty folder, and compares its output with the page.
        is_cheap: whether the gate runs it in every slice.
    """

    page: str
    line: int | None
    text: str
    check: Callable[[Path], None]
    is_cheap: bool = False

    @property
    def id(self) -> str:
        return self.page if self.line is None else f"{self.page}:{self.line}"

    def is_in_slice(self, number: int, exceptions: Collection[str], changed: Collection[str]) -> bool:
        """Return whether the gate runs it: always, in its turn, or because its page is being rewritten without it."""
        has_its_turn = crc32(self.id.encode()) % SLICES == number % SLICES
        return self.is_cheap or has_its_turn or self.id in exceptions or (self.page in changed and self._is_rewritten())

    def _is_rewritten(self) -> bool:
        today = ROOT / self.page
        return not today.exists() or self.text not in today.read_text(encoding="utf-8")


@cache
def folder() -> Path:
    """The files of the last release. Its tests are imported under another name, beside today's."""
    temporary = tempfile.TemporaryDirectory(prefix="osp-release-")
    atexit.register(temporary.cleanup)
    checkout = check_out(RELEASES[-1], Path(temporary.name), *_PATHS)
    listed = Redirects.read(Path(__file__).with_name("redirects.toml"))
    imports = {"tests": _PACKAGE, **{name: name for name in _FROM_TODAY}, **listed.imports}
    package = (checkout / "tests").rename(checkout / _PACKAGE)
    sys.meta_path.insert(0, ReleasedPackage(_PACKAGE, package, replace(listed, imports=imports)))
    return checkout


def released(module: str) -> ModuleType:
    """Import a module of the last release's ``tests``."""
    folder()
    return import_module(f"{_PACKAGE}.{module}")


def of_block(block, check: Callable[[Path], None], *, is_cheap: bool = False) -> Example:
    lines = (folder() / block.document).read_text(encoding="utf-8").splitlines(keepends=True)[block.line :]
    return Example(block.document, block.line, "".join(lines[: lines.index("```\n")]), check, is_cheap)


def examples() -> list[Example]:
    """Return every example that needs no agent framework."""
    return [one for one in (*_blocks(), *_pages()) if one.page not in _ABOUT_EARLIER_RELEASES]


def _blocks() -> Iterator[Example]:
    tests, terminals = released("docs.test_blocks"), released("docs.test_terminals")
    for block in tests.PYTHON:
        if not block.mark.startswith("not run"):
            check = partial(tests.test_a_python_block_runs_and_prints_what_is_shown, block)
            yield of_block(block, check, is_cheap=block in tests.README)
    for block in tests.SHELL:
        yield of_block(block, partial(tests.test_a_shell_block_works_when_pasted, block))
    for first, second in zip(terminals.WORKERS, terminals.ANSWERS, strict=True):
        check = partial(terminals.test_a_worker_in_one_terminal_is_answered_from_another, first, second)
        yield of_block(second, check)


def _pages() -> Iterator[Example]:
    check_by_page = {
        "docs/tutorial.md": _follow_the_tutorial,
        "docs/fastapi.md": released("docs.test_fastapi").test_a_refund_survives_a_killed_server,
        "docs/agents/mcp-and-a2a.md": _call_as_other_agents,
    }
    for page, check in check_by_page.items():
        yield Example(page, None, (folder() / page).read_text(encoding="utf-8"), check)


def _follow_the_tutorial(target: Path) -> None:
    executable = find_browser() or pytest.skip("the tutorial needs a browser, and none is on PATH")
    house = House(executable).open()
    try:
        house.run(released("browser.test_tutorial").test_the_tutorial_works_from_top_to_bottom(house.browser, target))
    finally:
        house.close()


def _call_as_other_agents(target: Path) -> None:
    tests = released("docs.test_agents")
    for protocol in ("mcp", "a2a"):
        (target / protocol).mkdir()
        for name, code in tests.EXAMPLES["mcp-workflow"].files.items():
            (target / protocol / name).write_text(code, encoding="utf-8")
    asyncio.run(tests.test_a_client_starts_the_command_that_it_was_given(target / "mcp"))
    tests.test_the_requests_of_another_agent_are_answered(target / "a2a")
