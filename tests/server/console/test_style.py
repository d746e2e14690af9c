"""The visual language and the shape of the script: lengths and colours are tokens, modules are short."""

import re
from pathlib import Path

import pytest

from osprotocol.server import console

HOME = Path(console.__file__).parent
STYLESHEETS = sorted(path for path in (HOME / "static").glob("*.css") if path.name != "tokens.css")
TEMPLATES = sorted((HOME / "templates").glob("*.html"))
MODULES = sorted((HOME / "static").glob("*.js"))
MOST_LINES = 150

LENGTH = re.compile(r"(?<![\w.#-])-?(?:\d*\.)?\d+(?:px|rem|em|ex|ch|lh|pt|cm|mm|in|pc)\b")
COLOUR = re.compile(
    r"#[0-9a-f]{3,8}\b|\b(?:rgba?|hsla?|hwb|lab|lch|oklab|oklch|color|color-mix|light-dark)\(|"
    r"(?<![\w-])(?:white|black|red|green|blue|gray|grey|orange|yellow|purple)(?![\w-])",
    re.IGNORECASE,
)
LINES = {"1px", "2px", "3px"}
CHANGES = {"30rem", "40rem", "60rem"}
"""Widths at which a layout changes; conditions cannot read tokens."""


def strays(css: str) -> list[str]:
    """What is no token in a stylesheet."""
    plain = re.sub(r"/\*.*?\*/", "", css, flags=re.DOTALL)
    found = []
    for name, value in re.findall(r"([\w-]+)\s*:\s*([^;{}]+)[;}]", plain):
        wrong = [one for one in LENGTH.findall(value) if one.lstrip("-") not in LINES] + COLOUR.findall(value)
        if name == "font-weight" and value.strip() not in ("400", "500", "600"):
            wrong.append(value)
        found += [f"{name}: {one}" for one in wrong]
    for condition in re.findall(r"@(?:media|container)[^{]*", plain):
        found += [f"{condition.strip()}" for one in LENGTH.findall(condition) if one not in CHANGES]
    return found


@pytest.mark.parametrize("path", STYLESHEETS, ids=lambda path: path.name)
def test_lengths_and_colours_are_tokens(path: Path) -> None:
    """Else each page gets a language of its own. What is missing is added to tokens.css, for all."""
    assert strays(path.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize(
    "css",
    [
        "a { margin: 5px; }", "a { gap: 0 0.3rem }", "a { color: #fff; }", "a { color: rgb(0 0 0 / 1); }",
        "a { background: white; }", "a { font-weight: 700; }", "@media (width < 50rem) { a { margin: 0; } }",
    ],
)  # fmt: skip
def test_what_is_no_token_is_found(css: str) -> None:
    """Each of these once stood in the stylesheet."""
    assert len(strays(css)) == 1


def test_every_token_that_is_used_exists() -> None:
    """A misspelled one is no error in a browser: the declaration is ignored."""
    text = "".join(path.read_text(encoding="utf-8") for path in (HOME / "static").glob("*.css"))
    assert not set(re.findall(r"var\((--[\w-]+)", text)) - set(re.findall(r"(--[\w-]+)\s*:", text))


@pytest.mark.parametrize("path", TEMPLATES, ids=lambda path: path.name)
def test_templates_leave_looks_to_the_stylesheets(path: Path) -> None:
    """No style, no colour and no length with a unit in an attribute; numbers of a drawing have none."""
    text = path.read_text(encoding="utf-8")
    assert not re.search(r"\sstyle=", text)
    colours = re.findall(r'\s(?:fill|stroke|stop-color|color|bgcolor)="([^"]*)"', text)
    assert not [one for one in colours if one not in ("none", "currentColor") and not one.startswith("url(#")]
    assert not re.findall(r'="[^"{]*\d(?:px|rem|em|pt)"', text)


@pytest.mark.parametrize("path", MODULES, ids=lambda path: path.name)
def test_modules_are_short(path: Path) -> None:
    """One purpose each; what they import is there, and what they draw is left to the stylesheets."""
    text = path.read_text(encoding="utf-8")
    lines = text.splitlines()
    assert len(lines) < MOST_LINES
    assert max(map(len, lines)) <= 120
    assert not [name for name in re.findall(r'from "\./([^"]+)"', text) if not (path.parent / name).exists()]
    assert ".style." not in text
