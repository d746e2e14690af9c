"""Parses command-line text into values: durations, times, labels, answers and the inputs of workflows.

The file has three sections:

- The options: each function parses one kind of option, such as a duration, a time or ``--retry``.
- Single values: `parse_value` converts one text according to a JSON Schema, so that ``42`` is a number for an ``int``
  parameter and a string for a ``str`` parameter.
- Inputs: `parse_input` builds a workflow's arguments from several *words* (command-line arguments), and calls
  `parse_value` for each.

A workflow's *main parameter* is the one that may be passed without its name: the only required parameter, or the first
if none is required (`bare_parameter_name`). The arguments `option` and `subject` name what is being parsed, for error
messages. `root` is the outermost schema, in which ``$ref`` is resolved.

*Everyday notation* is how people write numbers and dates, as opposed to JSON and ISO 8601. A `mark` is the decimal mark
to assume, "." or ",". With None, a text that could be read in two ways raises `AmbiguousError`.
"""

import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from difflib import get_close_matches
from typing import Any, cast

from osprotocol._definition.parameters import as_named_fields, bare_fields, bare_parameter_name, other_bare_fields
from osprotocol._foundation import limits
from osprotocol._foundation.clock import SystemClock, to_datetime
from osprotocol._foundation.durations import read_duration
from osprotocol._text.dates import compact_date, iso_duration, parse_date, parse_datetime, parse_time
from osprotocol._text.numbers import AmbiguousError, DecimalMark, decimal_mark, parse_number
from osprotocol._values.parsing import parse
from osprotocol._values.schemas.reader import DECIMAL, is_text, plain_schema, properties_of, unwrap
from osprotocol.cli.exits import CommandError
from osprotocol.cli.output import say
from osprotocol.cli.sources import is_json_file, text_of
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.retry import Retry

_JSON_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_ISO_START = re.compile(r"\d{4}-\d\d-\d\d(\Z|T)|\d\d:\d\d(:|\Z)")
"""Matches the start of an ISO 8601 date or time."""
_MAX_RETRY_DIGITS = 9
"""The most digits that the count in ``--retry`` may have."""
_MISSPELLING_CUTOFF = 0.75
"""The `difflib` similarity, from 0 to 1, at which one name is taken for a misspelling of another."""


# -------------------------------------------------------------------- options


def parse_duration(text: str, option: str) -> timedelta:
    """Parse a duration such as ``90s``, ``1h 30m``, ``5min``, ``7d`` or ``PT2H``. A bare number means seconds."""
    seconds = read_duration(text, is_bare_allowed=True)
    if seconds is None:
        raise CommandError(f"{option}: {text!r} is not a duration; use 30s, 5m, 1h30m, 7d or 500ms")
    if seconds * 1_000 > limits.DURATION_MS:
        raise CommandError(f"{option}: {text!r} is over the limit DURATION_MS = {limits.DURATION_MS}")
    return timedelta(seconds=seconds)


def is_duration(text: str) -> bool:
    """Return whether a text is a duration such as ``2h``. Digits that form a date, like ``20270105``, are not."""
    return read_duration(text, is_bare_allowed=True) is not None and compact_date(text) is None


def is_bare_number(text: str) -> bool:
    """Return whether a text is a duration without a unit, which means seconds."""
    return is_duration(text) and not any(map(str.isalpha, text))


def parse_past_time(text: str, option: str, zone: tzinfo = UTC) -> datetime:
    """Parse a time in the past: a duration before now, or a date or time, by default in `zone`."""
    if is_duration(text):
        return to_datetime(SystemClock().now()) - parse_duration(text, option)
    parsed = _parse_datetime(text, option)
    return parsed if parsed.tzinfo is not None else parsed.replace(tzinfo=zone)


def parse_start_time(text: str, option: str) -> datetime | timedelta:
    """Parse when a run should start: a delay, a time with its time zone, or a date.

    A date means the start of that day in this machine's time zone. A time of day without a zone is rejected.
    """
    if is_duration(text):
        return parse_duration(text, option)
    parsed = _parse_datetime(text, option)
    if parsed.tzinfo is not None:
        return parsed
    try:
        parse_date(text, decimal_mark=None)  # raises if the text has a time of day
    except ValueError:
        raise CommandError(f"{option}: {text!r} has no time zone; add one, as in 2026-12-24T09:00+01:00") from None
    return _in_local_zone(parsed, option)


def parse_end_time(text: str, option: str) -> datetime:
    """Parse a time in the future: a duration from now, or a date or time, by default in this machine's time zone."""
    if is_duration(text):
        return to_datetime(SystemClock().now()) + parse_duration(text, option)
    parsed = _parse_datetime(text, option)
    return parsed if parsed.tzinfo is not None else _in_local_zone(parsed, option)


def _in_local_zone(local: datetime, option: str) -> datetime:
    try:
        return local.astimezone()
    except ValueError, OverflowError, OSError:
        raise CommandError(f"{option}: the year {local.year} is out of range") from None


def _parse_datetime(text: str, option: str) -> datetime:
    """Parse a date or time in ISO 8601 or an everyday notation. The result is naive unless the text has a time zone."""
    with suppress(ValueError):
        return datetime.fromisoformat(text.strip().upper())
    for read in (parse_date, parse_datetime):
        try:
            # None means that the locale is unknown, so an ambiguous date is an error instead of a guess.
            return datetime.fromisoformat(read(text, None))
        except AmbiguousError as error:
            raise CommandError(f"{option}: {error}") from None
        except ValueError:
            continue
    raise CommandError(f"{option}: {text!r} is not a duration such as 2h or an ISO 8601 date")


def parse_retry(text: str) -> Retry:
    """Parse ``--retry RETRIES[:DELAY[:BACKOFF]]``, as in ``3``, ``3:1s`` or ``3:1s:exponential``."""
    retries, _, rest = text.partition(":")
    delay, _, backoff = rest.partition(":")
    backoff = backoff.lower()
    is_number = retries.isascii() and retries.isdigit() and len(retries) <= _MAX_RETRY_DIGITS
    if not is_number or backoff not in ("", "none", "linear", "exponential"):
        raise CommandError(f"--retry: {text!r} must have the form N, N:DELAY or N:DELAY:none|linear|exponential")
    options: dict[str, Any] = {"attempts": int(retries)}
    if delay:
        options["delay_ms"] = parse_duration(delay, "--retry")
    policy = Retry(**options)
    if backoff:
        # `Retry` warns if its delays would reach the default `max_delay_ms`, with advice that does not fit a command
        # line. `replace` passes that limit explicitly, which avoids the warning.
        policy = replace(policy, backoff=cast(Any, backoff))
        # This is the limit in seconds if it shortens the last delay, and otherwise None.
        if cap_s := policy._reached_cap_s():
            say(f"--retry: no delay exceeds {cap_s:g} s; for longer ones, give the workflow Retry(max_delay_ms=...)")
    return policy


def parse_labels(pairs: Sequence[str]) -> dict[str, str]:
    """Parse the ``NAME=VALUE`` pairs of ``--label``. A name may be repeated only with the same value."""
    split_pairs = [pair.partition("=") for pair in pairs]
    value_by_name: dict[str, str] = {}
    for name, equals_sign, value in split_pairs:
        if not name or not equals_sign:
            raise CommandError(f"--label: {name!r} must have the form NAME=VALUE")
        if value_by_name.setdefault(name, value) != value:
            raise CommandError(f"--label: {name!r} has two values, but a run has one")
    return value_by_name


# -------------------------------------------------------------- single values


def locale_decimal_mark() -> DecimalMark:
    """Return the decimal mark of the terminal's locale, or None if the locale does not determine it."""
    return decimal_mark(os.environ.get("LC_ALL") or os.environ.get("LC_NUMERIC") or os.environ.get("LANG", ""))


def parse_prompted_value(text: str, schema: Any, subject: str, root: Any = None) -> Any:
    """Parse what a person typed at a prompt. This is like `parse_value`, but tries the locale's notation before JSON.

    For example, ``1.250`` is valid JSON, but means 1250 to a German user.

    Raises:
        AmbiguousError: a number or date has two meanings in the terminal's locale.
    """
    value = _in_local_notation(text, plain_schema(schema, root), locale_decimal_mark())
    return parse_value(text, schema, subject, root) if value is None else value


def _in_local_notation(text: str, schema: Mapping[str, Any], mark: DecimalMark) -> Any:
    """Parse a number, date, time or duration in everyday notation into its JSON value.

    Return None if the schema expects none of these types, or the text is not such a value.

    Raises:
        AmbiguousError: the text has two meanings.
    """
    try:
        # The schema of a `Decimal` is a union, one of whose members has the key `DECIMAL`.
        if any(isinstance(variant, Mapping) and DECIMAL in variant for variant in schema.get("anyOf", ())):
            return parse_number(text, mark)  # A `Decimal` stays a string, which preserves its digits.
        match schema.get("type"), schema.get("format"):
            case "integer" | "number" as json_type, _:
                # `parse_number` returns the number as text, and `parse` reads that as JSON.
                return parse(parse_number(text, mark, whole=json_type == "integer"), "number")
            case "string", "date":
                return parse_date(text, mark)
            case "string", "time":
                return parse_time(text)
            case "string", "date-time":
                return compact_date(text) or parse_datetime(text, mark)
            case "string", "duration":
                return iso_duration(text)
            case _:
                return None
    except AmbiguousError:
        raise
    except ValueError, InvalidValueError:
        return None  # Validation rejects the value later, with an error that names the field.


def parse_value(text: str, schema: Any, subject: str, root: Any = None) -> Any:
    """Convert a command-line text to the JSON value that a schema expects. The result is not validated.

    The first rule that applies wins:

    1. ``null`` is None if the schema allows that.
    2. A number, date, time or duration in everyday notation is converted, if the schema expects one.
    3. If the schema allows only strings, the text is kept, except that a quoted JSON string is decoded.
    4. The text is parsed as JSON if possible, and is otherwise kept as a string.

    The locale is ignored, so that a script means the same on every machine.

    Raises:
        InvalidValueError: the text starts like a JSON object or list but is invalid, or it has two meanings.
    """
    plain, is_nullable, _ = unwrap(schema, schema if root is None else root)
    if text == "null" and is_nullable:
        return None
    try:
        if (value := _in_everyday_notation(text, plain)) is not None:
            return value
    except AmbiguousError as error:
        raise InvalidValueError(subject, (("$", str(error)),)) from None
    if is_text(schema, root):
        is_quoted = len(text) > 1 and text[0] == text[-1] == '"'
        if is_quoted:
            with suppress(InvalidValueError):
                return parse(text, subject)
        return text
    try:
        return parse(text, subject)
    except InvalidValueError:
        if text.lstrip()[:1] in ("{", "["):
            raise
        return text


def _in_everyday_notation(text: str, schema: Mapping[str, Any]) -> Any:
    """Like `_in_local_notation`, but without a locale. Return None for ISO 8601 and JSON, which need no conversion."""
    if _ISO_START.match(text):
        return None
    if not _JSON_NUMBER.fullmatch(text.strip()):
        return _in_local_notation(text, schema, mark=None)
    # A JSON number may stand for a string, such as a `Decimal` or a date like 20301231.
    may_be_string = "anyOf" in schema or schema.get("type") == "string"
    return _in_local_notation(text, schema, mark=".") if may_be_string else None


# --------------------------------------------------------------------- inputs


def parse_input(words: Sequence[str], schema: dict[str, Any], subject: str) -> dict[str, Any]:
    """Return a workflow's arguments by name, from the words after the target. `schema` describes its parameters.

    The words are ``key=value`` pairs and at most one other word, which is the main parameter's value or a JSON object
    of arguments. If the main parameter is a model, or the only parameter is a dict, pairs may also name its fields. For
    ``def ship(order: Order, rush: bool = False)``, the words ``id=7 rush=true`` return ``{"order": {"id": 7}, "rush":
    True}``.
    """
    pairs = [word for word in words if _is_pair(word)]
    unnamed_words = [word for word in words if not _is_pair(word)]
    if len(unnamed_words) > 1:
        raise CommandError(f"{subject}: use one JSON value, key=value pairs or @FILE", "input")
    schema_by_parameter = schema["properties"]
    main_name = bare_parameter_name(schema)
    if not unnamed_words and (sole_argument := _sole_argument_from_pairs(pairs, schema, subject)) is not None:
        return {str(main_name): sole_argument}

    # Each pair names either a parameter or a field of the main parameter.
    main_fields = _unambiguous_main_fields(schema, main_name)
    parameter_pairs, field_pairs = [], []
    for pair in pairs:
        name, _, _ = pair.partition("=")
        if name in schema_by_parameter:
            parameter_pairs.append(pair)
        elif name in main_fields:
            field_pairs.append(pair)
        else:
            raise CommandError(f"{subject}: unknown argument {name!r}; use {arguments_usage(schema)}", "input")

    # Pairs of fields override the unnamed word, and pairs of parameters override both.
    arguments = _arguments_from_word(unnamed_words[0], main_name, schema, subject) if unnamed_words else {}
    main_field_values = _parse_pairs(field_pairs, main_fields, schema, subject)
    if main_name is not None and main_field_values:
        arguments[main_name] = {**arguments.get(main_name, {}), **main_field_values}
    return arguments | _parse_pairs(parameter_pairs, schema_by_parameter, schema, subject)


def _sole_argument_from_pairs(pairs: Sequence[str], schema: dict[str, Any], subject: str) -> dict[str, Any] | None:
    """Return the argument of a workflow with a single parameter, built from pairs that name the argument's fields.

    None means that the pairs are not such fields, and `parse_input` reads them in the usual way. For the parameter
    ``order``:

        pairs            result
        id=7             {"id": 7}, if the type accepts the field ``id``
        order={...}      None: this is the whole argument, as are ``order=@FILE`` and ``order=null``
        order=5          {"order": 5}, if the type declares a field ``order``
        order=5 id=7     both as fields, if the type declares ``order`` or is a plain dict
    """
    main_name = bare_parameter_name(schema)
    declared_fields = bare_fields(schema)
    extra_field_schema = other_bare_fields(schema)  # None unless the type takes any key, as a dict does
    text_by_name = {name: text for name, _, text in (word.partition("=") for word in pairs)}
    schema_by_name = {name: declared_fields.get(name, extra_field_schema) for name in text_by_name}
    # A schema of None means that the parameter's type does not accept that field.
    if not text_by_name or None in schema_by_name.values():
        return None
    if main_name in text_by_name:
        if len(text_by_name) == 1:
            text = text_by_name[main_name]
            is_whole_argument = text.lstrip().startswith(("{", "@")) or text == "null"
            if is_whole_argument or main_name not in properties_of(schema["properties"][main_name], schema):
                return None
        # Beside other pairs, the name is a key of a plain dict, but a field of a model only if the model declares it.
        if declared_fields and main_name not in declared_fields:
            return None
    return _parse_pairs(pairs, schema_by_name, schema, subject)


def _unambiguous_main_fields(schema: dict[str, Any], main_name: str | None) -> dict[str, Any]:
    """Return the schemas, by name, of the main parameter's fields that cannot be confused with parameters.

    The result is empty if a field has the main parameter's own name.
    """
    fields = {} if main_name is None else properties_of(schema["properties"][main_name], schema)
    if main_name in fields:
        return {}
    return {name: field_schema for name, field_schema in fields.items() if name not in schema["properties"]}


def arguments_usage(schema: dict[str, Any]) -> str:
    """Return the usage text for a workflow's arguments, with optional ones in brackets: ``city=... [days=...]``."""
    names = list(schema["properties"])
    required = list(schema.get("required", ()))
    main_name = bare_parameter_name(schema)
    # Show the fields of the main parameter in its place.
    if fields := _unambiguous_main_fields(schema, main_name):
        names = [*fields, *(name for name in names if name != main_name)]
        required += plain_schema(schema["properties"][main_name], schema).get("required", ())
    return " ".join(f"{name}=..." if name in required else f"[{name}=...]" for name in names)


def _arguments_from_word(word: str, main_name: str | None, schema: dict[str, Any], subject: str) -> dict[str, Any]:
    """Return the arguments from a word that is not a pair: a JSON object, or the main parameter's value.

    The word may be ``@FILE`` or ``-``. The name of an existing ``.json`` file works without the ``@``, unless the main
    parameter takes a string.
    """
    main_schema = {} if main_name is None else schema["properties"][main_name]
    wants_text = main_name is not None and is_text(main_schema, schema)
    if is_json_file(word) and not wants_text and not word.startswith("@") and os.path.isfile(word):
        word = "@" + word
    # This reads the file or standard input, and returns any other word unchanged.
    text = text_of(word)
    is_from_json_file = word.startswith("@") and is_json_file(word)
    # A string parameter may itself take JSON as its text, so there an object holds arguments only if it names one.
    if text.lstrip()[:1] == "{" and (not wants_text or _has_any_key(text, schema["properties"])):
        # An object with the main parameter's fields is wrapped under that parameter's name.
        return dict(as_named_fields(parse(text, subject), schema))
    if wants_text and is_from_json_file:
        return {str(main_name): _text_in_json_file(word, text, str(main_name), subject)}
    if main_name is None:
        raise CommandError(f"{subject}: use key=value pairs or a JSON object: {arguments_usage(schema)}", "input")
    return {main_name: parse_value(text, main_schema, subject, schema)}


def _text_in_json_file(word: str, text: str, name: str, subject: str) -> str:
    """Return the value for the string parameter `name` from a JSON file that has no key for any parameter.

    A JSON string is decoded. Anything else is passed as the file's whole text. The exception
    is an object whose only key looks like a misspelling of `name`, such as ``{"promt": "..."}``, which is rejected.
    """
    value = parse(text, subject)
    if isinstance(value, str):
        return value
    is_single_text_field = isinstance(value, dict) and len(value) == 1 and isinstance(next(iter(value.values())), str)
    if is_single_text_field and (similar_keys := get_close_matches(name, value, cutoff=_MISSPELLING_CUTOFF)):
        problem = f"{word[1:]} has {similar_keys[0]!r}, not {name!r}"
        advice = f"to pass the file as text, use {name}={word}"
        raise CommandError(f"{subject}: {problem}; correct it, or, {advice}", "input")
    say(f"{word[1:]} has no field {name!r}, so its whole text is that argument")
    return text


def _has_any_key(text: str, names: Mapping[str, Any]) -> bool:
    """Return whether a text is a JSON object with one of `names` as a key, ignoring case.

    If the JSON is invalid, its first key decides, even in single or curly quotes. The user then gets a syntax error
    instead of a run with the broken JSON as its text.
    """
    try:
        keys = list(parse(text, "input"))
    except InvalidValueError:
        keys = re.findall(r"""\A\s*\{\s*["'\u201c](\w+)["'\u201d]\s*:""", text)
    return not {key.lower() for key in keys}.isdisjoint(name.lower() for name in names)


def _is_pair(word: str) -> bool:
    name, equals_sign, _ = word.partition("=")
    return bool(equals_sign) and bool(re.fullmatch(r"[A-Za-z_][\w.-]*", name))


def _parse_pairs(words: Sequence[str], schema_by_name: Mapping[str, Any], root: Any, subject: str) -> dict[str, Any]:
    """Parse ``key=value`` words into a dict, each by the schema for its key. A value may be ``@FILE``."""
    value_by_name: dict[str, Any] = {}
    for word in words:
        name, _, text = word.partition("=")
        if name in value_by_name:
            raise CommandError(f"{subject}: {name!r} is given twice", "input")
        value_by_name[name] = parse_value(
            text_of(text) if text.startswith("@") else text, schema_by_name[name], f"{subject}, {name}", root
        )
    return value_by_name
