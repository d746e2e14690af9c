"""Finds the line of user code that raised an exception, by parsing a Python traceback. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

from osprotocol._foundation.packages import installed_root

_FRAME = re.compile(r'  File "(?P<file>[^"]+)", line (?P<number>[0-9]+), in (?P<function>.+)')
_GROUP_PREFIX = re.compile(r"(?: *\| )+")
"""The prefix of the lines of an exception group."""
_OF_PYTHON = re.compile(r"[/\\]lib[/\\]python3[^/\\]*[/\\][^/\\]+|^<frozen [^>]+>")
_WRAPPER_ERROR = re.compile(r"osprotocol\.errors\.(?:StepFailed|ChildFailed)Error\b")
_MAX_SOURCE_LINES = 5


class CodeLine(NamedTuple):
    """Where an exception was raised.

    Attributes:
        file: the full path.
        source: the line, or the first lines of a long statement; "" if the source was unavailable.
        error: the exception's type and message.
    """

    file: str
    number: int
    function: str
    source: str
    error: str

    @property
    def file_name(self) -> str:
        """The last component of the path."""
        return re.split(r"[/\\]", self.file)[-1]


class _Frame(NamedTuple):
    file: str
    number: int
    function: str
    source: list[str]

    @property
    def package(self) -> str | None:
        """The frame's package; None for code that is not installed."""
        found = _OF_PYTHON.search(self.file)
        return installed_root(self.file) or (found[0] if found else None)


def raised_at(traceback: str) -> CodeLine | None:
    """Return the innermost line of user code in the root-cause exception; None if no frame was recorded.

    User code is code that is not installed, or that is in the same package as the called function.
    """
    chain = _chain(traceback)
    # Code that handles one step's failure may call another step. Skip the exceptions of the handled failure.
    wrappers = [number for number, (_, error) in enumerate(chain, 1) if _WRAPPER_ERROR.match(error)]
    chain = chain[wrappers[-1] if wrappers else 0 :] or chain
    if not chain:
        return None
    user_packages = (None, chain[-1][0][0].package)
    for frames, error in chain:
        found = next((frame for frame in reversed(frames) if frame.package in user_packages), None)
        if found is not None:
            source = "\n".join(found.source[:_MAX_SOURCE_LINES])
            return CodeLine(found.file, found.number, found.function, source, error)
    return None


def _chain(traceback: str) -> list[tuple[list[_Frame], str]]:
    """Return the frames and the error line of each chained exception, earliest first."""
    chain: list[tuple[list[_Frame], str]] = []
    frames: list[_Frame] = []
    for raw_line in traceback.splitlines():
        prefix = _GROUP_PREFIX.match(raw_line)
        line = raw_line if prefix is None else raw_line[prefix.end() :]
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
