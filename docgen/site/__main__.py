"""Builds the site into ``.site/html``. A broken link, an empty block or a page outside the navigation fails it."""

import os
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import yaml

from docgen.site import python_pages
from docgen.site.checks import empty_blocks, problems_in
from docgen.site.http_pages import with_shapes
from docgen.site.pages import DOCS, ROOT, Page, read_pages, with_linked_files
from docgen.site.search import add_search

FOLDER = ROOT / ".site"
SOURCE, HTML = FOLDER / "source", FOLDER / "html"
_CONFIG = Path(__file__).with_name("zensical.yml")
_NAVIGATION = Path(__file__).with_name("navigation.yml")
_REDIRECTS = Path(__file__).with_name("redirects.yml")


def _expand(entries: list[object], pages: dict[str, Page], listed: set[str]) -> list[object]:
    """Return navigation entries with each ``folder/*`` replaced by the pages of that folder."""
    found = list[object]()
    for entry in entries:
        if isinstance(entry, dict):
            [(title, target)] = entry.items()
            is_section = isinstance(target, list)
            found.append({title: _expand(target, pages, listed) if is_section else target})
            listed.update(() if is_section else [target])
        else:
            assert isinstance(entry, str)
            paths = [path for path in pages if path.startswith(entry[:-1])] if entry.endswith("*") else [entry]
            found += paths
            listed.update(paths)
    return found


def _stage() -> list[str]:
    """Write the pages and the configuration for Zensical, and return what is wrong with them."""
    redirects = yaml.safe_load(_REDIRECTS.read_text(encoding="utf-8"))
    pages = with_shapes(read_pages()) | python_pages.pages()
    listed = set[str]()
    navigation = _expand(yaml.safe_load(_NAVIGATION.read_text(encoding="utf-8")), pages, listed)
    for folder in (SOURCE, HTML):
        shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(DOCS / "pictures", SOURCE / "pictures")
    shutil.copy(_CONFIG.with_name("site.css"), SOURCE)
    for path, text in with_linked_files(pages).items():
        (SOURCE / path).parent.mkdir(parents=True, exist_ok=True)
        (SOURCE / path).write_text(text, encoding="utf-8")
    plugin = textwrap.indent(yaml.safe_dump([{"redirects": {"redirect_maps": redirects}}]), "  ")
    config = _CONFIG.read_text(encoding="utf-8") + plugin + yaml.safe_dump({"nav": navigation})
    (FOLDER / "mkdocs.yml").write_text(config, encoding="utf-8")
    unlisted = [f"{path} is not in {_NAVIGATION.relative_to(ROOT)}" for path in pages.keys() - listed]
    empty = [f"{path}: the block {mark!r} is empty" for path in pages for mark in empty_blocks(pages[path].text)]
    return empty + unlisted + [f"the navigation lists {path}, which does not exist" for path in listed - pages.keys()]


def main() -> None:
    """Build and check the site."""
    problems = _stage()
    build = [sys.executable, "-m", "zensical", "build", "--clean", "--strict", "--config-file", "mkdocs.yml"]
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"  # ruff formats the signatures
    if subprocess.run(build, cwd=FOLDER, env=os.environ | {"PATH": path}, check=False).returncode != 0:
        problems.append("Zensical reported problems")
    else:
        add_search(HTML, [path.relative_to(SOURCE).as_posix() for path in SOURCE.rglob("*.md")])
    problems = problems or problems_in(HTML)
    if problems:
        sys.exit("\n".join(problems))
    print(f"To read and search it: python3 -m http.server --bind 127.0.0.1 --directory {HTML.relative_to(ROOT)}")  # noqa: T201


if __name__ == "__main__":
    main()
