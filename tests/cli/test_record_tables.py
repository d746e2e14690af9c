"""A list of records is shown as a table that hides nothing."""

import pytest

from osprotocol.cli.interactive.forms import show_payload
from osprotocol.cli.record_tables import has_records, lines_with_tables


def test_records_with_different_keys_share_one_table():
    lines = lines_with_tables([{"id": 1, "name": "日本"}, {"name": "tea", "tags": ["a"]}], 80)
    assert lines == ["id  name  tags", "--  ----  -----", "1   日本", '    tea   ["a"]', "(2 records)"]


def test_different_values_never_look_the_same():
    values = [None, "null", "", " ", '""', 1, "1", 1.0, True, "true", [1], "[1]", "a", "a ", "a\nb", r"a\nb", "a\u200b"]
    records = [{"id": 0}, *({"id": 0, "value": value} for value in values)]
    rows = lines_with_tables(records, 80)[2:-1]
    assert len(set(rows)) == len(rows) == len(records)


def test_a_text_cannot_pass_for_two_cells():
    assert lines_with_tables([{"to": "ann  9"}, {"to": "ann", "sum": 9}], 80)[2] == '"ann  9"'


def test_control_characters_are_shown_as_text():
    assert "".join(lines_with_tables([{"a\x1b[2J": "b\r\x9b\u202e"}], 80)).isprintable()


@pytest.mark.parametrize("text", ["x" * 100, "語" * 40, "שלום"])
def test_records_that_a_table_would_distort_are_listed_field_by_field(text):
    assert lines_with_tables([{"id": 1, "text": text}], 80) == ["- id: 1", f"  text: {text}", "(1 record)"]


def test_an_empty_record_is_visible():
    assert lines_with_tables([{}, {"id": 1}], 80) == ["- {}", "- id: 1", "(2 records)"]


def test_the_other_fields_of_a_payload_stand_beside_its_tables():
    lines = lines_with_tables({"sum": "3", "order": {"lines": [{"id": 1}]}, "mail": "a\nb"}, 80)
    table = ["    id", "    --", "    1", "    (1 record)"]
    assert lines == ['sum: "3"', "order:", "  lines:", *table, "mail:", r'  "a\n"', '  "b"']


@pytest.mark.parametrize("payload", ["text", [], [{}], [1, 2], [{"id": 1}, 2], {"order": {"id": 1}}])
def test_other_payloads_have_no_records(payload):
    assert not has_records(payload)


def test_a_prompt_shows_every_record(capsys):
    show_payload({"rows": [{"id": number} for number in range(100)]}, "r-1")
    assert capsys.readouterr().err.endswith("  |   99\n  |   (100 records)\n")


def test_a_prompt_still_truncates_a_payload_without_records(capsys):
    show_payload(list(range(100)), "r-1")
    assert capsys.readouterr().err.endswith("62 more lines; 'osp show r-1' prints all\n")
