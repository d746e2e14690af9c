"""The pages of the site, from documents that are written to be read in the repository."""

import posixpath
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
_PAGE_BY_DOCUMENT = {
    "README.md": "index.md",
    "ARCHITECTURE.md": "architecture.md",
    "DESIGN.md": "design.md",
    "STORAGE-FORMAT.md": "storage-format.md",
    "CONTRIBUTING.md": "contributing.md",
    "CHANGELOG.md": "changelog.md",
}
_FILES = "repository"
_MARKED_FENCE = re.compile(r"^<!-- (?:file: (?P<file>\S+)|continues) -->\n```\w+$", re.MULTILINE)
_FENCE = re.compile(r"(^ *```.*?^ *```$)", re.MULTILINE | re.DOTALL)
_LINK = re.compile(r"(?<=\]\()(?!\w+:)[^)\s]+(?=\))|(?<=<img src=\")[^\"]+")
_LANGUAGE_BY_SUFFIX = {
    ".py": "python",
    ".yml": "yaml",
    ".yaml": "yaml",
    ".service": "ini",
    ".conf": "nginx",
    "": "docker",
}


class Page(NamedTuple):
    """Markdown, and the path in the repository that its links are relative to."""

    text: str
    origin: str


def read_pages() -> dict[str, Page]:
    """Return the documents by their path in the site."""
    paths = {path.relative_to(DOCS).as_posix(): path for path in sorted(DOCS.rglob("*.md"))}
    paths |= {page: ROOT / name for name, page in _PAGE_BY_DOCUMENT.items()}
    return {name: Page(_read(path), path.relative_to(ROOT).as_posix()) for name, path in paths.items()}


def _read(path: Path) -> str:
    return path.read_text(encoding="utf-8")


def replace_links(text: str, replace: Callable[[str], str]) -> str:
    """Return Markdown with a function applied to the target of each relative link outside its code blocks."""
    parts = _FENCE.split(text)
    parts[::2] = [_LINK.sub(lambda link: replace(link[0]), part) for part in parts[::2]]
    return "".join(parts)


def with_linked_files(pages: dict[str, Page]) -> dict[str, str]:
    """Return the text of each page, and a page for each file of the repository that one links to.

    The site then needs no public repository.
    """
    texts, pending = dict[str, str](), dict(pages)

    def target_of(link: str, name: str, origin: str) -> str:
        path, sign, anchor = link.partition("#")
        if not path:
            return link
        file = posixpath.normpath(posixpath.join(posixpath.dirname(origin), path))
        page = _PAGE_BY_DOCUMENT.get(file, file.removeprefix("docs/"))
        if page not in pages and not page.startswith("pictures/") and (ROOT / file).exists():
            page = f"{_FILES}/{file.replace('.', '-')}.md"
            if (ROOT / file).is_file() and not file.endswith(".md"):
                texts[page] = _listing_of(file)
            elif page not in texts and page != name:
                pending[page] = _page_of(file)
        return posixpath.relpath(page, posixpath.dirname(name) or ".") + sign + anchor

    while pending:
        name, page = pending.popitem()
        texts[name] = _as_python_markdown(replace_links(page.text, partial(target_of, name=name, origin=page.origin)))
    return texts


def _page_of(file: str) -> Page:
    """Return the page for a folder, or for a document outside the manual."""
    path = ROOT / file
    if path.is_file():
        return Page(_read(path), file)
    names = sorted(one.name for one in path.iterdir() if not one.name.startswith(("_", ".")))
    return Page(f"# `{file}/`\n\n" + "".join(f"- [{one}]({one})\n" for one in names), f"{file}/.")


def _listing_of(file: str) -> str:
    language, fence = _LANGUAGE_BY_SUFFIX.get(Path(file).suffix, "text"), "`" * 8  # longer than any in the file
    return f"# `{file}`\n\n{fence}{language}\n{_read(ROOT / file)}\n{fence}\n"


def _as_python_markdown(text: str) -> str:
    """Give code blocks their titles, and unescape bars in code, where Python-Markdown would show the backslash."""
    parts = _FENCE.split(_MARKED_FENCE.sub(lambda fence: f'{fence[0]} title="{fence["file"] or "continued"}"', text))
    parts[::2] = [re.sub(r"`[^`\n]+`", lambda code: code[0].replace("\\|", "|"), part) for part in parts[::2]]
    return "".join(parts)
