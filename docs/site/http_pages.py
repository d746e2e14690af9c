"""Splits the reference of the HTTP API into a page for each resource."""

from __future__ import annotations

import re

from docs.site.pages import Page, replace_links

_WHOLE = "http-api.md"


def split(pages: dict[str, Page]) -> dict[str, Page]:
    """Return the pages with the parts of the reference, and with links that lead to these parts."""
    introduction, _, rest = pages[_WHOLE].text.partition("\n## Paths\n")
    routes, _, shapes = rest.partition("\n## Shapes\n")
    _, *resources = re.split(r"^### (.*)\n", routes, flags=re.MULTILINE)
    body_by_title = {
        title: body.replace("\n#### ", "\n## ") for title, body in zip(*[iter(resources)] * 2, strict=True)
    }
    body_by_title["Shapes"] = shapes.replace("\n### ", "\n## ")
    shape_names = re.findall(r"^### (\w+)$", shapes, flags=re.MULTILINE)
    moved = {name.lower(): f"http/shapes.md#{name.lower()}" for name in shape_names}
    moved |= {title.lower(): f"http/{title.lower()}.md" for title in body_by_title}

    def link_shapes(line: re.Match[str]) -> str:
        return re.sub(rf"\b({'|'.join(shape_names)})\b", lambda name: f"[{name[0]}](#{name[0].lower()})", line[0])

    contents = "".join(f"- [{title}](#{title.lower()})\n" for title in body_by_title)
    found = pages | {_WHOLE: pages[_WHOLE]._replace(text=f"{introduction}\n## Resources\n\n{contents}")}
    for title, body in body_by_title.items():
        text = re.sub(r"^(Body|Answers): .*", link_shapes, body, flags=re.MULTILINE)
        found[f"http/{title.lower()}.md"] = pages[_WHOLE]._replace(text=f"# {title}\n{text}")

    def relinked(page: Page) -> Page:
        def target_of(link: str) -> str:
            path, _, anchor = link.partition("#")
            is_about_http = path.endswith(_WHOLE) if path else page.origin.endswith(_WHOLE)
            return path.removesuffix(_WHOLE) + moved[anchor] if is_about_http and anchor in moved else link

        return page._replace(text=replace_links(page.text, target_of))

    return {name: relinked(page) for name, page in found.items()}
