"""Finds the line of user code that raised an exception, by parsing the text of a traceback. Pure.

The page of a failed run shows this line. The last frame of a traceback is often in a library, and the last exception
often only wraps the real cause, so `raised_at` looks for the user's own frame in the earliest exception. This is a
guess, and a wrong guess only shows a less helpful line.
"""

import re
from typing import NamedTuple

from osprotocol._foundation.packages import installed_root

_FRAME = re.compile(r'  File "(?P<file>[^"]+)", line (?P<number>[0-9]+), in (?P<function>.+)')
_GROUP_PREFIX = re.compile(r"(?: *\| )+")
"""The prefix of the lines of an exception group."""
_STDLIB_PATH = re.compile(r"[/\\]lib[/\\]python3[^/\\]*[/\\][^/\\]+|^<frozen [^>]+>")
"""Matches the part of a path that names a module or package of the standard library, or a frozen module."""
_WRAPPER_ERROR = re.compile(r"osprotocol\.errors\.(?:StepFailed|ChildFailed)Error\b")
"""Matches the errors by which osprotocol reports the failure of a step or child run to the workflow's code."""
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
        """The location of the frame's installed or standard package; None for code that is not installed."""
        stdlib_match = _STDLIB_PATH.search(self.file)
        return installed_root(self.file) or (stdlib_match[0] if stdlib_match else None)


class _ParsedException(NamedTuple):
    """One exception of a traceback: its frames, outermost first, and the line with its type and message."""

    frames: list[_Frame]
    error: str


def raised_at(traceback: str) -> CodeLine | None:
    """Return the innermost line of user code in the earliest exception that has one; None if there is none.

    User code is code that is not installed, or that is in the same package as the step's or workflow's function. If a
    step calls ``httpx.get`` and that raises, the result is the step's line with the call.
    """
    chain = _after_handled_failures(_parse_exception_chain(traceback))
    if not chain:
        return None
    # The first frame of the last exception is the function that the worker called, which may be installed too.
    user_packages = (None, chain[-1].frames[0].package)
    for frames, error in chain:
        user_frame = next((frame for frame in reversed(frames) if frame.package in user_packages), None)
        if user_frame is not None:
            source = "\n".join(user_frame.source[:_MAX_SOURCE_LINES])
            return CodeLine(user_frame.file, user_frame.number, user_frame.function, source, error)
    return None


def _after_handled_failures(chain: list[_ParsedException]) -> list[_ParsedException]:
    """Return the exceptions that follow the last wrapper error; the whole chain if none follows, or it has no wrapper.

    Code that handles one step's failure may call another step. The exceptions up to the wrapper belong to the first.
    """
    for index in reversed(range(len(chain))):
        if _WRAPPER_ERROR.match(chain[index].error):
            return chain[index + 1 :] or chain
    return chain


def _parse_exception_chain(traceback: str) -> list[_ParsedException]:
    """Return the frames and the error line of each chained exception, earliest first."""
    chain: list[_ParsedException] = []
    frames: list[_Frame] = []
    for raw_line in traceback.splitlines():
        prefix = _GROUP_PREFIX.match(raw_line)
        line = raw_line if prefix is None else raw_line[prefix.end() :]
        frame = _FRAME.fullmatch(line)
        if frame is not None:
            frames.append(_Frame(frame["file"], int(frame["number"]), frame["function"], []))
        elif not frames or not line.strip() or line.startswith("[..."):
            continue
        # An unindented line after frames is the exception's type and message.
        elif not line.startswith(" "):
            chain.append(_ParsedException(frames, line))
            frames = []
        # This is source code, unless it is only the markers with which Python underlines an expression.
        elif line.startswith("    ") and not set(line) <= set(" ^~"):
            frames[-1].source.append(line[4:])
    return chain
