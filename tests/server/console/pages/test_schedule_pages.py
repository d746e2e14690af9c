"""Schedules in the console: what they start and when, pause and resume."""

from __future__ import annotations

from datetime import timedelta

import pytest

from tests.engine.runs.test_schedules import lose_zone
from tests.server.console import questions
from tests.server.console.reading import form_in
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow

NIGHTLY = "/schedules/nightly"


async def make(made: World) -> None:
    run = made.client.create_run(questions.two, ["ann", "ben"])
    await made.client.schedule("nightly", "0 2 * * *", run, zone="Europe/Berlin", by="ann")


async def test_a_schedule_shows_its_next_times_and_last_runs() -> None:
    """In its own time zone; skipped times name the run that had not ended."""
    async with world() as made:
        await make(made)
        browser = await made.browser("viewer")
        assert "No runs yet" in (await browser.get(NIGHTLY)).text
        await made.client.clock.advance(timedelta(days=2))
        (run,) = (await made.client.runs(label="schedule=nightly")).items
        browser = await made.browser("viewer")
        page = (await browser.get(NIGHTLY)).text
        assert page.count(", 02:00:00") == 5
        assert page.count(f'href="/runs/{run.id}"') == 2
        assert "1 run skipped" in page
        everything = (await browser.get("/schedules")).text
        assert f'href="/runs/{run.id}"' in everything
        assert "0 2 * * *" in everything


async def test_a_schedule_is_paused_and_resumed_without_script() -> None:
    """The audit log says who did it."""
    async with world() as made:
        await make(made)
        browser = await made.browser("operator")
        for action, told in (("pause", "Paused by <bdi"), ("resume", "Resumed.")):
            pages = [(await browser.get(path)).text for path in ("/schedules", NIGHTLY)]
            forms = [dict(form_in(page, f"{NIGHTLY}/{action}")) for page in pages]
            answer = await browser.post(f"{NIGHTLY}/{action}", data=forms[0])
            assert answer.status_code == 303
            assert told in (await browser.get(answer.headers["location"])).text
        entries = [
            (one.action, one.by)
            for one in reversed(await made.services.audit_log.entries())
            if "schedule" in one.action
        ]
        assert entries == [("schedule.set", "ann"), ("schedule.pause", "operator"), ("schedule.resume", "operator")]


@pytest.mark.parametrize("person", ["viewer", "approver"])
async def test_who_may_not_start_runs_may_not_change_schedules(person: str) -> None:
    """There is no button, and no other way."""
    async with world() as made:
        await make(made)
        browser = await made.browser(person)
        assert f"{NIGHTLY}/pause" not in (await browser.get("/schedules")).text + (await browser.get(NIGHTLY)).text
        assert (await browser.post(f"{NIGHTLY}/pause", data={"x": "1"})).status_code == 403
        assert (await made.client.schedules())[0].info.paused_at is None


async def test_who_may_only_look_sees_no_secrets_of_a_schedule() -> None:
    """Nor does the API show them."""
    async with world() as made:
        run = made.client.create_run(questions.approve, "the key is sk_live_51H8xJKLmnopQRSTuvwxYZ012345")
        await made.client.schedule("secret", "@daily", run)
        browser = await made.browser("viewer")
        async with made.http("viewer") as http:
            told = [(await browser.get("/schedules/secret")).text, (await http.get("/api/v1/schedules")).text]
        assert not any("sk_live" in one for one in told)


async def test_without_schedules_the_page_says_how_one_is_made() -> None:
    """An unknown one is not found."""
    async with world() as made:
        browser = await made.browser("viewer")
        assert "osp schedule add" in (await browser.get("/schedules")).text
        assert (await browser.get("/schedules/none")).status_code == 404


async def test_a_schedule_that_keeps_skipping_shows_on_today_its_page_and_in_the_metrics() -> None:
    async with world() as made:
        await make(made)
        await made.client.clock.advance(timedelta(days=3))
        browser = await made.browser("viewer")
        for path in ("/today", NIGHTLY):
            assert "skipped 2 runs in a row" in (await browser.get(path)).text
        async with made.http("viewer") as http:
            assert 'osp_schedule_skipped_in_a_row{schedule="nightly"} 2.0' in (await http.get("/metrics")).text


async def test_an_overdue_schedule_shows_on_today_its_page_and_in_the_metrics() -> None:
    """Its page promises no next run, although this machine does not even know its time zone."""
    async with world() as made:
        await make(made)
        await lose_zone(made.client, "nightly")
        await made.client.clock.advance(timedelta(hours=2))
        browser = await made.browser("viewer")
        today, page, listed = [(await browser.get(path)).text for path in ("/today", NIGHTLY, "/schedules")]
        assert "Schedule nightly is overdue" in today
        assert "Mars/Olympus" in page
        assert "Overdue: a run was due" in page
        assert ">overdue<" in listed
        async with made.http("viewer") as http:
            metrics = (await http.get("/metrics")).text
        assert 'osp_schedule_overdue_seconds{schedule="nightly"} 3600.0' in metrics
        assert 'osp_schedule_failing{schedule="nightly"} 1.0' in metrics
