"""Checks the site: its links, as a browser would follow them, and that no content is missing or unrendered."""

import re
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

_LITERAL = ("code", "pre", "script", "style")
_UNRENDERED = re.compile(r"\| ?-{3}|\]\(|```|^:::|\n *(?:-|1\.) ")
"""A table, link, code block, reference or list that GitHub renders but Python-Markdown does not."""
_EMPTY_BLOCK = re.compile(r"^<!-- ((?:measured|generated): \w+) -->\s*<!-- end", re.MULTILINE)


class _Document(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.links, self.anchors, self.unrendered = set[str](), set[str](), list[str]()
        self._literal_depth = 0
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self._literal_depth += tag in _LITERAL
        for name, value in attrs:
            if value is not None and name in ("href", "src"):
                self.links.add(value)
            elif value is not None and name == "id":
                self.anchors.add(value)

    def handle_endtag(self, tag: str) -> None:
        self._literal_depth -= tag in _LITERAL

    def handle_data(self, data: str) -> None:
        if not self._literal_depth and (found := _UNRENDERED.search(data)):
            self.unrendered.append(data[found.start() :][:60])


def empty_blocks(markdown: str) -> list[str]:
    """Return the marks of the measured or generated blocks that have no content."""
    return _EMPTY_BLOCK.findall(markdown)


def problems_in(site: Path) -> list[str]:
    """Return a line for each broken link and each piece of raw Markdown. Links to other sites are not followed."""
    site = site.resolve()
    # The page for unknown addresses has absolute links, for the root of a web server.
    documents = {path: _Document(path) for path in sorted(site.rglob("*.html")) if path.name != "404.html"}
    return [f"{path.relative_to(site)}: {problem}" for path in documents for problem in _problems_of(path, documents)]


def _problems_of(path: Path, documents: dict[Path, _Document]) -> Iterator[str]:
    yield from (f"not rendered: {text!r}" for text in documents[path].unrendered)
    for link in sorted(documents[path].links):
        parts = urlsplit(link)
        if parts.scheme or parts.netloc:
            continue
        target, anchor = (path.parent / unquote(parts.path)).resolve() if parts.path else path, unquote(parts.fragment)
        if not target.exists() or (anchor and target in documents and anchor not in documents[target].anchors):
            yield f"broken link to {link}"
