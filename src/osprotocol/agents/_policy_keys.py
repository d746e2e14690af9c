"""Which tools a key of a policy is about, besides the one with exactly that name."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import NamedTuple

_MCP_SERVER = re.compile(r"mcp__((?!__)[^*])+")
"""Claude's name for all tools of a server."""
_FOREIGN_SYNTAX = re.compile(r"[()|,?\[\]{}^$\\]|(^|_)\.[*+]|^\s|\s$|\s.*\*")
_REGEX_PART = re.compile(r"\.[*+]|\?|(?<=_)[(\[{][^)\]}]*[)\]}]")
_ARGUMENTS = re.compile(r"(?<=[\w*])\s*\([^)]*\)?")
_SEPARATORS = re.compile(r"[()|,^$]")
_FIRST_WORD = re.compile(r"^[^\s:\[{]*")


class Key(NamedTuple):
    """A key as far as we can read it.

    Attributes:
        pattern: only ``*`` is special in it.
        mentioned: patterns of the tools that it seems to restrict in another syntax, as ``Bash(rm:*)`` does.
        has_foreign_syntax: it has characters that are common in other kinds of patterns, and rare in names.
    """

    pattern: str
    mentioned: tuple[str, ...] = ()
    has_foreign_syntax: bool = False

    @property
    def is_name(self) -> bool:
        """Whether it can only be the name of one tool."""
        return "*" not in self.pattern and not self.mentioned

    def matches(self, tool: str) -> bool:
        """Whether it covers all calls of a tool."""
        return _fits(tool, self.pattern)

    def mentions(self, tool: str) -> bool:
        """Whether it may be meant for some calls of a tool."""
        return any(_fits(tool, pattern) for pattern in self.mentioned)


@lru_cache(maxsize=1024)
def read_key(key: object) -> Key:
    """Return what a key is about."""
    if not isinstance(key, str):
        return Key("")
    if not _FOREIGN_SYNTAX.search(key):
        tool = key.partition(":")[0]  # in "Bash:rm*"; in "*:delete", it is a namespace
        guess = key.replace(".*", "*") if "*" in tool else tool  # "Notebook.*" may be a regular expression
        return Key(_pattern_of(key), () if guess == key else (guess,))
    without_arguments = _ARGUMENTS.sub(",", _REGEX_PART.sub("*", key))
    tools = [tool.strip() for tool in _SEPARATORS.split(without_arguments)]
    first_words = [word for tool in tools for word in _FIRST_WORD.findall(tool) if word != "*"]  # in "Bash rm *"
    return Key(key, tuple(map(_pattern_of, tools + first_words)), has_foreign_syntax=True)


def _fits(tool: str, pattern: str) -> bool:
    return fnmatchcase(tool, pattern.replace("[", "[[]").replace("?", "[?]"))


def _pattern_of(name: str) -> str:
    return f"{name}__*" if _MCP_SERVER.fullmatch(name) else name
