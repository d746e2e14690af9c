"""Writes the generated parts of the documents from the code, for `make docs`.

Everything between ``<!-- generated: NAME -->`` and ``<!-- end -->`` is replaced. A test fails when a part is not
current.
"""

import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

from docgen import blocking_types, cli_reference, event_reference, http_reference, limit_reference, python_reference
from tests.files import ROOT
from tests.lab import guarantees
from tests.protocol.error_samples import SAMPLES

_PART = re.compile(r"(<!-- generated: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)


def table(head: list[str], rows: list[list[str]]) -> str:
    """A Markdown table."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines) + "\n"


def errors() -> str:
    """Every error: code, HTTP status, class, meaning, and what it says."""
    rows = []
    for sample in SAMPLES:
        found = type(sample)
        meaning = (found.__doc__ or "").splitlines()[0]
        rows.append([f"`{found.code}`", str(found.http_status), f"`{found.__name__}`", meaning, str(sample)])
    return table(["code", "HTTP", "class", "meaning", "says, for example"], rows)


PARTS: dict[str, Callable[[], str]] = {
    "errors": errors,
    **{name: partial(str, text) for name, text in http_reference.parts().items()},
    "cli": cli_reference.reference,
    "variables": cli_reference.variables,
    "python": python_reference.reference,
    "events": event_reference.reference,
    "limits": limit_reference.reference,
    "lab": guarantees.figures,
    "deploys": guarantees.attention_rates,
}


def generated(text: str) -> str:
    """The document with its generated parts as the code makes them now."""
    return _PART.sub(lambda found: f"{found[1]}\n{PARTS[found[2]]()}\n{found[3]}", text)


def documents() -> list[Path]:
    """The documents that have generated parts."""
    pages = sorted([*ROOT.glob("docs/*.md"), *ROOT.glob("docs/http/*.md"), ROOT / "tests" / "lab" / "README.md"])
    return [path for path in pages if _PART.search(path.read_text(encoding="utf-8"))]


def write_all() -> None:
    """Write the types of the blocking client, and every document whose generated parts are out of date."""
    blocking_types.PATH.write_text(blocking_types.stub(), encoding="utf-8")
    for document in documents():
        old = document.read_text(encoding="utf-8")
        new = generated(old)
        if new != old:
            document.write_text(new, encoding="utf-8")
            print(f"{document.relative_to(ROOT)}: written anew")  # noqa: T201
