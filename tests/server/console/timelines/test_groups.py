"""Which rows a timeline has."""

from datetime import timedelta

import pytest

from osprotocol.server.console.timelines.groups import DEFAULT_ENTRIES, DEFAULT_GROUP_ROWS, Group, ViewOptions, entries
from osprotocol.server.console.timelines.timeline import Bar
from tests.server.console.histories import START


def bar(position: str, name: str = "load", outcome: str = "completed", **more: object) -> Bar:
    """A step that began as many seconds after the start as its position has numbers before it."""
    began = START + timedelta(seconds=sum(int(part) for part in position.split(".")))
    ended = began + timedelta(seconds=1) if outcome else None
    return Bar(position, "step", name, position, began, 1, ended, outcome, **more)  # type: ignore[arg-type]


def one(found: tuple[list[Bar | Group], int]) -> Group:
    """The only entry, a group."""
    ((group,), hidden) = found
    assert isinstance(group, Group)
    assert hidden == 0
    return group


def test_up_to_five_steps_of_a_name_have_a_row_each() -> None:
    """A sixth makes them a group."""
    bars = [bar(str(number)) for number in range(1, 7)]
    assert entries(bars[:5], ViewOptions()) == (bars[:5], 0)
    assert one(entries(bars, ViewOptions())).bars == bars


def test_a_loop_of_two_steps_is_two_groups() -> None:
    """Neighbours do not matter, names do."""
    bars = [bar(str(number), "ab"[number % 2]) for number in range(1, 21)]
    found, _ = entries(bars, ViewOptions())
    assert [(group.bars[0].name, len(group.bars)) for group in found if isinstance(group, Group)] == [
        ("b", 10), ("a", 10),
    ]  # fmt: skip


def test_the_items_of_a_map_are_one_group() -> None:
    """And those of another map, or of the workflow itself, are not in it."""
    bars = [*(bar(f"1.{item}.1") for item in range(1, 9)), *(bar(f"2.{item}.1") for item in range(1, 9)), bar("3")]
    found, _ = entries(bars, ViewOptions())
    assert [len(entry.bars) if isinstance(entry, Group) else entry.key for entry in found] == [8, "3", 8]


@pytest.mark.parametrize(
    ("pattern", "caption"),
    [("2.{}.1", "item [5]"), ("1.1.2.{}.1", "item [5]"), ("{}", "call 6"), ("2.1.{}", "call 6")],
    ids=["map", "map in a saga", "loop", "loop in a branch"],
)
def test_a_member_without_a_title_is_named_by_its_item_or_call(pattern: str, caption: str) -> None:
    """Never by its position."""
    bars = [bar(pattern.format(number)) for number in range(1, 7)]
    assert one(entries(bars, ViewOptions(group=bars[0].key))).captions()[-1] == caption


def test_what_failed_or_waits_stays_in_sight() -> None:
    """First what needs somebody, then what a later attempt has done again."""
    bars = [bar(str(number)) for number in range(1, 100)]
    bars[10] = bar("11", outcome="failed", is_superseded=True)
    bars[50] = bar("51", outcome="failed")
    group = one(entries(bars, ViewOptions()))
    assert [shown.key for shown in group.shown] == ["51", "11"]
    assert (group.counts["failed"], group.hidden, group.is_open) == (1, 97, False)


def test_an_open_group_shows_twenty_and_then_more() -> None:
    """Never all of ten thousand at once."""
    bars = [bar(str(number)) for number in range(1, 301)]
    assert len(one(entries(bars, ViewOptions(group="1"))).shown) == DEFAULT_GROUP_ROWS
    assert len(one(entries(bars, ViewOptions(group="1", rows=120))).shown) == 120


def test_a_selected_step_opens_its_group() -> None:
    """It has a row, however far behind it is."""
    bars = [bar(str(number)) for number in range(1, 301)]
    group = one(entries(bars, ViewOptions(selected=bars[200])))
    assert group.is_open
    assert group.shown[-1] is bars[200]
    assert len(group.shown) == DEFAULT_GROUP_ROWS + 1


def test_a_selected_step_that_is_in_sight_moves_nothing() -> None:
    """The rows below the pointer stay where they are."""
    bars = [bar(str(number), outcome="failed" if number == 9 else "completed") for number in range(1, 301)]
    assert one(entries(bars, ViewOptions(selected=bars[8]))).shown == [bars[8]]


def test_of_many_names_the_last_rows_are_shown() -> None:
    """With those before that failed."""
    bars = [bar(str(number), f"s{number}", "failed" if number == 7 else "completed") for number in range(1, 301)]
    found, hidden = entries(bars, ViewOptions())
    assert found == [bars[6], *bars[-DEFAULT_ENTRIES:]]
    assert hidden == 300 - DEFAULT_ENTRIES - 1
    assert len(entries(bars, ViewOptions(rows=250))[0]) == 251


@pytest.mark.parametrize(("only", "keys"), [("failed", ["2"]), ("all", [str(number) for number in range(1, 10)])])
def test_somebody_can_ask_for_other_rows(only: str, keys: list[str]) -> None:
    """What failed alone, or a row for each step."""
    bars = [bar(str(number), outcome="failed" if number == 2 else "completed") for number in range(1, 10)]
    found, _ = entries(bars, ViewOptions(only=only))
    assert [entry.key for entry in found] == keys


def test_what_an_attempt_did_is_told_from_what_the_next_one_did() -> None:
    """Both have the same position, and addresses of their own."""
    first, second = bar("2", outcome="failed", is_superseded=True), bar("2")
    assert (first.url_key, second.url_key) == ("2@1", "2")
