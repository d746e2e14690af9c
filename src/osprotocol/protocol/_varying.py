"""Splits an error message into the text that identifies its cause and the data that varies from run to run.

`protocol/failures.py` groups failed runs by the stable text, so that ``order 17 not found`` and ``order 18 not found``
count as one failure. Numbers, ids, addresses, paths, subdomains and most quoted texts are taken to vary. `_CANDIDATE`
finds them, and `_varying_spans` exempts those that do identify a cause, such as the status in ``HTTP 404`` or the name
in ``no attribute 'total'``.

These are heuristics. A wrong guess splits one cause into several groups, or merges different causes. The id of a group
is a digest of the stable text, so a change of the rules changes such ids.
"""

import re
from collections.abc import Iterator

# The patterns up to `_CANDIDATE` are its pieces. It is verbose, so a space matches only as "[ ]". Three rules hold:
# - Each alternative begins only at the start of a word, or at a quote, so that a search takes linear time. That is the
#   purpose of the leading "(?<!...)".
# - For the same reason, most repetitions never give back what they have matched: "++" and "*+" are possessive.
# - Repeated groups are atomic, "(?>...)", which has the same effect.
_TWO_PART_SUFFIX = r"(?:com?|org|net|ac|gov)\.[a-z]{2}"
"""A two-part ending of a domain, such as ``co.uk``."""
_END_OF_HOST = r"(?![\w-]|\.\w)"
_LABELS = rf"""
    [\w-]++ (?:\.[\w-]++){{0,4}}?               # as few labels as possible
    (?!\.{_TWO_PART_SUFFIX}{_END_OF_HOST})      # unless only a two-part ending is left
"""
"""One to five dot-separated labels of a host name. It never ends at the domain itself, as in ``example.co.uk``."""
_AFTER_HOST_CUE = r"""(?:
      (?<=://) | (?<=@)
    | (?<=host=') | (?<=host[ =]) | (?<=host:[ ]) | (?<=host[ ]name[ ]")
    | (?<=resolve[ ]) | (?<=resolve[ ]')
)"""
"""The position after a text that announces a host name."""
_ANY_DOMAIN = rf"\.[a-z][\w-]*+ \. (?:{_TWO_PART_SUFFIX} | [a-z]{{2,}}+) {_END_OF_HOST}"
"""The rest of a host name, such as ``.example.dev``."""
_COMMON_DOMAIN = rf"\.[a-z][\w-]*+ \. (?:{_TWO_PART_SUFFIX} | com | net | org | io) {_END_OF_HOST}"
_SUBDOMAIN = rf"""(?<![\w.-])(?:
      {_AFTER_HOST_CUE} {_LABELS} (?={_ANY_DOMAIN})
    | {_LABELS} (?={_COMMON_DOMAIN})
)"""
"""The labels before a domain, such as ``acme`` in ``acme.example.com``. Many services have one for each customer.

A host must not be confused with a dotted name in code. So it must either follow a cue such as ``://`` or ``host=`` (the
first alternative), or have a common ending such as ``.com`` (the second).
"""
_URL = r"""
    (?<![\w+.-]) [a-z][a-z0-9+.-]*+ ://                 # the scheme
    (?P<host> [^\s/?\#'"<>]*+ )
    (?P<resource> (?:[^\s'"<>]* [^\s'"<>.,;:)\]])? )    # the rest, without the punctuation of the sentence
"""
_POSTGRES_KEY_VALUE = r"(?<=\)=\() [^()]*+ (?=\))"
"""The ``ann`` in PostgreSQL's ``Key (name)=(ann)``."""
_MAIL_ADDRESS = r"(?<![\w.+-]) [\w.+-]++ @ [\w-]++ (?>(?:\.[\w-]++)*)"
_ABSOLUTE_PATH = r"""
    (?<![\w./\\~:-])
    (?: [A-Za-z]:\\                 # a drive of Windows
      | (?:~|\.{1,2})? / (?=\w)     # or /, ~/, ./ or ../
    )
    [^\s'"<>,;:)\]]*+
"""
_RELATIVE_FILE_PATH = r"""
    (?<![\w./-])
    (?>(?:[\w.-]++/)+)              # at least one directory
    [\w-]++ (?>(?:\.\w++)+)         # a name with an extension
"""
_UUID = r"(?<![\w-]) [0-9a-fA-F]{8}- (?:[0-9a-fA-F]{4}-){3} [0-9a-fA-F]{12} \b"
_IPV6_OR_MAC_ADDRESS = r"""
    (?<![\w:])
    (?= [0-9a-f:]{0,39}:: | (?:[0-9a-f]{1,4}:){5} )     # has "::" or five colons, unlike a time of day
    (?:[0-9a-f]{0,4}:){2,7} [0-9a-f]{1,4} \b
"""
_ID_WITHOUT_DIGIT = r"""
    (?<!\w) [a-z]{2,8}_             # a prefix such as cus_
    (?=[a-z]*+[A-Z])                # a capital follows, unlike in snake_case
    [A-Za-z]{10,}+ (?!\w)
"""
_WORD_WITH_DIGIT = r"""(?P<number>
    (?<!\w) [^\W\d]*+ \d \w*        # letters up to the first digit, and the rest of the word
    (?:[.,:]\d\w*)*                 # further groups, as in 1,250.50 or 12:30
)"""
_UNQUOTED = f"""
      {_URL} | {_POSTGRES_KEY_VALUE} | {_MAIL_ADDRESS} | {_ABSOLUTE_PATH} | {_RELATIVE_FILE_PATH}
    | {_UUID} | {_IPV6_OR_MAC_ADDRESS} | {_ID_WITHOUT_DIGIT} | {_WORD_WITH_DIGIT}
"""
"""Data outside quotes. The first alternative that matches wins."""
_QUOTED = r"""(?P<quoted>
      (?<![\w']) b? ' (?>(?: [^'\\] | \\. | '(?=\w) ){0,300}) '     # an apostrophe in a word does not end the text
    | (?<!\w) " (?>(?: [^"\\] | \\. ){0,300}) "
    | “ [^”]{0,300}+ ”
)"""
"""A text of at most 300 characters in single, double or curly quotes."""
_NO_PLAIN_WORD = r"(?<!\w)(?![a-zA-Z]*+[ ])"
"""Skips positions inside a word, and plain words before a space, so that most positions try no alternative."""
_CANDIDATE = re.compile(f"{_NO_PLAIN_WORD}(?:{_QUOTED}|{_SUBDOMAIN}|{_UNQUOTED})", re.VERBOSE)
"""A piece of a message that may vary. `_varying_spans` tells the kinds apart by the named groups."""
_BEFORE_STABLE_QUOTE = re.compile(
    r"""(?ix)(?:
      \b(?:step|workflow|attribute|module|function|argument|parameter|field|variable|class|type|column|table|relation
          |constraint|index|database|codec|host|model|tool)(?:\ named)?[:=]?\ ?
    | (?<![a-z])(?:error)?(?:error|code|type|message|msg|reason|status|detail|description)['"]?\ ?[:=]\ ?
    | (?:error|exception)\(
    )\Z"""
)
"""Words after which a quoted text names a part of the program or describes the error, as in ``column 'total'``."""
_BEFORE_STATUS = re.compile(r"""(?i)\b(?:http\S*|status|status.code|code|error)['"]?[ :=]*['"]?\Z""")
"""Words that mark the following number as an HTTP status. `_AFTER_STATUS` has the words that mark the preceding one."""
_AFTER_STATUS = re.compile(r" (?:for url|Client Error|Bad Request|Unauthorized|Forbidden|Not Found|Conflict|Too Many)")
_CLIENT_ERROR = re.compile(r"4\d\d")
"""A 4xx status. Each has its own cause, whereas one outage produces several different 5xx statuses."""
_SENTENCE = re.compile(
    r"""(?x)
      [1-5]\d\d [ ] [A-Z]           # a status line
    | [{\[]                         # JSON
    | .*? [ ][a-z]+ [ ][a-z]+       # prose of three or more words
    """
)
"""The start of a quoted text that is a message itself."""
_NAME_IN_CODE = re.compile(r"[a-z_]+|[a-z]+(?:[A-Z][a-z]+)+|[A-Z_]{4,}")
"""An identifier in snake_case, camelCase or capitals."""
_BUG_EXCEPTION = re.compile(r"\b(?:Attribute|Name|Type|Import|ModuleNotFound|UnboundLocal)Error\b")
"""The exceptions that indicate a bug, whose messages quote names from the code and not data."""
_LOOK_BACK = 30
"""How many characters before a candidate are searched for `_BEFORE_STABLE_QUOTE` and `_BEFORE_STATUS`."""


def split_varying(text: str, error_type: str) -> list[str]:
    """Split a message into parts that alternate between stable text (even indexes) and varying data (odd indexes).

    ``order 17 not found`` becomes ``["order ", "17", " not found"]``. The first and last parts are stable, and may be
    empty. `error_type` is the class name of the exception.
    """
    heading = f"{error_type} {text[:200]}"
    parts: list[str] = []
    stable_start = 0
    for varying_start, varying_end in _varying_spans(text, 0, len(text), heading):
        parts += [text[stable_start:varying_start], text[varying_start:varying_end]]
        stable_start = varying_end
    return [*parts, text[stable_start:]]


def _varying_spans(text: str, start: int, end: int, heading: str) -> Iterator[tuple[int, int]]:
    """Yield the spans of varying data between `start` and `end`, in order.

    `heading` is the error's type and the beginning of its message. Both are searched for the names of exceptions,
    because a wrapper such as `StepFailedError` has the original type in its message.
    """
    for match in _CANDIDATE.finditer(text, start, end):
        if match["quoted"] is not None:
            opening_length = 2 if match[0].startswith("b'") else 1
            content_start = match.start() + opening_length
            content_end = match.end() - 1
            if _identifies_cause(text, match, text[content_start:content_end], heading):
                # The quoted text is stable as a whole, but may contain data.
                yield from _varying_spans(text, content_start, content_end, heading)
            else:
                yield match.span()
        elif match["host"] is not None:  # A URL. Its path varies, but another domain is another cause.
            yield from _varying_spans(text, *match.span("host"), heading)
            yield match.span("resource")
        elif match["number"] is not None and _is_client_error(text, match):
            continue  # The status identifies the cause.
        else:
            yield match.span()


def _identifies_cause(text: str, match: re.Match[str], content: str, heading: str) -> bool:
    """Return whether a quoted text identifies the cause, as opposed to being data. `content` lacks the quotes."""
    if "://" in content or _SENTENCE.match(content) or _BEFORE_STABLE_QUOTE.search(_text_before(text, match)):
        return True
    if text.startswith(":", match.end()) and "{" in text[: match.start()]:
        return True  # It is the name of a field in JSON.
    # A missing key such as 'price' is probably written in the code, whereas 'A-17' is data.
    if "KeyError" in heading:
        return _NAME_IN_CODE.fullmatch(content) is not None
    return _BUG_EXCEPTION.search(heading) is not None


def _is_client_error(text: str, match: re.Match[str]) -> bool:
    """Return whether a matched number is a 4xx HTTP status, judging by the words around it."""
    if _CLIENT_ERROR.fullmatch(match[0]) is None:
        return False
    return bool(_BEFORE_STATUS.search(_text_before(text, match)) or _AFTER_STATUS.match(text, match.end()))


def _text_before(text: str, match: re.Match[str]) -> str:
    return text[max(0, match.start() - _LOOK_BACK) : match.start()]
