"""Adds a search to the built site, with Pagefind.

Zensical's own search finds only sections that contain every word exactly as it was typed. Pagefind looks at whole
pages, knows the stems of words, and lets the guides rank above the reference.
"""

import html
import subprocess
import sys
from collections.abc import Iterable
from fnmatch import fnmatch
from pathlib import Path

import yaml

KEYWORDS: dict[str, str] = yaml.safe_load(Path(__file__).with_name("keywords.yml").read_text(encoding="utf-8"))
_FOR_CONTRIBUTORS = ("repository/*", "architecture.md", "contributing.md", "design.md", "storage-format.md")
_ABOUT_OLD_RELEASES = ("changelog.md",)
_REPEATED = ("python.md", "http/shapes.md")
"""The full Python reference has the same names."""
_REFERENCE = (
    "python/*", "http/*", "cli.md", "errors.md", "events.md", "glossary.md", "limits.md", "protocol.md",
    "old-data.md",
)  # fmt: skip
_REFERENCE_WEIGHT = 0.5
"""These pages mention nearly everything, so at the usual weight of 1 they would hide the guides."""
_BOX = "<pagefind-modal-trigger></pagefind-modal-trigger><pagefind-modal></pagefind-modal>"


def add_search(site: Path, pages: Iterable[str]) -> None:
    """Give the search box to these pages, which are named as Markdown files, and write the index."""
    for page in pages:
        path = (site / page).with_suffix(".html")
        path.write_text(with_search(path.read_text(encoding="utf-8"), page), encoding="utf-8")
    command = ["pagefind", "--site", str(site), "--exclude-selectors", ".headerlink", "--silent"]
    subprocess.run([sys.executable, "-m", *command], check=True)


def with_search(text: str, page: str) -> str:
    """Return the HTML of a page with the search box, and with the attributes that say how to index it."""
    bundle = "../" * page.count("/") + "pagefind/pagefind-component-ui"
    head = f'<link rel="stylesheet" href="{bundle}.css"><script defer src="{bundle}.js"></script>'
    text = _insert(text, head, before="</head>")
    text = _insert(text, _BOX, before='<div class="md-header__source">')
    return _insert(text, _index_attributes(page), before='class="md-content__inner')


def _index_attributes(page: str) -> str:
    if _is_among(page, (*_FOR_CONTRIBUTORS, *_ABOUT_OLD_RELEASES, *_REPEATED)):
        return ""
    attributes = "data-pagefind-body "
    if _is_among(page, _REFERENCE):
        attributes += f'data-pagefind-weight="{_REFERENCE_WEIGHT}" '
    if page in KEYWORDS:
        attributes += f'data-pagefind-meta="keywords:{html.escape(KEYWORDS[page])}" '
    return attributes


def _is_among(page: str, patterns: Iterable[str]) -> bool:
    return any(fnmatch(page, pattern) for pattern in patterns)


def _insert(text: str, addition: str, *, before: str) -> str:
    if before not in text:
        raise ValueError(f"the theme's pages no longer contain {before!r}, so the search cannot be added")
    return text.replace(before, addition + before, 1)
