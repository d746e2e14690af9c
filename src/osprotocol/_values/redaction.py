"""Redacts secrets in the texts and values that people see.

A secret is recognized in one of three ways. The argument `fully` selects which of them apply:

    recognized by   example                                   hidden
    its format      a *token*, such as an API key             always
    its name        a field ``password``, or ``password=x``   with `fully`
    its schema      ``format: password`` or ``writeOnly``     with `fully`

Tokens are hidden from everyone, in log lines, the views of steps and events, error texts and the audit log. `fully` is
for users who have only the viewer role (`sees_redacted` in `server/auth/permissions.py`), and also covers inputs,
results, payloads, answers and logs. An approval's payload is shown unredacted to anyone who may vote on it, and a
result to anyone above a viewer.

The entry points are `redact_text`, `redact` for parsed JSON, `redact_json` for stored JSON, and `StreamRedactor` for
text that arrives in pieces.

The code that shows a stored value may not know its type. So the value carries a *secrets schema* in its type metadata:
a small JSON Schema that says where the declared secrets are. The *branches* of a part of a value are all the subschemas
that may describe it; see `schemas/reader.py`.
"""

import re
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, Literal

from pydantic_core import from_json, to_json

from osprotocol._values.schemas.reader import Schema, branches_at, child_branches
from osprotocol._values.type_metadata import metadata_for, notes_in

MASK = "[redacted]"
SECRETS = "secrets"
"""The key under which a value's type metadata holds its secrets schema."""
ALL_SECRET: Schema = {"writeOnly": True}
"""The secrets schema of a value that is secret as a whole."""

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
"""Every match of `_TOKEN` contains one of these or "bearer ". Most texts have none, and skip the regular expression.

A new token format must be added here, and to `_TOKEN_PREFIX` or `_PARTIAL_TOKEN` too.
"""
_WORDS = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+")
"""Matches each word of a name in camelCase, snake_case or kebab-case."""
_SECRET_WORDS = frozenset(
    ("password", "passwd", "passphrase", "pwd", "secret", "secrets", "authorization", "apikey", "credential",
     "credentials", "cookie")
)  # fmt: skip
_SECRET_WORD_PAIRS = frozenset((("api", "key"), ("private", "key"), ("access", "key"), ("signing", "key")))
_SECRET_LABEL = (
    r"(?i)(?<![a-z0-9_-])((?:[a-z0-9]*[_-])*(?:password|passwd|passphrase|pwd|secret|token|api[_-]?key|authorization)"
    r"[\"']?\s*[=:]\s*)"
)
"""A pattern whose one group is a label that announces a secret in text, such as ``db_password=`` or ``token": ``."""
_LABELLED_SECRET = re.compile(_SECRET_LABEL + r"(?:(?:bearer|basic)\s+)?(\"[^\"]*\"|'[^']*'|[^\s,;&\"']+)")
"""Matches a label (group 1) and the secret after it, which may be quoted."""
_LABEL_HINTS = ("passw", "passphrase", "pwd", "secret", "token", "api", "authorization")
"""Every match of `_SECRET_LABEL` contains one of these. Searching for them takes a tenth of the pattern's time."""
_MAX_DEPTH = 200
"""Anything that is nested deeper is masked without being inspected."""


def has_token(text: str) -> bool:
    """Return whether a text contains something in a known token format."""
    return _may_have_token(text) and _TOKEN.search(text) is not None


def redact_text(text: str, *, fully: bool = False) -> str:
    """Redact tokens in a text; with `fully`, also the values after ``password=`` and the like."""
    if _may_have_token(text):
        text = _TOKEN.sub(MASK, text)
    if fully and _may_name_secret(text):
        text = _LABELLED_SECRET.sub(lambda match: match[1] + MASK, text)
    return text


def _may_name_secret(text: str) -> bool:
    folded = text.casefold()  # match as the pattern does: some letters have more than two case forms
    return any(hint in folded for hint in _LABEL_HINTS)


def _may_have_token(text: str) -> bool:
    return any(hint in text for hint in _TOKEN_HINTS) or "bearer " in text.lower()


def redact(value: Any, *, fully: bool, schema: Mapping[str, Any] | None = None) -> Any:
    """Return a JSON value with its secrets redacted; the same object if there are none.

    Args:
        value: text, numbers, lists and mappings.
        fully: also redact what a name or the schema marks as secret.
        schema: the value's JSON Schema, for its ``format: password`` and ``writeOnly``.
    """
    branches = branches_at(schema) if fully and schema else []
    return _redact(value, fully, branches, root=schema or {}, depth=0)


def with_secrets_schema(text: str, secrets_schema: Schema | None) -> str:
    """Return a value's JSON with a secrets schema added to its type metadata. An empty schema changes nothing."""
    # Type metadata is trailing whitespace, so `rstrip` removes the old metadata.
    return text.rstrip() + metadata_for(notes_in(text) | {SECRETS: secrets_schema}) if secrets_schema else text


def secrets_schema_of(text: str | bytes | None) -> Schema | None:
    """Return the secrets schema of a stored value, or None if it has none.

    If the type metadata is damaged, the whole value counts as secret.
    """
    try:
        secrets_schema = notes_in(text or "").get(SECRETS)
    except ValueError:
        return ALL_SECRET
    return secrets_schema if isinstance(secrets_schema, dict | None) else ALL_SECRET


def merge_secrets_schemas(schema: dict[str, Any] | None, *texts: str | None) -> dict[str, Any] | None:
    """Return a schema that declares the secrets of `schema` and those in the secrets schema of each stored value.

    If none of the values has a secrets schema, `schema` itself is returned, which may be None.
    """
    base = schema or {}
    # Drop duplicates, and the bare "allOf" wrappers of earlier calls, so that repeated merging does not grow the
    # schema.
    branch_by_repr = {
        repr(branch): branch
        for secrets_schema in map(secrets_schema_of, texts)
        if secrets_schema
        for branch in branches_at(secrets_schema)
        if [*branch] != ["allOf"]
    }
    return base | {"allOf": [*base.get("allOf", ()), *branch_by_repr.values()]} if branch_by_repr else schema


def mask_declared_secrets(value: Any, schema: Schema | None, branches: list[Schema] | None = None) -> Any:
    """Return a JSON value with the parts masked that a schema declares as secret.

    Unlike `redact`, this ignores token formats and names.

    Args:
        value: the whole value, or a part of it if `branches` is given.
        schema: the JSON Schema or secrets schema of the whole value.
        branches: the subschemas that describe that part; empty if the schema says nothing about it. None means that
            `value` is the whole value.
    """
    if not schema or value is None or branches == []:
        return value
    if branches is None:
        branches = branches_at(schema)
    if is_declared_secret(branches):
        return MASK
    if isinstance(value, dict):
        return {
            key: mask_declared_secrets(child, schema, child_branches(branches, key, schema))
            for key, child in value.items()
        }
    if isinstance(value, list):
        return [
            mask_declared_secrets(child, schema, child_branches(branches, index, schema))
            for index, child in enumerate(value)
        ]
    return value


def redact_json(data: bytes, *, fully: bool, schema: Mapping[str, Any] | None = None) -> bytes:
    """Redact JSON text as `redact` does, and return the same bytes if there is nothing to redact.

    With `fully`, the secrets schema in the text's type metadata applies too. A redacted text loses its metadata.
    """
    # Without `fully` only tokens count, so a text without any need not be parsed.
    if not fully and _TOKEN.search(data.decode("utf-8", "replace")) is None:
        return data
    value = from_json(data)
    masked = mask_declared_secrets(value, secrets_schema_of(data)) if fully else value
    redacted = redact(masked, fully=fully, schema=schema)
    return data if redacted is value else to_json(redacted)


def secrecy_of_name(name: str) -> Literal["all", "text"] | None:
    """Return which values of a field are secret, judging by the words in the field's name.

    The result is ``"all"`` for a name such as ``apiKey``, and None for an ordinary name. It is ``"text"`` for a name
    with the word "token", where numbers are not secret because they are probably counts. A wrong guess masks a harmless
    value, or leaves a secret visible unless its format or schema reveals it.
    """
    words = [word.lower() for word in _WORDS.findall(name)]
    if any(word in _SECRET_WORDS for word in words) or any(pair in _SECRET_WORD_PAIRS for pair in pairwise(words)):
        return "all"
    return "text" if "token" in words else None


def _redact(value: Any, fully: bool, branches: list[Schema], root: Schema, depth: int) -> Any:
    """Redact one part of a value, and return the same object if nothing in it is secret.

    `branches` are the subschemas that describe this part, and are empty if no schema applies. `root` is the schema of
    the whole value, in which references are resolved.
    """
    if depth > _MAX_DEPTH or (branches and value is not None and is_declared_secret(branches)):
        return MASK
    if isinstance(value, str):
        return redact_text(value, fully=fully)
    if isinstance(value, Mapping):
        return _redact_mapping(value, fully, branches, root, depth)
    if isinstance(value, list | tuple):
        items = [
            _redact(child, fully, child_branches(branches, index, root) if branches else branches, root, depth + 1)
            for index, child in enumerate(value)
        ]
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return value


def _redact_mapping(value: Mapping[Any, Any], fully: bool, branches: list[Schema], root: Schema, depth: int) -> Any:
    """Redact the keys and values of a mapping. The arguments and the result are those of `_redact`."""
    redacted = {}
    for name, child in value.items():
        key = redact_text(str(name))  # A key can be a token too, as in a mapping by token.
        if fully and is_secret_field(name, child):
            redacted[key] = MASK
        else:
            inner_branches = child_branches(branches, name, root) if branches else branches
            redacted[key] = _redact(child, fully, inner_branches, root, depth + 1)
    # A key that was redacted is missing from the new dict.
    is_unchanged = len(redacted) == len(value) and all(
        name in redacted and redacted[name] is child for name, child in value.items()
    )
    return value if is_unchanged else redacted


def is_secret_field(name: object, value: Any) -> bool:
    """Return whether a field's value is secret because of the field's name. None and booleans never are."""
    secrecy = secrecy_of_name(str(name))
    if secrecy is None or value is None or isinstance(value, bool):
        return False
    return secrecy == "all" or not isinstance(value, int | float)


def is_declared_secret(branches: list[Schema]) -> bool:
    """Return whether any of the subschemas that describe a value declares it as secret."""
    return any(branch.get("format") == "password" or branch.get("writeOnly") is True for branch in branches)


_LAST_WORD = re.compile(r"(?<![\w.-])[\w.-]++\Z")
"""Matches the characters at the end of a text that a token with a prefix can consist of."""
_TOKEN_PREFIX = re.compile(
    r"\b(?:osp_|sk-|[sr]k_(?:live|test)_|gh[pousr]_|github_|glpat-|AKIA|ASIA|AIza|xox[abeoprs]-|eyJ)"
)
"""Matches the start of a possible `_TOKEN` inside `_LAST_WORD`.

As one pattern, the two would scan a word again from each prefix in it, which takes quadratic time.
"""
_PARTIAL_TOKEN = re.compile(
    r"""
      \bcode=[0-9a-z]*\Z
    | -----[A-Z0-9\ ]*-{0,5}\Z
    | ://[^\s/:@"'<>]{1,100}:[^\s/@"'<>]*\Z
    | (?i:\bbearer\ [a-z0-9._~+/=-]*)\Z
    """,
    re.VERBOSE,
)
"""Matches the start of any other possible `_TOKEN` at the end of a text."""
_PARTIAL_QUOTED_SECRET = re.compile(_SECRET_LABEL + r"(?:\"[^\"]*|'[^']*)\Z")
"""Matches a labelled secret at the end of a text, whose closing quote has not arrived yet."""
_CONTEXT_CHARACTERS = 150
"""How many emitted characters are scanned again together with the next piece."""
_MAX_SECRET_CHARACTERS = 8_192
"""A partial match that grows longer than this is not a secret."""


class StreamRedactor:
    """Redacts streamed text, in which a secret may be split across pieces.

    Text that may be the start of a secret is held back until a later piece shows whether it is one. Nothing flushes
    that text when the stream ends. For example, ``add("use sk-abc")`` returns ``"use "``. If the next piece completes a
    token and goes on with ``" now"``, it returns ``"[redacted] now"``.

    Args:
        fully: also redact the values after ``password=`` and the like.

    Attributes:
        _buffer: the end of the stream so far: some context that was already emitted, and then the text held back.
        _emitted_length: how many characters at the start of `_buffer` were already emitted or masked.
    """

    def __init__(self, *, fully: bool) -> None:
        self._fully = fully
        self._buffer = ""
        self._emitted_length = 0

    def add(self, piece: str) -> str:
        """Add a piece and return the text that is now safe to show."""
        text = self._buffer + piece
        may_have_token = _may_have_token(text)
        secret_spans = [match.span() for match in _TOKEN.finditer(text)] if may_have_token else []
        if self._fully:
            # Group 1 is the label, which stays visible.
            secret_spans += [(match.end(1), match.end()) for match in _LABELLED_SECRET.finditer(text)]
        # A secret that reaches the end of the text may continue in the next piece, so it is held back.
        unfinished_starts = [start for start, end in secret_spans if end == len(text)]
        ends_in_secret = bool(unfinished_starts)
        # So is text that may become a secret.
        if may_have_token:
            unfinished_starts += _partial_starts(text, _prefix_in_last_word(text), _PARTIAL_TOKEN.search(text))
        if self._fully:
            unfinished_starts += _partial_starts(text, _PARTIAL_QUOTED_SECRET.search(text))
        safe_end = min(unfinished_starts, default=len(text))

        # Emit the text from `position` up to `safe_end`, with a mask for each secret.
        output = ""
        position = self._emitted_length
        for start, end in sorted(secret_spans):
            # Skip the secrets that are held back, and those that were already masked.
            if start < safe_end and end > position:
                # A secret may begin before `position`, in the emitted context or inside the previous secret.
                output += text[position : max(position, start)] + MASK
                position = end
        output += text[position:safe_end]
        position = max(position, safe_end)

        # Keep the rest, and some text before it, which may have the label of a secret that is still to come.
        context_start = max(0, safe_end - _CONTEXT_CHARACTERS)
        self._buffer = text[context_start:]
        self._emitted_length = position - context_start
        # Bound the memory for a very long secret. Its two ends are enough to recognize it.
        if ends_in_secret and len(self._buffer) > _MAX_SECRET_CHARACTERS:
            self._buffer = self._buffer[: 2 * _CONTEXT_CHARACTERS] + self._buffer[-_CONTEXT_CHARACTERS:]
        return output


def _prefix_in_last_word(text: str) -> re.Match[str] | None:
    last_word = _LAST_WORD.search(text)
    return None if last_word is None else _TOKEN_PREFIX.search(text, last_word.start())


def _partial_starts(text: str, *matches: re.Match[str] | None) -> list[int]:
    """Return a list of the index at which an unfinished secret begins; empty if there is none, or it is too long."""
    start = min((match.start() for match in matches if match is not None), default=None)
    if start is None or len(text) - start > _MAX_SECRET_CHARACTERS:
        return []
    return [start]
