"""The size and the structure of the manual."""

import re
import shutil
import subprocess
import sys

import pytest
import yaml

from tests.cli.terminal import OnTerminal
from tests.docs.recipes.pages import EXAMPLES
from tests.files import ROOT, own_files

NAVIGATION = yaml.safe_load((ROOT / "docgen" / "site" / "navigation.yml").read_text(encoding="utf-8"))
MOST_WORDS_BY_PART = {
    "Get started": 4_850,
    "Guides": 13_850,
    "Approvals": 3_800,
    "Integrations": 5_950,
    "Agents": 7_100,
    "Production": 17_330,
    "Background": 5_420,
    "Reference": 33_700,
}
"""92,000 in all, as `wc -w` counts them. To add a sentence to a full part, remove another."""


def addresses_in(entry):
    if isinstance(entry, str):
        return [entry]
    return [
        address for inner in (entry.values() if isinstance(entry, dict) else entry) for address in addresses_in(inner)
    ]


ADDRESSES_BY_PART = {part: addresses_in(pages) for entry in NAVIGATION for part, pages in entry.items()}


def pages_of(part):
    return [path for address in ADDRESSES_BY_PART[part] for path in own_files(ROOT / "docs", address)]


@pytest.mark.parametrize("part", MOST_WORDS_BY_PART)
def test_a_part_keeps_to_its_word_budget(part):
    assert sum(len(path.read_text(encoding="utf-8").split()) for path in pages_of(part)) <= MOST_WORDS_BY_PART[part]


def test_every_page_counts_toward_one_budget():
    assert sorted(path for part in MOST_WORDS_BY_PART for path in pages_of(part)) == own_files(ROOT / "docs", "**/*.md")


def test_the_readme_groups_the_pages_as_the_site_does():
    table = (ROOT / "README.md").read_text(encoding="utf-8").partition("| Part | Pages |\n|---|---|\n")[2]
    shown = {
        part: [link.removeprefix("docs/").lower() for link in re.findall(r"]\((.+?)\)", links)]
        for part, links in re.findall(r"^\| (.+?) \| (.+) \|$", table, re.MULTILINE)
    }
    listed = {
        part: [address for address in addresses if address != "index.md" and not address.endswith("*")]
        for part, addresses in ADDRESSES_BY_PART.items()
    }
    assert list(shown.items()) == list(listed.items())


@pytest.mark.slow
def test_the_first_example_of_the_readme_shows_in_a_terminal_what_the_readme_says(tmp_path):
    question, _starter, prompt, result = EXAMPLES["readme-terminal"].code.splitlines()
    (tmp_path / "publish.py").write_text(EXAMPLES["readme-workflow"].code, encoding="utf-8")
    with OnTerminal(tmp_path, "run", "publish.py:publish", "Tokyo") as terminal:
        terminal.expect(question)
        terminal.expect(prompt.removesuffix("y"))
        terminal.type("y\n")
        terminal.expect(result)
        assert terminal.end() == 0


def test_the_examples_of_the_readme_do_not_fail_the_style_check_of_the_clone_that_they_are_saved_in(tmp_path):
    (tmp_path / ".git").mkdir()
    for name in (".gitignore", "pyproject.toml"):
        shutil.copy(ROOT / name, tmp_path)
    for name, example in (("publish.py", "readme-workflow"), ("tasks.py", "readme-task")):
        (tmp_path / name).write_text(EXAMPLES[example].code, encoding="utf-8")
    checked = subprocess.run([sys.executable, "-m", "ruff", "check", "."], cwd=tmp_path, capture_output=True, text=True)
    assert checked.returncode == 0, checked.stdout


@pytest.mark.parametrize("page", ["cli", "deploy", "engines", "errors", "http-api", "upgrading"])
def test_a_page_that_a_release_names_in_its_messages_or_files_exists(page):
    assert (ROOT / "docs" / f"{page}.md").is_file()


def test_every_page_that_the_source_names_exists():
    source = "".join(path.read_text(encoding="utf-8") for path in own_files(ROOT / "src", "**/*.py"))
    assert [page for page in set(re.findall(r"docs/[\w/.-]+\.md", source)) if not (ROOT / page).is_file()] == []
