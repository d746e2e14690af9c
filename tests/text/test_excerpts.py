"""The wording of a failed item."""

import pytest

from osprotocol._text.excerpts import arguments_text, item_text, items_in


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ({"path": "a.csv"}, "item [2][7]: path=a.csv"),
        ({"order": {"id": 4, "tags": ["a", "b"]}}, "item [2][7]: id=4, tags=a, b"),
        ({"0": "n/a"}, "item [2][7]: n/a"),
        ({"text": "a\nb\x1b[2J"}, r"item [2][7]: text=a b\x1b[2J"),
        ({"nothing": None}, "item [2][7]"),
    ],
)
def test_an_item_has_its_indexes_and_one_line_of_its_arguments(arguments, text):
    assert item_text([2, 7], arguments) == text


@pytest.mark.parametrize("others", [{}, {"content": "x" * 500}])
def test_a_long_path_keeps_its_file_name(others):
    assert arguments_text({**others, "path": "/folder" * 50 + "/part27.csv"}).endswith("/part27.csv")


@pytest.mark.parametrize("value", ["x" * 5_000, list(range(5_000)), {"k" * 500: "v" * 500, "j" * 500: "v" * 500}])
def test_a_huge_item_stays_short(value):
    assert len(arguments_text({"value": value})) < 150


@pytest.mark.parametrize("details", [None, {}, {"items": 3}])
def test_an_error_of_an_earlier_release_names_no_item(details):
    assert items_in(details) == []
