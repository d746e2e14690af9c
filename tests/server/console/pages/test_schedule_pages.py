"""Schedules in the console: what they start and when; run now, pause and resume."""

import asyncio
import re
from datetime import timedelta

import pytest

from osprotocol import RunStatus
from osprotocol._lifecycle.schedules import Schedule
from tests.server.console import questions
from tests.server.console.reading import form_in
from tests.server.console.visits import opened, press, text_of
from tests.server.security.world import World, breaking, echoing, guarded, world
from tests.zones import lose_zone

pytestmark = pytest.mark.slow

NIGHTLY = "/schedules/nightly"
TRIGGER = f"{NIGHTLY}/trigger"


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


@pytest.mark.parametrize("action", ["pause", "trigger"])
@pytest.mark.parametrize("person", ["viewer", "approver", "admin"])
async def test_who_may_not_start_runs_may_not_change_schedules(person: str, action: str) -> None:
    """There is no button, and no other way."""
    async with world() as made:
        await make(made)
        browser = await made.browser(person)
        assert f"{NIGHTLY}/{action}" not in (await browser.get("/schedules")).text + (await browser.get(NIGHTLY)).text
        assert (await browser.post(f"{NIGHTLY}/{action}", data={"x": "1"})).status_code == 403
        info = (await made.client.schedules())[0].info
        assert (info.paused_at, info.last_run) == (None, None)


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


async def test_schedules_that_need_attention_come_first(open_world) -> None:
    async with open_world() as made:
        await made.client.schedule("a-fine", "@daily", echoing.create_run(1))
        await (await made.client.schedule("b-resting", "@daily", echoing.create_run(1))).pause()
        await made.client.schedule("c-broken", "@daily", breaking.create_run("it"))
        await made.client.schedule("d-skipping", "@daily", guarded.create_run("it"))
        await made.client.clock.advance(timedelta(days=3))
        _, page = await opened(made, "viewer", "/schedules")
        content = page[page.index("<main") : page.index("</main>")]
        assert re.findall(r'(?:<h2[^>]*>|data-row><bdi[^>]*>)([^<]+)', content) == [
            "Not starting runs", "d-skipping", "Last run failed", "c-broken",
            "Paused", "b-resting", "On time", "a-fine",
        ]  # fmt: skip


async def test_a_failure_that_was_retried_needs_no_attention() -> None:
    async with world() as made:
        failed = await (await made.client.schedule("broken", "@daily", breaking.create_run("it"))).trigger()
        await failed.wait()
        await failed.retry()
        _, page = await opened(made, "viewer", "/schedules")
        assert "Last run failed" not in page


async def test_a_schedule_is_found_by_its_name() -> None:
    async with world() as made:
        await make(made)
        _, page = await opened(made, "viewer", "/find?q=night")
        assert f'href="{NIGHTLY}"' in page


async def waiting_schedule(made: World, overlap):
    """A schedule whose runs wait for a person."""
    return await made.client.schedule("nightly", "@daily", guarded.create_run("it"), overlap=overlap)


async def scheduled_runs(made: World):
    """Its runs, oldest first."""
    await made.client.clock.settle()
    return (await made.client.runs(label="schedule=nightly")).items[::-1]


@pytest.mark.parametrize("path", ["/schedules", NIGHTLY])
async def test_run_now_starts_a_run_and_leads_to_it(path: str) -> None:
    async with world() as made:
        await make(made)
        answer = await press(*await opened(made, "operator", path), TRIGGER)
        (run,) = await scheduled_runs(made)
        assert answer.headers["location"] == f"/runs/{run.id}?done=started"


async def test_run_now_is_in_the_audit_log() -> None:
    async with world() as made:
        await make(made)
        await press(*await opened(made, "operator", NIGHTLY), TRIGGER)
        (entry,) = [entry for entry in await made.services.audit_log.entries() if entry.action == "schedule.trigger"]
        assert entry.by == "operator"


async def test_a_paused_schedule_is_run_now_and_stays_paused() -> None:
    async with world() as made:
        await (await waiting_schedule(made, "skip")).pause()
        await press(*await opened(made, "operator", NIGHTLY), TRIGGER)
        assert len(await scheduled_runs(made)) == 1
        assert (await made.client.schedules())[0].info.paused_at is not None


@pytest.mark.parametrize("overlap", ["skip", "allow", "cancel"])
async def test_a_form_that_is_sent_again_starts_one_run(open_world, overlap: str) -> None:
    """Twice at once, and once more later. Each answer leads to that run."""
    async with open_world() as made:
        await waiting_schedule(made, overlap)
        browser, page = await opened(made, "operator", NIGHTLY)
        answers = [*await asyncio.gather(press(browser, page, TRIGGER), press(browser, page, TRIGGER))]
        answers.append(await press(browser, page, TRIGGER))
        (run,) = await scheduled_runs(made)
        assert [answer.headers.get("location") for answer in answers] == [f"/runs/{run.id}?done=started"] * 3


async def test_a_page_that_is_loaded_again_starts_another_run() -> None:
    async with world() as made:
        await waiting_schedule(made, "allow")
        for _ in range(2):
            await press(*await opened(made, "operator", NIGHTLY), TRIGGER)
        assert len(await scheduled_runs(made)) == 2


async def test_one_list_runs_each_of_its_schedules() -> None:
    """Its forms share a nonce."""
    async with world() as made:
        for name in ("first", "second"):
            await made.client.schedule(name, "@daily", echoing.create_run(name))
        browser, page = await opened(made, "operator", "/schedules")
        for name in ("first", "second"):
            await press(browser, page, f"/schedules/{name}/trigger")
        assert [run.labels["schedule"] for run in (await made.client.runs()).items] == ["second", "first"]


@pytest.mark.parametrize("path", ["/schedules", NIGHTLY])
async def test_run_now_is_not_offered_until_the_run_that_prevents_it_has_ended(open_world, path: str) -> None:
    async with open_world() as made:
        execution = await (await waiting_schedule(made, "skip")).trigger()
        browser, page = await opened(made, "operator", path)
        assert TRIGGER not in page
        assert re.search(rf"Cannot run now: \S*{execution.id[-8:]} has not ended", text_of(page))
        await execution.cancel()
        await execution.wait()
        assert TRIGGER in (await browser.get(path)).text


async def test_a_run_that_only_borrows_the_labels_of_a_schedule_prevents_nothing() -> None:
    async with world() as made:
        await waiting_schedule(made, "skip")
        await guarded.with_options(labels={"schedule": "nightly", "scheduled-at": "today"}).start("it")
        assert (await press(*await opened(made, "operator", NIGHTLY), TRIGGER)).status_code == 303


async def test_a_page_that_is_out_of_date_says_why_nothing_was_started() -> None:
    async with world() as made:
        schedule = await waiting_schedule(made, "skip")
        browser, page = await opened(made, "operator", NIGHTLY)
        await schedule.trigger()
        answer = await press(browser, page, TRIGGER)
        assert (answer.status_code, len(await scheduled_runs(made))) == (409, 1)
        assert re.search("Nothing was started.*its runs may not overlap", text_of(answer.text))


async def test_run_now_names_the_run_that_it_cancels() -> None:
    async with world() as made:
        execution = await (await waiting_schedule(made, "cancel")).trigger()
        browser, page = await opened(made, "operator", NIGHTLY)
        assert re.search(rf"Run \S*{execution.id[-8:]} of nightly has not ended. The new run cancels it", text_of(page))
        await press(browser, page, TRIGGER)
        assert [run.status for run in await scheduled_runs(made)] == [RunStatus.CANCELLED, RunStatus.AWAITING]


async def test_a_run_that_the_page_did_not_name_is_not_cancelled_without_a_question() -> None:
    async with world() as made:
        schedule = await waiting_schedule(made, "cancel")
        browser, page = await opened(made, "operator", NIGHTLY)
        await schedule.trigger()
        answer = await press(browser, page, TRIGGER)
        assert [run.status for run in await scheduled_runs(made)] == [RunStatus.AWAITING]
        assert re.search(r'id="sheet-run-nightly"[^>]* open>', (await browser.get(answer.headers["location"])).text)


@pytest.mark.parametrize("unknown", [{"workflow": "of-another-program"}, {"zone": "Mars/Olympus"}])
async def test_run_now_is_not_offered_by_a_server_that_cannot_start_the_run(unknown) -> None:
    def change(transaction):
        schedule = Schedule._make(transaction.rows("find_schedule", "nightly")[0])
        transaction.execute("put_schedule", *schedule._replace(**unknown))

    async with world() as made:
        await make(made)
        await made.client._engine.writer.execute(change)
        _, page = await opened(made, "operator", "/schedules")
        assert TRIGGER not in page
        assert "This server cannot start it." in page


async def test_a_limited_user_neither_sees_nor_runs_the_schedule_of_another_workflow() -> None:
    async with world() as made:
        await make(made)
        await made.services.users.add("lim", ["operator"], workflows=["echoing"], by="setup")
        browser, page = await opened(made, "lim", "/schedules")
        assert "nightly" not in page
        assert (await browser.post(TRIGGER, data={"x": "1"})).status_code == 404
        assert not await scheduled_runs(made)


async def test_a_limited_user_does_not_see_a_last_run_of_the_schedules_former_workflow() -> None:
    async with world() as made:
        hidden = await (await waiting_schedule(made, "allow")).trigger()
        await made.client.schedule("nightly", "@daily", echoing.create_run(1), overlap="allow")
        await made.services.users.add("lim", ["operator"], workflows=["echoing"], by="setup")
        assert hidden.id in (await opened(made, "operator", "/schedules"))[1]
        assert hidden.id not in (await opened(made, "lim", "/schedules"))[1]
