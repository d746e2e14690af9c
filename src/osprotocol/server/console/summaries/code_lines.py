"""The line of a user's code at which an exception began, read from a traceback as Python writes it. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

_FRAME = re.compile(r'  File "(?P<file>[^"]+)", line (?P<number>[0-9]+), in (?P<function>.+)')
_EDGE = re.compile(r"(?: *\| )+")
"""In front of the lines of a group of exceptions."""
_PACKAGE = re.compile(
    r"[/\\](?:site|dist)-packages[/\\](?P<installed>[^/\\]+)"
    r"|[/\\]lib[/\\]python3[^/\\]*[/\\](?P<library>[^/\\]+)|^<frozen (?P<frozen>[^>]+)>"
)
_OF_ANOTHER = re.compile(r"osprotocol\.errors\.(?:StepFailed|ChildFailed)Error\b")
_SOURCE_LINES = 5


class CodeLine(NamedTuple):
    """Where an exception was raised.

    Attributes:
        file: its whole path.
        source: the line, or the first lines of a long statement; "" where the source was not at hand.
        error: type and text of the exception.
    """

    file: str
    number: int
    function: str
    source: str
    error: str

    @property
    def file_name(self) -> str:
        """The last part of the path."""
        return re.split(r"[/\\]", self.file)[-1]


class _Frame(NamedTuple):
    file: str
    number: int
    function: str
    source: list[str]

    @property
    def package(self) -> str | None:
        """The package that it belongs to; None for code that is not installed."""
        found = _PACKAGE.search(self.file)
        return None if found is None else found[found.lastindex or 0]


def raised_at(traceback: str) -> CodeLine | None:
    """The last line of the user's own code in the exception that began it all; None if no frame was recorded.

    Own code is what is not installed, or in the same package as the function that was called.
    """
    chain = _chain(traceback)
    # Code that handles the failure of one step may call another: what comes before is told of the other one.
    others = [place for place, (_, error) in enumerate(chain, 1) if _OF_ANOTHER.match(error)]
    chain = chain[others[-1] if others else 0 :] or chain
    if not chain:
        return None
    own = (None, chain[-1][0][0].package)
    for frames, error in chain:
        found = next((frame for frame in reversed(frames) if frame.package in own), None)
        if found is not None:
            source = "\n".join(found.source[:_SOURCE_LINES])
            return CodeLine(found.file, found.number, found.function, source, error)
    return None


def _chain(traceback: str) -> list[tuple[list[_Frame], str]]:
    """The frames of each exception and what it said, the first one first."""
    chain: list[tuple[list[_Frame], str]] = []
    frames: list[_Frame] = []
    for told in traceback.splitlines():
        edge = _EDGE.match(told)
        line = told if edge is None else told[edge.end() :]
        frame = _FRAME.fullmatch(line)
        if frame is not None:
            frames.append(_Frame(frame["file"], int(frame["number"]), frame["function"], []))
        elif not frames or not line.strip() or line.startswith("[..."):
            continue
        elif not line.startswith(" "):
            chain.append((frames, line))
            frames = []
        elif line.startswith("    ") and not set(line) <= set(" ^~"):
            frames[-1].source.append(line[4:])
    return chain
