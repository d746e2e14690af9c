"""Redact secrets in what people see: known token formats for everyone, and values with secret names for viewers.

Who sees what:

* `redact_text` and ``redact(value, fully=False)`` hide token formats. They apply to everyone, in log lines, the views
  of steps and events, error texts and the audit log.
* ``redact(value, fully=True)`` also hides values whose name or schema marks them as secret. It applies to those for
  whom `sees_redacted` holds, and also covers inputs, results, payloads, answers and logs.
* An approval's payload is shown unredacted to anyone who may vote on it, and a result to anyone above a viewer.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import pairwise
from typing import Any

from pydantic_core import from_json, to_json

from osprotocol._values.annex import annex_for, notes_in
from osprotocol._values.schemas.reader import Schema, child_branches, schemas_at

MASK = "[redacted]"
SECRETS = "secrets"
"""The mark: the note in the annex of a value that says where its declared secrets are, as a JSON Schema."""
ALL_SECRET: Schema = {"writeOnly": True}

# Texts are untrusted and can be long. A repeating pattern can start at only one position in a word, so a search
# takes linear time.
_TOKEN = re.compile(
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
_TOKEN_HINTS = (
    "osp_", "sk-", "k_live_", "k_test_", "ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_", "glpat-", "AKIA", "ASIA",
    "AIza", "xox", "eyJ", "-----", "://", "code=",
)  # fmt: skip
"""Every token format contains one of these or "bearer ". Most texts have none and skip the regular expression."""
_WORDS = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+")
_SECRET_WORDS = frozenset(
    ("password", "passwd", "passphrase", "pwd", "secret", "secrets", "authorization", "apikey", "credential",
     "credentials", "cookie")
)  # fmt: skip
_SECRET_WORD_PAIRS = frozenset((("api", "key"), ("private", "key"), ("access", "key"), ("signing", "key")))
_SECRET_LABEL = (
    r"(?i)(?<![a-z0-9_-])((?:[a-z0-9]*[_-])*(?:password|passwd|passphrase|pwd|secret|token|api[_-]?key|authorization)"
    r"[\"']?\s*[=:]\s*)"
)
_LABELLED_SECRET = re.compile(_SECRET_LABEL + r"(?:(?:bearer|basic)\s+)?(\"[^\"]*\"|'[^']*'|[^\s,;&\"']+)")
_LABEL_HINTS = ("passw", "passphrase", "pwd", "secret", "token", "api", "authorization")
"""Every text that names a secret contains one of these; searching for them takes a tenth of the time."""
_MAX_DEPTH = 200


def has_token(text: str) -> bool:
    """Return whether a text contains something in a known token format."""
    return _may_have_token(text) and _TOKEN.search(text) is not None


def redact_text(text: str, *, fully: bool = False) -> str:
    """Redact tokens in a text; with `fully`, also the values after ``password=`` and the like."""
    if _may_have_token(text):
        text = _TOKEN.sub(MASK, text)
    return _LABELLED_SECRET.sub(lambda found: found[1] + MASK, text) if fully and _may_name_secret(text) else text


def _may_name_secret(text: str) -> bool:
    folded = text.casefold()  # match as the pattern does: some letters have more than two case forms
    return any(name in folded for name in _LABEL_HINTS)


def _may_have_token(text: str) -> bool:
    return any(part in text for part in _TOKEN_HINTS) or "bearer " in text.lower()


def redact(value: Any, *, fully: bool, schema: Mapping[str, Any] | None = None) -> Any:
    """Return a JSON value with its secrets redacted; the same object if there are none.

    Args:
        value: text, numbers, lists and mappings.
        fully: also redact what a name or the schema marks as secret.
        schema: the value's JSON Schema, for its ``format: password`` and ``writeOnly``.
    """
    return _redact(value, fully, schemas_at(schema) if fully and schema else [], schema or {}, 0)


def with_mark(text: str, mark: Schema | None) -> str:
    """Return the JSON of a value with this mark in its annex."""
    return text.rstrip() + annex_for(notes_in(text) | {SECRETS: mark}) if mark else text


def mark_of(text: str | bytes | None) -> Schema | None:
    """Return the mark of a stored value. If it is damaged, all of the value is secret."""
    try:
        mark = notes_in(text or "").get(SECRETS)
    except ValueError:
        return ALL_SECRET
    return mark if isinstance(mark, dict | None) else ALL_SECRET


def with_marks(schema: dict[str, Any] | None, *texts: str | None) -> dict[str, Any] | None:
    """Return a schema that also has the secrets which any of these stored values marks."""
    own = schema or {}
    marks = {repr(one): one for mark in map(mark_of, texts) if mark for one in schemas_at(mark) if [*one] != ["allOf"]}
    return own | {"allOf": [*own.get("allOf", ()), *marks.values()]} if marks else schema


def hide(value: Any, schema: Schema | None, branches: list[Schema] | None = None) -> Any:
    """Return a JSON value without what a schema or mark declares as secret. Unlike `redact`, it hides nothing else."""
    if not schema or value is None or branches == []:
        return value
    if is_declared_secret(branches := branches or schemas_at(schema)):
        return MASK
    if isinstance(value, dict):
        return {key: hide(one, schema, child_branches(branches, key, schema)) for key, one in value.items()}
    if isinstance(value, list):
        return [hide(one, schema, child_branches(branches, at, schema)) for at, one in enumerate(value)]
    return value


def redact_json(data: bytes, *, fully: bool, schema: Mapping[str, Any] | None = None) -> bytes:
    """Like `redact`, for JSON text, which may have a mark; return the same bytes if there are no secrets."""
    if not fully and _TOKEN.search(data.decode("utf-8", "replace")) is None:
        return data
    value = from_json(data)
    clean = redact(hide(value, mark_of(data)) if fully else value, fully=fully, schema=schema)
    return data if clean is value else to_json(clean)


def secrecy_of_name(name: str) -> str | None:
    """Return which values a field's name marks as secret: ``all``, ``text`` (numbers are counts), or None."""
    words = [word.lower() for word in _WORDS.findall(name)]
    if any(word in _SECRET_WORDS for word in words) or any(pair in _SECRET_WORD_PAIRS for pair in pairwise(words)):
        return "all"
    return "text" if "token" in words else None


def _redact(value: Any, fully: bool, branches: list[Schema], root: Schema, depth: int) -> Any:
    if depth > _MAX_DEPTH or (branches and value is not None and is_declared_secret(branches)):
        return MASK
    if isinstance(value, str):
        return redact_text(value, fully=fully)
    if isinstance(value, Mapping):
        redacted = {
            # A key can be a token too, as in a mapping by token.
            redact_text(str(name)): MASK
            if fully and is_secret_field(name, child)
            else _redact(child, fully, branches and child_branches(branches, name, root), root, depth + 1)
            for name, child in value.items()
        }
        same = len(redacted) == len(value) and all(
            redacted.get(name, redacted) is child for name, child in value.items()
        )
        return value if same else redacted
    if isinstance(value, list | tuple):
        items = [
            _redact(child, fully, branches and child_branches(branches, index, root), root, depth + 1)
            for index, child in enumerate(value)
        ]
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return value


def is_secret_field(name: object, child: Any) -> bool:
    """Return whether a value is secret because of its name."""
    kind = secrecy_of_name(str(name))
    if kind is None or child is None or isinstance(child, bool):
        return False
    return kind == "all" or not isinstance(child, int | float)


def is_declared_secret(branches: list[Schema]) -> bool:
    """Return whether a branch of a value's schema marks it as secret."""
    return any(one.get("format") == "password" or one.get("writeOnly") is True for one in branches)


_PARTIAL_TOKEN = re.compile(
    r"""
      \b(?:osp_|sk-|[sr]k_(?:live|test)_|gh[pousr]_|github_|glpat-|AKIA|ASIA|AIza|xox[abeoprs]-|eyJ)[\w.-]*\Z
    | \bcode=[0-9a-z]*\Z
    | -----[A-Z0-9\ ]*-{0,5}\Z
    | ://[^\s/:@"'<>]{1,100}:[^\s/@"'<>]*\Z
    | (?i:\bbearer\ [a-z0-9._~+/=-]*)\Z
    """,
    re.VERBOSE,
)
"""Matches the start of a possible `_TOKEN` at the end of a text."""
_PARTIAL_QUOTED_SECRET = re.compile(_SECRET_LABEL + r"(?:\"[^\"]*|'[^']*)\Z")
_CONTEXT_CHARACTERS = 150
"""How many emitted characters are scanned again together with the next piece."""
_MAX_SECRET_CHARACTERS = 8_192
"""A partial match that grows longer than this is not a secret."""


class PieceRedactor:
    """`redact_text` for streamed text: holds back what may be the start of a secret until that is known.

    Args:
        fully: as for `redact_text`.
    """

    def __init__(self, *, fully: bool) -> None:
        self._fully = fully
        self._text = ""
        self._shown = 0

    def add(self, piece: str) -> str:
        """Add a piece and return the text that is now safe to show."""
        text, at = self._text + piece, self._shown
        has_token = _may_have_token(text)
        secrets = [found.span() for found in _TOKEN.finditer(text)] if has_token else []
        if self._fully:
            secrets += [(found.end(1), found.end()) for found in _LABELLED_SECRET.finditer(text)]
        unfinished = [start for start, end in secrets if end == len(text)]
        is_secret = bool(unfinished)
        for pattern in [_PARTIAL_TOKEN] * has_token + [_PARTIAL_QUOTED_SECRET] * self._fully:
            partial = pattern.search(text)
            if partial is not None and len(text) - partial.start() <= _MAX_SECRET_CHARACTERS:
                unfinished.append(partial.start())
        until, shown = min(unfinished, default=len(text)), ""
        for start, end in sorted(secrets):
            if start < until and end > at:
                shown += text[at : max(at, start)] + MASK
                at = end
        shown += text[at:until]
        at = max(at, until)
        begins = max(0, until - _CONTEXT_CHARACTERS)
        self._text, self._shown = text[begins:], at - begins
        if is_secret and len(self._text) > _MAX_SECRET_CHARACTERS:  # its two ends are enough to recognize it
            self._text = self._text[: 2 * _CONTEXT_CHARACTERS] + self._text[-_CONTEXT_CHARACTERS:]
        return shown
