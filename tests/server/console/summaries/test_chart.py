"""Charts: the places of columns, and what people who do not see them are told."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from osprotocol.server.console.rendering import environment
from osprotocol.server.console.summaries.chart import Chart, Column, chart

BEGAN = datetime(2026, 12, 17, 6, 0, tzinfo=UTC)


def columns(*runs: dict[str, int], hours: float = 1) -> list[Column]:
    return [
        Column(BEGAN + number * timedelta(hours=hours), f"/runs?x={number}", one) for number, one in enumerate(runs)
    ]


def drawn(macro: str, made: Chart) -> str:
    source = '{% import "_macros.html" as ui with context %}{{ ui.' + macro + " }}"
    return environment.from_string(source).render(drawn=made)


def test_failures_stand_on_what_went_well_and_the_highest_column_reaches_the_top() -> None:
    """What happened once is still seen beside a thousand."""
    made = chart(columns({"completed": 1, "failed": 0}, {}, {"completed": 400, "failed": 600}), height=100)
    (once,) = made.columns[0].parts
    assert once.height >= 2
    assert once.top + once.height == pytest.approx(100)
    assert made.columns[1].parts == ()
    done, failed = made.columns[2].parts
    assert (done.status, failed.status) == ("completed", "failed")
    assert failed.top + failed.height == pytest.approx(done.top)
    assert failed.top == pytest.approx(0)


def test_a_chart_without_runs_is_a_line() -> None:
    """Also one without columns."""
    for made in (chart([]), chart(columns({}, {"failed": 0}))):
        assert not [column for column in made.columns if column.parts]
        assert 'class="chart-floor"' in drawn('chart(drawn, "Runs that ended")', made)


def test_a_column_is_a_link_with_words() -> None:
    """Its time is in UTC until the script says it in the reader's zone."""
    page = drawn('chart(drawn, "Runs that ended")', chart(columns({"completed": 7, "failed": 1}, {})))
    assert page.count("<a ") == 1  # nothing leads to an empty column
    assert 'href="/runs?x=0"' in page
    assert 'aria-label="Thu 17 Dec, 06:00 UTC: 7 completed, 1 failed"' in page
    assert 'data-at="2026-12-17T06:00:00.000Z"' in page
    assert "<a " not in drawn("spark(drawn)", chart(columns({"failed": 1})))


@pytest.mark.parametrize(("hours", "label"), [(0.5, "06:00"), (24, "17 Dec")])
def test_labels_name_hours_or_days(hours: float, label: str) -> None:
    """By the length of time that the chart shows; there are four of them, and the end."""
    page = drawn('chart(drawn, "x")', chart(columns(*[{"completed": 1}] * 48, hours=hours)))
    labels = re.findall(r"<text[^>]*>([^<]*)</text>", page)
    assert (labels[0], labels[-1], len(labels)) == (label, "now", 5)


@pytest.mark.parametrize(
    ("runs", "top", "middle"), [(1, "2", "1"), (7, "8", "4"), (19, "20", "10"), (2_300, "3,000", "1,500")]
)
def test_the_scale_has_round_whole_numbers(runs: int, top: str, middle: str) -> None:
    page = drawn('chart(drawn, "x")', chart(columns({"completed": runs})))
    assert f"<span>{top}</span><span>{middle}</span><span>0</span>" in page


def test_a_column_is_as_tall_as_the_scale_says() -> None:
    made = chart(columns({"completed": 3, "failed": 1}, {"completed": 7}), height=80)
    assert [column.parts[-1].top for column in made.columns] == [40, 10]


def test_a_scale_of_durations_has_their_unit() -> None:
    assert chart(columns({"in-progress": 200_000}), shows_medians=True).scale == ("4 min", "2 min", "0")


def test_the_legend_counts_each_status_that_is_drawn() -> None:
    made = chart(columns({"completed": 7, "cancelled": 0, "failed": 1}, {"completed": 2}))
    legend = re.sub(r"<[^>]+>", "", drawn('chart(drawn, "x")', made).partition('"chart-legend">')[2])
    assert legend == "9 completed 1 failed 1 h per column"
