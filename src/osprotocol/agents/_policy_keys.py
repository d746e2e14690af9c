"""Parses the keys of a policy mapping, to find the tools that a key applies to.

A key is a tool name, or a pattern in which only ``*`` is special. Users also write keys in the syntax of other systems,
such as Claude's ``Bash(rm:*)`` or a regular expression. Ignoring such a key could allow a call that it was meant to
restrict. This module therefore guesses which tools the key *mentions*, and `agents/policy.py` requires an approval for
every call of those tools. Guessing too many tools costs needless approvals; a tool that is missed keeps its rule from
the other keys.
"""

import re
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import NamedTuple

_MCP_SERVER = re.compile(r"mcp__((?!__)[^*])+")
"""Matches ``mcp__SERVER``, Claude's name for all tools of an MCP server. The tools are ``mcp__SERVER__TOOL``."""
_FOREIGN_SYNTAX = re.compile(r"[()|,?\[\]{}^$\\]|(^|_)\.[*+]|^\s|\s$|\s.*\*")
"""Finds punctuation or whitespace that suggests another syntax, as in ``Edit|Write``, ``db_.*`` or ``Bash rm *``."""
_REGEX_PART = re.compile(r"\.[*+]|\?|(?<=_)[(\[{][^)\]}]*[)\]}]")
"""Matches a part that is read as a wildcard: ``.*``, ``.+``, ``?``, or the group in ``db_(read|write)``."""
_ARGUMENTS = re.compile(r"(?<=[\w*])\s*\([^)]*\)?")
"""Matches the parenthesized arguments after a name, as in ``Bash(rm:*)``."""
_SEPARATORS = re.compile(r"[()|,^$]")
_FIRST_WORD = re.compile(r"^[^\s:\[{]*")


class PolicyKey(NamedTuple):
    """A parsed key of a policy.

    Attributes:
        pattern: matches the tools that the key applies to. Only ``*`` is special.
        mentioned: patterns for the tools that the key seems to restrict in an unsupported syntax.
        has_foreign_syntax: whether the key has characters that are common in other pattern languages, and rare in tool
            names.
    """

    pattern: str
    mentioned: tuple[str, ...] = ()
    has_foreign_syntax: bool = False

    @property
    def is_name(self) -> bool:
        """Whether the key can only be the exact name of one tool."""
        return "*" not in self.pattern and not self.mentioned

    def matches(self, tool: str) -> bool:
        """Return whether the key applies to every call of a tool."""
        return _matches_pattern(tool, self.pattern)

    def mentions(self, tool: str) -> bool:
        """Return whether the key seems to be meant for a tool, in an unsupported syntax."""
        return any(_matches_pattern(tool, pattern) for pattern in self.mentioned)


@lru_cache(maxsize=1024)
def parse_key(key: object) -> PolicyKey:
    """Parse a key of a policy. A key that is not a string matches no tool.

    Examples:
        ``db_*`` matches ``db_read``, and mentions nothing.
        ``mcp__github`` matches ``mcp__github__create_issue``.
        ``Bash(rm:*)``, ``Bash:rm*`` and ``Bash rm *`` mention ``Bash``.
        ``Edit|Write`` mentions ``Edit`` and ``Write``.
        ``Notebook.*`` matches ``Notebook.edit``, and mentions ``NotebookEdit``.
    """
    if not isinstance(key, str):
        return PolicyKey("")
    if not _FOREIGN_SYNTAX.search(key):
        # In "Bash:rm*", the tool is the part before the colon. In "*:delete", that part is a namespace.
        tool = key.partition(":")[0]
        guess = key.replace(".*", "*") if "*" in tool else tool  # "Notebook.*" may be meant as a regular expression.
        return PolicyKey(_pattern_of(key), () if guess == key else (guess,))
    # Reduce the key to a list of tool patterns: "Bash(rm:*)|db_.*" yields "Bash" and "db_*".
    without_arguments = _ARGUMENTS.sub(",", _REGEX_PART.sub("*", key))
    tools = [tool.strip() for tool in _SEPARATORS.split(without_arguments)]
    # In "Bash rm *", the tool is the first word.
    first_words = [word for tool in tools for word in _FIRST_WORD.findall(tool) if word != "*"]
    return PolicyKey(key, tuple(map(_pattern_of, tools + first_words)), has_foreign_syntax=True)


def _matches_pattern(tool: str, pattern: str) -> bool:
    """Return whether a tool's name matches a pattern. The wildcards of `fnmatch` other than ``*`` are escaped."""
    return fnmatchcase(tool, pattern.replace("[", "[[]").replace("?", "[?]"))


def _pattern_of(name: str) -> str:
    """Expand the name of an MCP server to a pattern for its tools. Return any other name unchanged."""
    return f"{name}__*" if _MCP_SERVER.fullmatch(name) else name
