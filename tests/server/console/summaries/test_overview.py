"""Today: what it says first, the reasons why runs failed, and retrying all of one reason."""

import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from osprotocol import Context, TerminalError, workflow
from osprotocol._services.incidents.health_snapshot import HealthSnapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._text.format import share
from osprotocol.protocol._queues import QueueHealth, Stopped
from osprotocol.server.console.summaries.overview import Overview, sentences
from tests.server.console.reading import form_in
from tests.server.console.visits import opened, press, text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow

NOW = datetime(2026, 12, 17, 6, 0, tzinfo=UTC)
READY = "1 worker is ready."
STOPPED = Stopped(runs=50, since=NOW, run_id="r", reason="its code changed")


def lane(**figures):
    return QueueHealth(workflow="deploy", queue="default", **figures)


def incidents(**figures):
    return find_incidents(HealthSnapshot(NOW, [lane(**figures)]))


@workflow(name="page-renew", title="Renew {customer}")
async def renew(ctx: Context, customer: str) -> None:
    """Fails until the world is better."""
    raise TerminalError("card processor answered 402")


@pytest.mark.parametrize(
    ("overview", "said"),
    [
        (Overview(), ("Nothing needs you.", READY)),
        (
            Overview(ended=9, working=5, workers=2, queues=[lane(executing=3)]),
            (
                "Nothing needs you.", "9 runs ended in 24 hours.",
                "3 runs are in progress on 2 workers.", "2 runs are waiting for a timer or a child run.",
            ),
        ),
        (Overview(failed=118, same_cause=115), ("118 runs failed in 24 hours, 115 of them for one reason.", READY)),
        (Overview(failed=115, same_cause=115), ("115 runs failed in 24 hours, all for one reason.", READY)),
        (Overview(failed=3, same_cause=1), ("3 runs failed in 24 hours.", READY)),
        (Overview(failed=1, same_cause=1), ("1 run failed in 24 hours.", READY)),
        (
            Overview(failed=1, same_cause=1, open_requests=5, mine=1, oldest=NOW - timedelta(hours=4)),
            (
                "1 run failed in 24 hours.",
                "5 requests are waiting for people, the oldest for 4 h.", "1 of them is for you.", READY,
            ),
        ),
        (Overview(open_requests=1, mine=1, oldest=NOW), ("1 request is waiting for you.", READY)),
        (
            Overview(open_requests=200, has_more_requests=True, incidents=incidents(stopped=STOPPED)),
            ("50 runs stopped and need a developer.", "200+ requests are waiting for people.", READY),
        ),
        (
            Overview(workers=0, failed=1, same_cause=1),
            ("No worker is running, so no run continues. Start one with 'osp worker TARGET'.",
             "1 run failed in 24 hours."),
        ),
        (
            Overview(incidents=incidents(unserved=2, ready=2)),
            ("No running worker has workflow deploy, so 2 runs cannot continue.", READY),
        ),
    ],
)  # fmt: skip
def test_what_needs_somebody_is_said_first(overview: Overview, said: tuple[str, ...]) -> None:
    """In one sentence each."""
    assert sentences(overview, NOW) == said
    assert overview.is_down is said[0].startswith(("No ", "50 runs stopped"))


@pytest.mark.parametrize(
    ("part", "whole", "said"), [(0, 9, "0%"), (1, 999, "1%"), (998, 999, "99%"), (3, 3, "100%"), (0, 0, "0%")]
)
def test_a_share_is_all_or_nothing_only_if_it_is(part: int, whole: int, said: str) -> None:
    """A thousandth is no 0 %."""
    assert share(part, whole) == said


async def test_all_runs_that_failed_for_one_reason_are_retried_together() -> None:
    """The first sentence says how many; the sheet names some of them; what fails later is left alone."""
    async with world() as made:
        runs = [await made.start("operator", "page-renew", f"customer {number}") for number in range(7)]
        other = await made.start("operator", "breaking", "it")
        browser, page = await opened(made, "operator", "/")
        assert "<h1>8 runs failed in 24 hours, 7 of them for one reason.</h1>" in page
        assert "Retry all 7…" in page
        (sheet,) = re.findall(r'<dialog class="sheet" id="(sheet-retry-[0-9a-f]+)"', page)
        asked = text_of(page.partition(f'id="{sheet}"')[2].partition("</dialog>")[0])
        assert "Retry 7 runs?" in asked
        assert "Renew customer 6" in asked
        assert "and 2 more" in asked
        await made.client.clock.advance(timedelta(minutes=1))
        late = await made.start("operator", "page-renew", "late")
        form = dict(form_in(page.partition(f'id="{sheet}"')[2].partition("</dialog>")[0], "/runs/bulk"))
        done = await browser.post("/runs/bulk", data=form)
        assert "<h1>7 runs retried</h1>" in done.text
        assert 'href="/today"' in done.text
        found = {run: (await made.client.get(run)).snapshot.successor is not None for run in (*runs, other, late)}
        assert found == {**dict.fromkeys(runs, True), other: False, late: False}
        assert "<h1>No runs matched</h1>" in (await browser.post("/runs/bulk", data=form)).text


async def test_a_single_failure_is_retried_without_a_question() -> None:
    """A sheet for everything is none."""
    async with world() as made:
        run = await made.start("operator", "breaking", "it")
        browser, page = await opened(made, "operator", "/")
        assert "sheet-retry" not in page
        assert "<h1>1 run retried</h1>" in (await press(browser, page, "/runs/bulk")).text
        assert (await made.client.get(run)).snapshot.successor is not None


async def test_who_may_not_steer_sees_the_reasons_without_buttons() -> None:
    """And each reason leads to its runs."""
    async with world() as made:
        runs = [await made.start("operator", "page-renew", customer) for customer in ("a", "b")]
        await made.start("operator", "breaking", "it")
        browser, page = await opened(made, "viewer", "/")
        assert 'action="/runs/bulk"' not in page
        href = re.findall(r'href="(/runs\?failure=[^"]+)"', page)[0].replace("&amp;", "&")
        listed = (await browser.get(href)).text
        assert re.findall(r'<tr data-id="([^"]+)"', listed) == runs[::-1]


async def test_without_a_worker_the_first_sentence_is_red() -> None:
    """Whatever else there is to say."""
    async with world(worker=False) as made:
        async with made.http("operator") as http:
            await http.post("/api/v1/runs", json={"workflow": "breaking", "input": "it"})
        _, page = await opened(made, "operator", "/")
        assert '<h1 class="hot">No worker is running' in page


async def test_a_limited_token_gets_the_page_without_what_it_may_not_count() -> None:
    """A program may read it."""
    async with world() as made:
        await made.start("operator", "breaking", "it")
        await made.start("operator", "echoing", "it")
        await made.add_token("limited", "operator", "operator", workflows=["guarded", "breaking"])
        async with made.http("limited") as http:
            found: dict[str, Any] = {path: await http.get(path) for path in ("/", "/runs", "/workflows")}
        assert {answer.status_code for answer in found.values()} == {200}
        assert "<b>1</b> ended in" in found["/"].text
