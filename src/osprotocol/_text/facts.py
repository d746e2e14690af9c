"""Describes a JSON value for people: readable field names, amounts of money, and a few key facts. Pure.

A *fact* is a field's name and a short text, such as ``("Amount", "1,249.00 EUR")``. Lists of requests show the first
facts of each payload. Money is guessed from field names; a wrong guess changes only how a value is shown.

`mark` is the reader's decimal mark: a point, a comma, or None if it is unknown. Numbers are always in English notation.
Unless the mark is a point, `for_reader` rewrites those that could be misread, such as ``1.250`` to ``1.25``.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from decimal import MAX_PREC, Decimal, localcontext
from itertools import islice
from typing import Any, Final

from osprotocol._text.numbers import DecimalMark, for_reader
from osprotocol._values.attachments import describe_document
from osprotocol._values.json import encode
from osprotocol._values.redaction import is_secret_field, redact_text

MAX_FACTS: Final = 4
_MAX_FACT_CHARACTERS: Final = 60
_MAX_LIST_ITEMS: Final = 3
_SCANNED_CHARACTERS: Final = 8_192
"""How many characters of a text are scanned for secrets before it is truncated."""
_CAMEL: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")
"""Matches between the words of a name in camel case."""
_CURRENCY_FIELDS: Final = ("currency", "currency code")
_CURRENCY_CODE: Final = re.compile(r"[A-Z]{3}")
"""Upper case only: services that count in cents write ``eur``, and their amounts are left unformatted."""
_AMOUNT_WORDS: Final = ("amount", "price")
_DECIMAL_WORDS: Final = (
    *_AMOUNT_WORDS,
    "balance",
    "cost",
    "fee",
    "quantity",
    "rate",
    "subtotal",
    "sum",
    "tax",
    "total",
)
"""If a field's name ends in one of these, a string of digits in it is a Decimal, not a version or an id."""
_NUMBER: Final = re.compile(r"(-?)(0|[1-9][0-9]{0,29})(?:\.([0-9]+))?")
"""A number without an exponent. The groups are the sign, the whole part and the decimals."""
_ANY_NUMBER: Final = re.compile(r"-?[0-9]{1,30}(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")
"""A number that can be added to a total. It may have leading zeros and an exponent."""
_THOUSANDS: Final = re.compile(r"(?<=[0-9])(?=(?:[0-9]{3})+\Z)")
"""Matches where a whole number gets its thousands separators."""


def humanized(name: str) -> str:
    """Convert a name such as ``release_date`` or ``releaseDate`` to ``Release date``."""
    words = name.replace("_", " ").strip()
    if name.isidentifier() and _CAMEL.search(name):
        parts = _CAMEL.sub(" ", words).split()
        # Keep acronyms, as in ``Customer ID``.
        words = " ".join(part.lower() if part.istitle() else part for part in parts)
    return words[:1].upper() + words[1:] if words else name


def is_amount(name: str) -> bool:
    """Return whether the last word of a field's name is "amount" or "price", as in ``unitPrice``."""
    return humanized(name).lower().rpartition(" ")[2] in _AMOUNT_WORDS


def number_text(name: str, value: Any, mark: DecimalMark) -> str:
    """Return a number as text for the reader, or "" if the value is not a number.

    JSON has a Decimal as a string, so a string of digits counts too if the field's `name` ends in one of
    `_DECIMAL_WORDS`.
    """
    if isinstance(value, str):
        is_decimal = _NUMBER.fullmatch(value) and humanized(name).lower().rpartition(" ")[2] in _DECIMAL_WORDS
        return for_reader(mark, value) if is_decimal else ""
    return for_reader(mark, encode(value)) if type(value) in (int, float) else ""


def amounts_in(value: Mapping[str, Any], mark: DecimalMark = ".") -> dict[str, str]:
    """Return the formatted amounts of an object by key; empty unless it has an amount and exactly one currency.

    ``{"amount": 1249.5, "currency": "EUR"}`` becomes ``{"amount": "1,249.50 EUR", "currency": ""}``. The currency's
    text is empty because each amount includes it.
    """
    words_by_key = {key: humanized(key).lower() for key in value}
    currency_keys = [key for key, name in words_by_key.items() if name in _CURRENCY_FIELDS]
    if len(currency_keys) != 1:
        return {}
    [currency_key] = currency_keys
    code = value[currency_key]
    if not isinstance(code, str) or not _CURRENCY_CODE.fullmatch(code):
        return {}
    amounts = {
        key: f"{for_reader(mark, text)} {code}"
        for key in value
        if is_amount(key) and (text := _format_amount(value[key]))
    }
    return {**amounts, currency_key: ""} if amounts else {}


def _format_amount(value: Any) -> str:
    """Format a number exactly, with separators and at least two decimals if it has any; "" for anything else."""
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return ""
    match = _NUMBER.fullmatch(value if isinstance(value, str) else encode(value))
    if match is None:
        return ""
    sign, whole, decimals = match.groups()
    fraction = "" if decimals is None else "." + decimals.ljust(2, "0")
    return sign + _THOUSANDS.sub(",", whole) + fraction


def totals_of(values: Sequence[Any], mark: DecimalMark) -> list[tuple[str, int]]:
    """Sum the field ``amount`` exactly for each currency, and return pairs such as ``("1,500 EUR", 3)``.

    The second item is the number of values in the sum. Values without a numeric amount are skipped.
    """
    amounts_by_currency: dict[str, list[Decimal]] = {}
    for value in values:
        fields = {humanized(key).lower(): part for key, part in value.items()} if isinstance(value, dict) else {}
        currency = " ".join(_fact_text(fields[name], name, mark) for name in _CURRENCY_FIELDS if name in fields)
        amount = fields.get("amount")
        text = amount if isinstance(amount, str) else encode(amount)
        if _ANY_NUMBER.fullmatch(text):
            amounts_by_currency.setdefault(currency, []).append(Decimal(text))
    # By default, Decimal would round the sum to 28 digits.
    with localcontext(prec=MAX_PREC):
        total_by_currency = {
            currency: for_reader(mark, f"{sum(amounts):,f}") for currency, amounts in amounts_by_currency.items()
        }
    return [
        (f"{total} {currency}".rstrip(), len(amounts_by_currency[currency]))
        for currency, total in total_by_currency.items()
    ]


def facts_in(value: Any, nearby_text: str = "", mark: DecimalMark = ".") -> list[tuple[str, str]]:
    """Return the first facts of a value as (name, text) pairs, leaving out secrets and lists of objects or lists.

    Args:
        value: a JSON value.
        nearby_text: the text shown beside the facts. Facts that it already contains are left out too.
        mark: the reader's decimal mark.
    """
    facts = (
        (humanized(name), text) for name, text in _leaves(value, mark) if text and not _occurs_in(text, nearby_text)
    )
    return list(islice(facts, MAX_FACTS))


def _occurs_in(text: str, nearby_text: str) -> bool:
    """Return whether `text` occurs in `nearby_text` as whole words."""
    return re.search(rf"(?<!\w){re.escape(text)}(?!\w)", nearby_text) is not None


def _leaves(value: Any, mark: DecimalMark, name: str = "") -> Iterator[tuple[str, str]]:
    """Yield each part that fits in a line, with its name; the text is "" if there is nothing to show."""
    # An attached file or a link is shown as one line, and not field by field.
    if (line := describe_document(value)) is not None:
        yield name, _fact_text(line, "", mark)
    elif isinstance(value, Mapping):
        money = amounts_in(value, mark)
        for key, child in value.items():
            if key in money:
                yield key, money[key]
            elif not is_secret_field(key, child):
                yield from _leaves(child, mark, key)
    elif isinstance(value, list):
        if not any(isinstance(item, dict | list) for item in value):
            more = f" and {len(value) - _MAX_LIST_ITEMS} more" if len(value) > _MAX_LIST_ITEMS else ""
            yield name, ", ".join(_fact_text(item, name, mark) for item in value[:_MAX_LIST_ITEMS]) + more
    else:
        yield name, _fact_text(value, name, mark)


def _fact_text(value: Any, name: str, mark: DecimalMark) -> str:
    """Return the short, redacted text of a value; "" for None and False, which are not worth showing."""
    if number := number_text(name, value, mark):
        return number[:_MAX_FACT_CHARACTERS]
    if isinstance(value, str):
        line = " ".join(redact_text(value[:_SCANNED_CHARACTERS]).split())
        return line if len(line) <= _MAX_FACT_CHARACTERS else f"{line[: _MAX_FACT_CHARACTERS - 1]}…"
    if value is None or isinstance(value, bool):
        return "Yes" if value else ""
    return encode(value)[:_MAX_FACT_CHARACTERS]
