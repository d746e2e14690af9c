"""Describe a JSON value for people: field names, money, and the key facts in one line. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from decimal import MAX_PREC, Decimal, localcontext
from itertools import islice
from typing import Any, Final

from osprotocol._text.numbers import Mark, shown_to
from osprotocol._values.attachments import describe_document
from osprotocol._values.json import encode
from osprotocol._values.redaction import is_secret_field, redact_text

MAX_FACTS: Final = 4
_FACT_CHARACTERS: Final = 60
_MAX_LIST_ITEMS: Final = 3
_SCANNED_CHARACTERS: Final = 8_192
"""How many characters of a text are scanned for tokens before it is truncated."""
_CAMEL: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")
_CURRENCIES: Final = ("currency", "currency code")
_CURRENCY: Final = re.compile(r"[A-Z]{3}")
"""Upper case only: services that count in cents write ``eur``, and their amounts are left unformatted."""
_AMOUNTS: Final = ("amount", "price")
_DECIMALS: Final = (*_AMOUNTS, "balance", "cost", "fee", "quantity", "rate", "subtotal", "sum", "tax", "total")
"""If a field's name ends in one of these, a string of digits in it is a Decimal, not a version or an id."""
_NUMBER: Final = re.compile(r"(-?)(0|[1-9][0-9]{0,29})(?:\.([0-9]+))?")
_ANY_NUMBER: Final = re.compile(r"-?[0-9]{1,30}(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")
_THOUSANDS: Final = re.compile(r"(?<=[0-9])(?=(?:[0-9]{3})+\Z)")


def humanized(name: str) -> str:
    """Convert a name such as ``release_date`` or ``releaseDate`` to ``Release date``."""
    words = name.replace("_", " ").strip()
    if name.isidentifier() and _CAMEL.search(name):
        parts = _CAMEL.sub(" ", words).split()
        words = " ".join(part.lower() if part.istitle() else part for part in parts)
    return words[:1].upper() + words[1:] if words else name


def is_amount(name: str) -> bool:
    """Return whether a field's name indicates money."""
    return humanized(name).lower().rpartition(" ")[2] in _AMOUNTS


def number_text(name: str, value: Any, mark: Mark) -> str:
    """Format a number, or a string whose name marks it as a Decimal, for this decimal mark; otherwise return ""."""
    if isinstance(value, str):
        is_decimal = _NUMBER.fullmatch(value) and humanized(name).lower().rpartition(" ")[2] in _DECIMALS
        return shown_to(mark, value) if is_decimal else ""
    return shown_to(mark, encode(value)) if type(value) in (int, float) else ""


def amounts_in(value: Mapping[str, Any], mark: Mark = ".") -> dict[str, str]:
    """Return, by key, the amounts of an object that also has their currency, formatted like ``1,249.00 EUR``.

    The currency's key maps to "", because each amount includes it. `mark` is the reader's decimal mark.
    """
    named = {key: humanized(key).lower() for key in value}
    currencies = [key for key, name in named.items() if name in _CURRENCIES]
    if len(currencies) != 1 or not isinstance(code := value[currencies[0]], str) or not _CURRENCY.fullmatch(code):
        return {}
    amounts = {
        key: f"{shown_to(mark, text)} {code}" for key in value if is_amount(key) and (text := _grouped(value[key]))
    }
    return {**amounts, currencies[0]: ""} if amounts else {}


def _grouped(value: Any) -> str:
    """Format a number exactly, with separators and at least two decimals if it has any; "" for anything else."""
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return ""
    found = _NUMBER.fullmatch(value if isinstance(value, str) else encode(value))
    if found is None:
        return ""
    sign, whole, decimals = found.groups()
    return f"{sign}{_THOUSANDS.sub(',', whole)}{'' if decimals is None else f'.{decimals:0<2}'}"


def totals_of(values: Sequence[Any], mark: Mark) -> list[tuple[str, int]]:
    """Return the exact sum of the field ``amount`` for each currency, with the number of values in each sum."""
    amounts: dict[str, list[Decimal]] = {}
    for value in values:
        fields = {humanized(key).lower(): part for key, part in value.items()} if isinstance(value, dict) else {}
        currency = " ".join(_text(fields[name], name, mark) for name in _CURRENCIES if name in fields)
        amount = fields.get("amount")
        if _ANY_NUMBER.fullmatch(text := amount if isinstance(amount, str) else encode(amount)):
            amounts.setdefault(currency, []).append(Decimal(text))
    with localcontext(prec=MAX_PREC):
        sums = {currency: shown_to(mark, f"{sum(parts):,f}") for currency, parts in amounts.items()}
    return [(f"{total} {currency}".rstrip(), len(amounts[currency])) for currency, total in sums.items()]


def facts_in(value: Any, said: str = "", mark: Mark = ".") -> list[tuple[str, str]]:
    """Return the first facts of a value as (name, text) pairs, for one line in a list.

    Args:
        value: a JSON value.
        said: the text shown beside the facts. Facts that it contains are omitted, as are secrets and large values.
        mark: the reader's decimal mark.
    """
    facts = ((humanized(name), text) for name, text in _leaves(value, mark) if text and not _is_in(text, said))
    return list(islice(facts, MAX_FACTS))


def _is_in(text: str, said: str) -> bool:
    return re.search(rf"(?<!\w){re.escape(text)}(?!\w)", said) is not None


def _leaves(value: Any, mark: Mark, name: str = "") -> Iterator[tuple[str, str]]:
    """Yield each part that fits in a line, with its name; the text is "" if there is nothing to show."""
    if (line := describe_document(value)) is not None:
        yield name, _text(line, "", mark)
    elif isinstance(value, Mapping):
        money = amounts_in(value, mark)
        for key, child in value.items():
            if key in money:
                yield key, money[key]
            elif not is_secret_field(key, child):
                yield from _leaves(child, mark, key)
    elif isinstance(value, list):
        if not any(isinstance(one, dict | list) for one in value):
            more = f" and {len(value) - _MAX_LIST_ITEMS} more" if len(value) > _MAX_LIST_ITEMS else ""
            yield name, ", ".join(_text(one, name, mark) for one in value[:_MAX_LIST_ITEMS]) + more
    else:
        yield name, _text(value, name, mark)


def _text(value: Any, name: str, mark: Mark) -> str:
    if number := number_text(name, value, mark):
        return number[:_FACT_CHARACTERS]
    if isinstance(value, str):
        line = " ".join(redact_text(value[:_SCANNED_CHARACTERS]).split())
        return line if len(line) <= _FACT_CHARACTERS else f"{line[: _FACT_CHARACTERS - 1]}…"
    if value is None or isinstance(value, bool):
        return "Yes" if value else ""
    return encode(value)[:_FACT_CHARACTERS]
