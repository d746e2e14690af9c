"""From words on the command line to values: inputs, answers, durations, labels."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from difflib import get_close_matches
from typing import Any, cast

from osprotocol._definition.parameters import bare_fields, named, only_name, other_bare_fields
from osprotocol._foundation import limits
from osprotocol._foundation.clock import SystemClock, to_datetime
from osprotocol._foundation.durations import read_duration
from osprotocol._text.dates import compact_date, iso_duration, read_date, read_moment, read_time
from osprotocol._text.numbers import AmbiguousError, Mark, decimal_mark, read_number
from osprotocol._values.parsing import parse
from osprotocol._values.schemas.reader import DECIMAL, is_text, plain_schema, properties_of, unwrap
from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import say
from osprotocol.cli.sources import is_json_file, text_of
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.retry import Retry

_JSON_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_ISO = re.compile(r"\d{4}-\d\d-\d\d(\Z|T)|\d\d:\d\d(:|\Z)")
_DIGITS = 9
_MISSPELT = 0.75
"""How alike two names are, from 0 to 1, if one is a mistake for the other."""


def duration(text: str, option: str) -> timedelta:
    """``90s``, ``1h 30m``, ``5min``, ``7d``, ``PT2H``; a bare number is seconds."""
    seconds = read_duration(text, is_bare_allowed=True)
    if seconds is None:
        raise CommandError(f"{option}: {text!r} is not a duration; use 30s, 5m, 1h30m, 7d or 500ms")
    if seconds * 1_000 > limits.DURATION_MS:
        raise CommandError(f"{option}: {text!r} is over the limit DURATION_MS = {limits.DURATION_MS}")
    return timedelta(seconds=seconds)


def is_duration(text: str) -> bool:
    """Whether a text is a duration such as ``2h``, where a date is possible too: ``20270105`` is none."""
    return read_duration(text, is_bare_allowed=True) is not None and compact_date(text) is None


def is_bare_number(text: str) -> bool:
    """Whether a text is a duration without a unit, which means seconds."""
    return is_duration(text) and not any(map(str.isalpha, text))


def moment(text: str, option: str, zone: tzinfo = UTC) -> datetime:
    """A date or instant (in this time zone unless it says otherwise), or a duration before now."""
    if is_duration(text):
        return to_datetime(SystemClock().now()) - duration(text, option)
    found = _instant(text, option)
    return found if found.tzinfo is not None else found.replace(tzinfo=zone)


def start_time(text: str, option: str) -> datetime | timedelta:
    """An instant with its time zone, the beginning of a day in this machine's time zone, or a duration from now."""
    if is_duration(text):
        return duration(text, option)
    found = _instant(text, option)
    if found.tzinfo is not None:
        return found
    try:
        read_date(text, None)
    except ValueError:
        raise CommandError(f"{option}: {text!r} has no time zone; add one, as in 2026-12-24T09:00+01:00") from None
    return _in_local_zone(found, option)


def ending(text: str, option: str) -> datetime:
    """A date or instant, in this machine's time zone unless it says otherwise, or a duration from now."""
    if is_duration(text):
        return to_datetime(SystemClock().now()) + duration(text, option)
    found = _instant(text, option)
    return found if found.tzinfo is not None else _in_local_zone(found, option)


def _in_local_zone(local: datetime, option: str) -> datetime:
    try:
        return local.astimezone()
    except (ValueError, OverflowError, OSError):
        raise CommandError(f"{option}: the year {local.year} is out of range") from None


def _instant(text: str, option: str) -> datetime:
    with suppress(ValueError):
        return datetime.fromisoformat(text.strip().upper())
    for read in (read_date, read_moment):
        try:
            return datetime.fromisoformat(read(text, None))
        except AmbiguousError as error:
            raise CommandError(f"{option}: {error}") from None
        except ValueError:
            continue
    raise CommandError(f"{option}: {text!r} is not a duration such as 2h or an ISO 8601 date")


def retry(text: str) -> Retry:
    """``3``, ``3:1s`` or ``3:1s:exponential``: retries, delay, backoff."""
    attempts, _, rest = text.partition(":")
    delay, _, backoff = rest.partition(":")
    backoff = backoff.lower()
    is_number = attempts.isascii() and attempts.isdigit() and len(attempts) <= _DIGITS
    if not is_number or backoff not in ("", "none", "linear", "exponential"):
        raise CommandError(f"--retry: {text!r} must have the form N, N:DELAY or N:DELAY:none|linear|exponential")
    options: dict[str, Any] = {"attempts": int(attempts)}
    if delay:
        options["delay_ms"] = duration(delay, "--retry")
    policy = Retry(**options)
    if backoff:
        # `replace` passes the limit explicitly, which avoids a Python warning whose advice fits no command line.
        policy = replace(policy, backoff=cast(Any, backoff))
        if cap_s := policy._reached_cap_s():
            say(f"--retry: no delay exceeds {cap_s:g} s; for longer ones, give the workflow Retry(max_delay_ms=...)")
    return policy


def labels(pairs: Sequence[str]) -> dict[str, str]:
    """``name=value`` pairs."""
    parted = [pair.partition("=") for pair in pairs]
    found: dict[str, str] = {}
    for name, sign, value in parted:
        if not name or not sign:
            raise CommandError(f"--label: {name!r} must have the form NAME=VALUE")
        if found.setdefault(name, value) != value:
            raise CommandError(f"--label: {name!r} has two values, but a run has one")
    return found


def readers_mark() -> Mark:
    """The decimal mark of the terminal's locale; None if that does not tell."""
    return decimal_mark(os.environ.get("LC_ALL") or os.environ.get("LC_NUMERIC") or os.environ.get("LANG", ""))


def typed_value(text: str, schema: Any, what: str, root: Any = None) -> Any:
    """As `value_for`, for what a person types at a prompt: there ``1.250`` is not taken for JSON without asking.

    Raises:
        AmbiguousError: a number or date has two meanings in the terminal's locale.
    """
    value = _in_local_notation(text, plain_schema(schema, root), readers_mark())
    return value_for(text, schema, what, root) if value is None else value


def _in_local_notation(text: str, plain: Mapping[str, Any], mark: Mark) -> Any:
    """The number, date, time or duration that a schema asks for, as JSON has it; None if the text is no such thing.

    Raises:
        AmbiguousError: it has two meanings.
    """
    try:
        if any(isinstance(one, Mapping) and DECIMAL in one for one in plain.get("anyOf", ())):
            return read_number(text, mark)  # as text, which keeps its digits
        match plain.get("type"), plain.get("format"):
            case "integer" | "number" as kind, _:
                return parse(read_number(text, mark, whole=kind == "integer"), "number")
            case "string", "date":
                return read_date(text, mark)
            case "string", "time":
                return read_time(text)
            case "string", "date-time":
                return compact_date(text) or read_moment(text, mark)
            case "string", "duration":
                return iso_duration(text)
            case _:
                return None
    except AmbiguousError:
        raise
    except (ValueError, InvalidValueError):
        return None  # the type judges it, and names the field


def value_for(text: str, schema: Any, what: str, root: Any = None) -> Any:
    """The value that a word means where this schema is wanted.

    Where only text is wanted the word is the text (or a JSON string, with its quotes). Else it is JSON, and
    what is not JSON is text; the type then says whether it fits. A number or date that is not JSON or ISO 8601 is
    read as people write it. The locale plays no part, so that a script means the same everywhere.

    Raises:
        InvalidValueError: it begins like a JSON object or list, and is none; or it has two meanings.
    """
    plain, is_nullable, _ = unwrap(schema, schema if root is None else root)
    if text == "null" and is_nullable:
        return None
    is_json = bool(_JSON_NUMBER.fullmatch(text.strip()))
    if not _ISO.match(text) and not (is_json and "anyOf" not in plain and plain.get("type") != "string"):
        try:
            if (value := _in_local_notation(text, plain, "." if is_json else None)) is not None:
                return value
        except AmbiguousError as error:
            raise InvalidValueError(what, (("$", str(error)),)) from None
    if is_text(schema, root):
        if len(text) > 1 and text[0] == text[-1] == '"':
            with suppress(InvalidValueError):
                return parse(text, what)
        return text
    try:
        return parse(text, what)
    except InvalidValueError:
        if text.lstrip()[:1] in ("{", "["):
            raise
        return text


def input_of(words: Sequence[str], schema: dict[str, Any], what: str) -> dict[str, Any]:
    """The arguments by name that the words after the target give.

    They are ``key=value`` pairs and at most one other word: the value of the argument that is enough, or arguments as a
    JSON object. If that argument is a model, or the only parameter is a dict, pairs may also name its fields.
    """
    pairs = [word for word in words if _is_pair(word)]
    others = [word for word in words if not _is_pair(word)]
    if len(others) > 1:
        raise CommandError(f"{what}: use one JSON value, key=value pairs or @FILE", "input")
    names, only = schema["properties"], only_name(schema)
    if not others and (bare := _bare_pairs(pairs, schema, what)) is not None:
        return {str(only): bare}
    fields = _free_fields(schema, only)
    for word in pairs:
        name = word.partition("=")[0]
        if name not in names and name not in fields:
            raise CommandError(f"{what}: unknown argument {name!r}; use {wanted(schema)}", "input")
    given = _value_of(others[0], only, schema, what) if others else {}
    of_only = _pairs([word for word in pairs if word.partition("=")[0] in fields], fields, schema, what)
    if only is not None and of_only:
        given[only] = {**given.get(only, {}), **of_only}
    return {**given, **_pairs([word for word in pairs if word.partition("=")[0] in names], names, schema, what)}


def _bare_pairs(pairs: Sequence[str], schema: dict[str, Any], what: str) -> dict[str, Any] | None:
    """The argument of a workflow of one parameter, if the pairs are its fields; None if they name the parameter."""
    only, declared, other = only_name(schema), bare_fields(schema), other_bare_fields(schema)
    texts = {name: text for name, _, text in (word.partition("=") for word in pairs)}
    kinds = {name: declared.get(name, other) for name in texts}
    if not texts or None in kinds.values():
        return None
    if only in texts:
        is_whole = texts[only].lstrip().startswith(("{", "@")) or texts[only] == "null"
        if len(texts) == 1 and (is_whole or only not in properties_of(schema["properties"][only], schema)):
            return None
        if declared and only not in declared:
            return None
    return _pairs(pairs, kinds, schema, what)


def _free_fields(schema: dict[str, Any], only: str | None) -> dict[str, Any]:
    """The fields of the argument that is enough, if they can be told from arguments."""
    fields = {} if only is None else properties_of(schema["properties"][only], schema)
    return {} if only in fields else {name: kind for name, kind in fields.items() if name not in schema["properties"]}


def wanted(schema: dict[str, Any]) -> str:
    """What a workflow takes, as pairs; those in brackets may be left out."""
    names, needed, only = [*schema["properties"]], [*schema.get("required", ())], only_name(schema)
    if fields := _free_fields(schema, only):
        names = [*fields, *(name for name in names if name != only)]
        needed += plain_schema(schema["properties"][only], schema).get("required", ())
    return " ".join(f"{name}=..." if name in needed else f"[{name}=...]" for name in names)


def _value_of(word: str, only: str | None, schema: dict[str, Any], what: str) -> dict[str, Any]:
    """The arguments that one word gives."""
    kind = {} if only is None else schema["properties"][only]
    wants_text = only is not None and is_text(kind, schema)
    if is_json_file(word) and not wants_text and not word.startswith("@") and os.path.isfile(word):
        word = "@" + word
    text, is_file_of_json = text_of(word), word.startswith("@") and is_json_file(word)
    if text.lstrip()[:1] == "{" and (not wants_text or _names_any(text, schema["properties"])):
        return dict(named(parse(text, what), schema))
    if wants_text and is_file_of_json:
        return {str(only): _text_in_json_file(word, text, str(only), what)}
    if only is None:
        raise CommandError(f"{what}: use key=value pairs or a JSON object: {wanted(schema)}", "input")
    return {only: value_for(text, kind, what, schema)}


def _text_in_json_file(word: str, text: str, name: str, what: str) -> str:
    """The argument in a JSON file that does not name it: the file's text, as released, unless the name is misspelt."""
    value = parse(text, what)
    if isinstance(value, str):
        return value
    if isinstance(value, dict) and len(value) == 1 and isinstance(next(iter(value.values())), str):
        for key in get_close_matches(name, value, cutoff=_MISSPELT):
            advice = f"to pass the file as text, use {name}={word}"
            raise CommandError(f"{what}: {word[1:]} has {key!r}, not {name!r}; correct it, or, {advice}", "input")
    say(f"{word[1:]} has no field {name!r}, so its whole text is that argument")
    return text


def _names_any(text: str, names: Mapping[str, Any]) -> bool:
    """Whether a text is a JSON object with one of these names, or a broken one that begins with one."""
    try:
        keys = list(parse(text, "input"))
    except InvalidValueError:
        keys = re.findall(r"""\A\s*\{\s*["'\u201c](\w+)["'\u201d]\s*:""", text)
    return not {key.lower() for key in keys}.isdisjoint(name.lower() for name in names)


def _is_pair(word: str) -> bool:
    name, sign, _ = word.partition("=")
    return bool(sign) and bool(re.fullmatch(r"[A-Za-z_][\w.-]*", name))


def _pairs(words: Sequence[str], wanted: Mapping[str, Any], schema: Any, what: str) -> dict[str, Any]:
    value: dict[str, Any] = {}
    for word in words:
        name, _, text = word.partition("=")
        if name in value:
            raise CommandError(f"{what}: {name!r} is given twice", "input")
        value[name] = value_for(
            text_of(text) if text.startswith("@") else text, wanted[name], f"{what}, {name}", schema
        )
    return value
