"""The page of the HTTP API's shapes, which only the site has, and the links to it from the routes' pages."""

import re

from docgen import http_reference
from docgen.site.pages import Page

_SHAPES = "http/shapes.md"
_INTRODUCTION = "# Shapes\n\nEvery field that is not marked as required may be left out of a body.\n"
_BODY_OR_RESPONSES = re.compile(r"^(?:Body|Responses): .*", re.MULTILINE)


def with_shapes(pages: dict[str, Page]) -> dict[str, Page]:
    """Return the pages and that of the shapes. In each route's body and responses, a shape's name links to it."""
    shapes = http_reference.shapes()
    name = re.compile(rf"\b({'|'.join(shapes)})\b")

    def link(line: re.Match[str]) -> str:
        return name.sub(lambda shape: f"[{shape[0]}](shapes.md#{shape[0].lower()})", line[0])

    routes = {
        path: Page(_BODY_OR_RESPONSES.sub(link, page.text), page.origin)
        for path, page in pages.items()
        if path.startswith("http/")
    }
    return pages | routes | {_SHAPES: Page("\n".join([_INTRODUCTION, *shapes.values()]), f"docs/{_SHAPES}")}
