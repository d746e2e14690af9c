"""Only `_values/` knows that a space begins a large value, and that blanks end one with an annex."""

import re
from pathlib import Path

import pytest

import osprotocol
from osprotocol._values.large import has_head, has_large_value, placeholder_for, with_last_field
from osprotocol._values.type_metadata import contains_metadata, has_metadata, metadata_for, without_metadata

SOURCE = Path(osprotocol.__file__).parent
WITHOUT_STORED_VALUES = ("documents.py", "_text/audit_files.py", "_text/status.py")
"""They look for blanks in URLs, in the cells of a table and in sentences."""
BLANK = r"""\(?b?["'](?: |\\t)+["']"""
SPELLING = re.compile(
    "|".join(
        (
            rf"\[(?::1|0|-1:?)\] (?:==|!=|in|not in) {BLANK}",
            rf"(?<!line)\.(?:startswith|endswith|removeprefix|removesuffix)\({BLANK}",  # a line is no stored value
            r'"\\t" (?:not )?in ',
            r'" \\t"',
            r"substr\(\w+, 1, 1\) = ' '",
            r"\b(?:value|data|result|answer|payload|shown|state)\.rstrip\(\)",
        )
    )
)


def test_no_code_outside_the_values_tests_their_first_or_last_character() -> None:
    found = [
        f"{path.relative_to(SOURCE)}: {match[0]}"
        for path in SOURCE.rglob("*.py")
        if not path.is_relative_to(SOURCE / "_values")
        and path.relative_to(SOURCE).as_posix() not in WITHOUT_STORED_VALUES
        for match in SPELLING.finditer(path.read_text(encoding="utf-8"))
    ]
    assert not found, "use a function of _values/type_metadata.py or _values/large.py"


@pytest.mark.parametrize(
    "code", ['text[:1] == " "', 'data[-1:] in (b" ", b"\\t")', 'text.startswith(" ")', '"\\t" in text', "data.rstrip()"]
)
def test_such_a_test_is_recognized(code: str) -> None:
    assert SPELLING.search(code)


def test_an_annex_is_found_and_removed() -> None:
    text = "[]" + metadata_for({"as": "tuple"})
    assert (has_metadata(text), has_metadata(f"[{text}]"), contains_metadata(f"[{text}]")) == (True, False, True)
    assert (without_metadata(text), without_metadata(text.encode())) == ("[]", b"[]")


@pytest.mark.parametrize("is_large", [False, True])
def test_a_record_has_its_head_whatever_the_size_of_its_value(is_large: bool) -> None:
    record = with_last_field('{"id":1,"value":', placeholder_for(b"1") if is_large else "1")
    assert has_large_value(record) is is_large
    assert (has_head(record, '{"id":1,'), has_head(record, '{"id":2,')) == (True, False)
