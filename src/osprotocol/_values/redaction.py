"""Blacking out secrets in what people see: values with telling names for viewers, known token shapes for everybody.

Who sees what:

* `redact_text` and ``redact(value, fully=False)``: token shapes. For everybody, in log lines, the views of steps and
  events, error texts and the audit log.
* ``redact(value, fully=True)``: also values whose name or schema says that they are secret. For those whom
  `sees_redacted` names, in inputs, results, payloads, answers and logs too.
* An approval's payload is shown exactly to whoever may vote on it, and a result to whoever may do more than look.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any
from urllib.parse import unquote

from pydantic_core import from_json, to_json

OTHER_NAMES = "x-otherNames"
"""In the JSON Schema of an object: further keys that are read as a property, each with the name of that property."""
MASK = "[redacted]"

# Texts come from anybody and are long: a pattern that repeats begins at one place of a word only, so that trying it
# everywhere takes time in proportion to the text.
_SHAPES = re.compile(
    r"""
      \bosp_[0-9a-z]{8,}_[0-9a-z]{32,}                                         # our own
    | \bsk-[A-Za-z0-9_-]{16,} | \b[sr]k_(?:live|test)_[A-Za-z0-9]{10,}         # model providers, Stripe
    | \bgh[pousr]_[A-Za-z0-9]{20,} | \bgithub_pat_[A-Za-z0-9_]{20,} | \bglpat-[A-Za-z0-9_-]{16,}
    | \b(?:AKIA|ASIA)[0-9A-Z]{16}\b | \bAIza[0-9A-Za-z_-]{30,} | \bxox[abeoprs]-[A-Za-z0-9-]{10,}
    | (?<![A-Za-z0-9_-])eyJ[A-Za-z0-9_-]{6,}\.eyJ[A-Za-z0-9_-]{4,}\.[A-Za-z0-9_-]{4,}     # JSON Web Tokens
    | (?<=\bcode=)[0-9a-z]{52}\b                                             # a link of ours
    | -----BEGIN\ (?:[A-Z0-9]+\ )*PRIVATE\ KEY-----(?:[\s\S]*?-----END\ (?:[A-Z0-9]+\ )*PRIVATE\ KEY-----|[\s\S]*)
    | (?<=://)[^\s/:@"'<>]{1,100}:[^\s/@"'<>]{1,200}(?=@)                      # a password in an address
    | (?i:(?<=\bbearer\ )[a-z0-9._~+/=-]{16,})
    """,
    re.VERBOSE,
)
_PARTS = (
    "osp_", "sk-", "k_live_", "k_test_", "ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_", "glpat-", "AKIA", "ASIA",
    "AIza", "xox", "eyJ", "-----", "://", "code=",
)  # fmt: skip
"""One of them, or "bearer ", is in every token shape: most texts have none and need no closer look."""
_WORDS = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+")
_TELLING = frozenset(
    ("password", "passwd", "passphrase", "pwd", "secret", "secrets", "authorization", "apikey", "credential",
     "credentials", "cookie")
)  # fmt: skip
_TELLING_PAIRS = frozenset((("api", "key"), ("private", "key"), ("access", "key"), ("signing", "key")))
_NAMING = (
    r"(?i)(?<![a-z0-9_-])((?:[a-z0-9]*[_-])*(?:password|passwd|passphrase|pwd|secret|token|api[_-]?key|authorization)"
    r"[\"']?\s*[=:]\s*)"
)
_NAMED_IN_TEXT = re.compile(_NAMING + r"(?:(?:bearer|basic)\s+)?(\"[^\"]*\"|'[^']*'|[^\s,;&\"']+)")
_NAMES = ("passw", "passphrase", "pwd", "secret", "token", "api", "authorization")
"""One of them is in every text that names a secret; to look for them takes a tenth of the time."""
_DEPTH = 200


def has_token(text: str) -> bool:
    """Whether there is something in a text that has the shape of a token."""
    return _may_have_token(text) and _SHAPES.search(text) is not None


def redact_text(text: str, *, fully: bool = False) -> str:
    """Text without what has the shape of a token; fully: also without what follows ``password=`` and the like."""
    if _may_have_token(text):
        text = _SHAPES.sub(MASK, text)
    return _NAMED_IN_TEXT.sub(lambda found: found[1] + MASK, text) if fully and _may_name_secret(text) else text


def _may_name_secret(text: str) -> bool:
    folded = text.casefold()  # as the pattern sees it: some letters have more than two forms
    return any(name in folded for name in _NAMES)


def _may_have_token(text: str) -> bool:
    return any(part in text for part in _PARTS) or "bearer " in text.lower()


def redact(value: Any, *, fully: bool, schema: Mapping[str, Any] | None = None) -> Any:
    """A JSON value without secrets; the same object when there is nothing to black out.

    Args:
        value: text, numbers, lists and mappings.
        fully: also what a name or the schema calls secret.
        schema: JSON Schema of the value, with its ``format: password`` and ``writeOnly``.
    """
    return _redact(value, fully, schema if fully else None, schema or {}, 0)


def redact_json(data: bytes, *, fully: bool, schema: Mapping[str, Any] | None = None) -> bytes:
    """As `redact`, for JSON text; the same bytes when there is nothing to black out."""
    if not fully and _SHAPES.search(data.decode("utf-8", "replace")) is None:
        return data
    value = from_json(data)
    clean = redact(value, fully=fully, schema=schema)
    return data if clean is value else to_json(clean)


def is_telling(name: str) -> str | None:
    """Whether a field's name says that it is secret: ``all`` for every value, ``text`` when numbers are counts."""
    words = [word.lower() for word in _WORDS.findall(name)]
    if any(word in _TELLING for word in words) or any(pair in _TELLING_PAIRS for pair in pairwise(words)):
        return "all"
    return "text" if "token" in words else None


def _redact(value: Any, fully: bool, schema: Any, root: Mapping[str, Any], depth: int) -> Any:
    if depth > _DEPTH:
        return MASK
    if schema is not None:
        schema = _resolved(schema, root)
        if value is not None and is_declared(schema, root):
            return MASK
    if isinstance(value, str):
        return redact_text(value, fully=fully)
    if isinstance(value, Mapping):
        made = {
            # A name can be a token too: a mapping by token, for example.
            redact_text(str(name)): MASK
            if fully and hides(name, child)
            else _redact(child, fully, _inside(schema, name, root), root, depth + 1)
            for name, child in value.items()
        }
        same = len(made) == len(value) and all(made.get(name, made) is child for name, child in value.items())
        return value if same else made
    if isinstance(value, list | tuple):
        items = [
            _redact(child, fully, _inside(schema, index, root), root, depth + 1) for index, child in enumerate(value)
        ]
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return value


def hides(name: object, child: Any) -> bool:
    """Whether a value is secret because of its name."""
    kind = is_telling(str(name))
    if kind is None or child is None or isinstance(child, bool):
        return False
    return kind == "all" or not isinstance(child, int | float)


def resolve(reference: Any, root: Mapping[str, Any]) -> Any:
    """The part of a schema that a ``$ref`` such as ``#/$defs/Item`` points to; None if there is none."""
    if not isinstance(reference, str) or reference.partition("/")[0] != "#":
        return None
    target: Any = root
    for part in unquote(reference).split("/")[1:]:
        if isinstance(target, list):
            target = {str(index): item for index, item in enumerate(target)}
        target = target.get(part.replace("~1", "/").replace("~0", "~")) if isinstance(target, Mapping) else None
    return target


def _resolved(schema: Any, root: Mapping[str, Any]) -> Mapping[str, Any]:
    for _ in range(20):
        reference = schema.get("$ref") if isinstance(schema, Mapping) else None
        if not isinstance(reference, str) or not reference.startswith("#"):
            break
        schema = resolve(reference, root)
    return schema if isinstance(schema, Mapping) else {}


def branches(schema: Mapping[str, Any], root: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """The schema and what it is made of."""
    found, waiting = list[Mapping[str, Any]](), [schema]
    while waiting and len(found) < 50:
        one = _resolved(waiting.pop(), root)
        found.append(one)
        for word in ("anyOf", "oneOf", "allOf"):
            inner = one.get(word)
            waiting += [part for part in inner if isinstance(part, Mapping)] if isinstance(inner, list) else []
    return found


def is_declared(schema: Mapping[str, Any], root: Mapping[str, Any]) -> bool:
    """Whether a schema says that a value is secret."""
    return any(one.get("format") == "password" or one.get("writeOnly") is True for one in branches(schema, root))


def property_of(schema: Mapping[str, Any], key: Any) -> Any:
    """The property that a key of an object stands for: itself, unless it is one of its `OTHER_NAMES`."""
    others = schema.get(OTHER_NAMES)
    name = others.get(key) if isinstance(others, Mapping) else None
    return name if isinstance(name, str) else key


def schemas_at(schema: Mapping[str, Any], path: Sequence[object]) -> list[Mapping[str, Any]]:
    """The `branches` that describe one part of a value, given by its keys and indexes."""
    inner: Any = schema
    for place in path:
        inner = _inside(inner, place, schema)
    return branches(inner or {}, schema)


def _inside(schema: Any, place: object, root: Mapping[str, Any]) -> Any:
    """What a schema says of a property, by its name, or of an item, by its index; None when that is nothing."""
    found = []
    for one in branches(schema, root) if schema else ():
        named, others = one.get("properties"), one.get("additionalProperties")
        if isinstance(place, int):
            first, others = one.get("prefixItems"), one.get("items")
            named = dict(enumerate(first)) if isinstance(first, list) else None
        name = property_of(one, place)
        inner = named[name] if isinstance(named, Mapping) and name in named else others
        if isinstance(inner, Mapping):
            found.append(inner)
    return {"anyOf": found} if found else None


class RedactingFilter(logging.Filter):
    """Blacks out token shapes in log records. Add it to a server's log handlers."""

    def filter(self, record: logging.LogRecord) -> bool:
        """Change the record's text; never drops one."""
        text = record.getMessage()
        clean = redact_text(text)
        if clean != text:
            record.msg, record.args = clean, ()
        if record.exc_info and not record.exc_text:
            record.exc_text = redact_text(logging.Formatter().formatException(record.exc_info))
        return True


_BEGUN = re.compile(
    r"""
      \b(?:osp_|sk-|[sr]k_(?:live|test)_|gh[pousr]_|github_|glpat-|AKIA|ASIA|AIza|xox[abeoprs]-|eyJ)[\w.-]*\Z
    | \bcode=[0-9a-z]*\Z
    | -----[A-Z0-9\ ]*-{0,5}\Z
    | ://[^\s/:@"'<>]{1,100}:[^\s/@"'<>]*\Z
    | (?i:\bbearer\ [a-z0-9._~+/=-]*)\Z
    """,
    re.VERBOSE,
)
"""The beginning of what may become one of `_SHAPES`, at the end of a text."""
_QUOTE_BEGUN = re.compile(_NAMING + r"(?:\"[^\"]*|'[^']*)\Z")
_CONTEXT = 150
"""Characters that were shown and are looked at again, with what follows them."""
_LONGEST = 8_192
"""What has not become a secret by then is none."""


class PieceRedactor:
    """`redact_text` for text that comes in pieces: what may become a secret is held back until that is known.

    Args:
        fully: as for `redact_text`.
    """

    def __init__(self, *, fully: bool) -> None:
        self._fully = fully
        self._text = ""
        self._shown = 0

    def add(self, piece: str) -> str:
        """What can be shown now that another piece came."""
        text, at = self._text + piece, self._shown
        has_token = _may_have_token(text)
        secrets = [found.span() for found in _SHAPES.finditer(text)] if has_token else []
        if self._fully:
            secrets += [(found.end(1), found.end()) for found in _NAMED_IN_TEXT.finditer(text)]
        unfinished = [start for start, end in secrets if end == len(text)]
        is_secret = bool(unfinished)
        for pattern in [_BEGUN] * has_token + [_QUOTE_BEGUN] * self._fully:
            begun = pattern.search(text)
            if begun is not None and len(text) - begun.start() <= _LONGEST:
                unfinished.append(begun.start())
        until, shown = min(unfinished, default=len(text)), ""
        for start, end in sorted(secrets):
            if start < until and end > at:
                shown += text[at : max(at, start)] + MASK
                at = end
        shown += text[at:until]
        at = max(at, until)
        begins = max(0, until - _CONTEXT)
        self._text, self._shown = text[begins:], at - begins
        if is_secret and len(self._text) > _LONGEST:  # both of its ends tell what it is
            self._text = self._text[: 2 * _CONTEXT] + self._text[-_CONTEXT:]
        return shown
