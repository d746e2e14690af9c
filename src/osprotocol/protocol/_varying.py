"""Splits the message of an error into what tells its cause, and the data of the run that it happened to."""

from __future__ import annotations

import re
from collections.abc import Iterator

_SUFFIX = r"(?:com?|org|net|ac|gov)\.[a-z]{2}"
_END_OF_HOST = r"(?![\w-]|\.\w)"
_LABELS = rf"[\w-]++(?:\.[\w-]++){{0,4}}?(?!\.{_SUFFIX}{_END_OF_HOST})"
_SUBDOMAIN = rf"""(?<![\w.-])(?:
      (?:(?<=://)|(?<=@)|(?<=host=')|(?<=host[ =])|(?<=host:[ ])|(?<=host[ ]name[ ]")|(?<=resolve[ ])|(?<=resolve[ ]'))
      {_LABELS}(?=\.[a-z][\w-]*+\.(?:{_SUFFIX}|[a-z]{{2,}}+){_END_OF_HOST})
    | {_LABELS}(?=\.[a-z][\w-]*+\.(?:{_SUFFIX}|com|net|org|io){_END_OF_HOST})
)"""
"""Many services have one for each customer. The words before a host, or its ending, tell it from a name in the code."""
# Each alternative begins only at the start of a word, or at a quote, so that a search takes linear time.
# Repeated groups are atomic, not possessive: Debian 12's Python 3.11.2 matches a possessive group wrongly.
_UNQUOTED = r"""
      (?<![\w+.-])[a-z][a-z0-9+.-]*+://(?P<host>[^\s/?\#'"<>]*+)(?P<resource>(?:[^\s'"<>]*[^\s'"<>.,;:)\]])?)
    | (?<=\)=\()[^()]*+(?=\))                                            # PostgreSQL: Key (name)=(ann)
    | (?<![\w.+-])[\w.+-]++@[\w-]++(?>(?:\.[\w-]++)*)                    # a mail address
    | (?<![\w./\\~:-])(?:[A-Za-z]:\\|(?:~|\.{1,2})?/(?=\w))[^\s'"<>,;:)\]]*+     # an absolute path
    | (?<![\w./-])(?>(?:[\w.-]++/)+)[\w-]++(?>(?:\.\w++)+)               # a relative path of a file
    | (?<![\w-])[0-9a-fA-F]{8}-(?:[0-9a-fA-F]{4}-){3}[0-9a-fA-F]{12}\b
    | (?<![\w:])(?=[0-9a-f:]{0,39}::|(?:[0-9a-f]{1,4}:){5})(?:[0-9a-f]{0,4}:){2,7}[0-9a-f]{1,4}\b    # IPv6, MAC
    | (?<!\w)[a-z]{2,8}_(?=[a-z]*+[A-Z])[A-Za-z]{10,}+(?!\w)             # an id that happens to have no digit
    | (?P<number>(?<!\w)[^\W\d]*+\d\w*(?:[.,:]\d\w*)*)                   # or a word with a digit
"""
_QUOTED = r"""(?P<quoted>(?<![\w'])b?'(?>(?:[^'\\]|\\.|'(?=\w)){0,300})'
    | (?<!\w)"(?>(?:[^"\\]|\\.){0,300})" | “[^”]{0,300}+”)"""
_NO_PLAIN_WORD = r"(?<!\w)(?![a-zA-Z]*+[ ])"
"""Rules out most positions before any alternative is tried."""
_CANDIDATE = re.compile(f"{_NO_PLAIN_WORD}(?:{_QUOTED}|{_SUBDOMAIN}|{_UNQUOTED})", re.VERBOSE)
_BEFORE_CODE = re.compile(
    r"""(?ix)(?:
      \b(?:step|workflow|attribute|module|function|argument|parameter|field|variable|class|type|column|table|relation
          |constraint|index|database|codec|host|model|tool)(?:\ named)?[:=]?\ ?
    | (?<![a-z])(?:error)?(?:error|code|type|message|msg|reason|status|detail|description)['"]?\ ?[:=]\ ?
    | (?:error|exception)\(
    )\Z"""
)
"""After these words, a quoted text names a part of the program, or says what is wrong."""
_BEFORE_STATUS = re.compile(r"""(?i)\b(?:http\S*|status|status.code|code|error)['"]?[ :=]*['"]?\Z""")
_AFTER_STATUS = re.compile(r" (?:for url|Client Error|Bad Request|Unauthorized|Forbidden|Not Found|Conflict|Too Many)")
_CLIENT_ERROR = re.compile(r"4\d\d")
"""These HTTP statuses each have their own cause, while one outage gives several of the 5xx."""
_SENTENCE = re.compile(r"[1-5]\d\d [A-Z]|[{\[]|.*? [a-z]+ [a-z]+")
_NAME_IN_CODE = re.compile(r"[a-z_]+|[a-z]+(?:[A-Z][a-z]+)+|[A-Z_]{4,}")
_OF_CODE = re.compile(r"\b(?:Attribute|Name|Type|Import|ModuleNotFound|UnboundLocal)Error\b")
_LOOK_BACK = 30


def split_varying(text: str, error_type: str) -> list[str]:
    """Return the parts of a message. The even ones tell its cause; the odd ones may differ from run to run."""
    parts, end = list[str](), 0
    for start, stop in _varying(text, 0, len(text), f"{error_type} {text[:200]}"):
        parts += text[end:start], text[start:stop]
        end = stop
    return [*parts, text[end:]]


def _varying(text: str, start: int, end: int, heading: str) -> Iterator[tuple[int, int]]:
    """Yield the spans that may differ. `heading` names the type of the error, which a wrapper has in its message."""
    for found in _CANDIDATE.finditer(text, start, end):
        if found["quoted"] is not None:
            inside = found.start() + (2 if found[0][0] == "b" else 1), found.end() - 1
            if _tells_cause(text, found, text[inside[0] : inside[1]], heading):
                yield from _varying(text, *inside, heading)
            else:
                yield found.span()
        elif found["host"] is not None:  # another domain is another cause
            yield from _varying(text, *found.span("host"), heading)
            yield found.span("resource")
        elif found["number"] is None or not _is_client_error(text, found):
            yield found.span()


def _tells_cause(text: str, found: re.Match[str], content: str, heading: str) -> bool:
    if "://" in content or _SENTENCE.match(content) or _BEFORE_CODE.search(_before(text, found)):
        return True
    if text[found.end() : found.end() + 1] == ":" and "{" in text[: found.start()]:
        return True  # the name of a field in JSON
    if "KeyError" in heading:
        return _NAME_IN_CODE.fullmatch(content) is not None
    return _OF_CODE.search(heading) is not None


def _is_client_error(text: str, found: re.Match[str]) -> bool:
    if _CLIENT_ERROR.fullmatch(found[0]) is None:
        return False
    return bool(_BEFORE_STATUS.search(_before(text, found)) or _AFTER_STATUS.match(text, found.end()))


def _before(text: str, found: re.Match[str]) -> str:
    return text[max(0, found.start() - _LOOK_BACK) : found.start()]
