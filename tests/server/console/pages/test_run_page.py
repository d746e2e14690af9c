"""The page of one run, as people without script use it."""

import html
import re
from typing import cast

import pytest

from osprotocol import RunStatus
from osprotocol._engine.engine import EmbeddedEngine
from tests.server.console import questions
from tests.server.console.reading import form_in
from tests.server.console.visits import HOSTILE, opened, press, text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow


async def test_the_head_says_what_the_run_waits_for() -> None:
    """And what happens if nobody answers."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        _, page = await opened(made, "viewer", f"/runs/{run_id}")
        assert "Waiting for an approval" in page
        assert "Without an answer: rejected." in page


async def test_pause_and_resume_need_no_script() -> None:
    """They are forms, and the page says who paused."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        browser, page = await opened(made, "operator", f"/runs/{run_id}")
        answer = await press(browser, page, f"/runs/{run_id}/pause")
        assert (answer.status_code, answer.headers["location"]) == (303, f"/runs/{run_id}?done=paused")
        page = (await browser.get(answer.headers["location"])).text
        assert "Paused by operator" in page
        assert (await press(browser, page, f"/runs/{run_id}/resume")).status_code == 303
        assert '<p class="run-headline"><bdi class="text">Waiting' in (await browser.get(f"/runs/{run_id}")).text


async def test_a_cancel_keeps_its_reason() -> None:
    """And who cancelled."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        browser, page = await opened(made, "operator", f"/runs/{run_id}")
        await press(browser, page, f"/runs/{run_id}/cancel", reason="not needed", force="1")
        execution = await made.client.get(run_id)
        assert execution.status is RunStatus.CANCELLED
        assert "Cancelled by operator: not needed" in (await browser.get(f"/runs/{run_id}")).text


async def test_a_refused_action_says_why_and_keeps_what_was_typed() -> None:
    """With the status of the error."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        browser, page = await opened(made, "operator", f"/runs/{run_id}")
        answer = await press(browser, page, f"/runs/{run_id}/fork", after_step="no such step")
        assert answer.status_code == 400
        assert "is not a completed step of the run" in text_of(answer.text)
        assert dict(form_in(answer.text, f"/runs/{run_id}/fork"))["after_step"] == "no such step"


async def test_retry_and_fork_lead_to_the_new_run() -> None:
    """Which names its origin."""
    async with world() as made:
        run_id = await made.start("operator", "breaking", "it")
        browser, page = await opened(made, "operator", f"/runs/{run_id}")
        answer = await press(browser, page, f"/runs/{run_id}/retry")
        there = answer.headers["location"].partition("?")[0]
        assert there != f"/runs/{run_id}"
        assert run_id in (await browser.get(f"{there}?tab=values")).text


@pytest.mark.parametrize("person", ["viewer", "approver", "admin"])
async def test_who_may_not_steer_sees_no_buttons_and_is_refused(person: str) -> None:
    """The page offers nothing that would be refused, and the route refuses it anyway."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        browser, page = await opened(made, person, f"/runs/{run_id}")
        assert f'action="/runs/{run_id}/pause"' not in page
        answer = await browser.post(f"/runs/{run_id}/pause", data={"csrf": await made.csrf(browser)})
        assert answer.status_code == 403
        assert "You are not allowed to do that" in text_of(answer.text)


async def test_who_can_answer_gets_the_panel() -> None:
    """And nobody else."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        _, page = await opened(made, "approver", f"/runs/{run_id}")
        assert "Waiting for you" in page
        _, page = await opened(made, "viewer", f"/runs/{run_id}")
        assert "Waiting for you" not in page


@pytest.mark.parametrize("tab", ["timeline", "logs", "values", "requests", "events", "audit"])
async def test_every_tab_escapes_what_the_run_wrote(tab: str) -> None:
    """No tag of it becomes one of the page, and hidden characters are marked."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", HOSTILE)
        browser = await made.browser("approver")
        execution = await made.client.get(run_id)
        await execution.reject(HOSTILE, by=HOSTILE[:20])
        await made.client.clock.settle()
        for extra in ("", f"&step={run_id}-3"):
            page = (await browser.get(f"/runs/{run_id}?tab={tab}{extra}")).text
            assert "<script>alert" not in page
            assert "\u202e" not in re.sub(r'<input type="hidden"[^>]*>', "", page)


@pytest.mark.parametrize("tab", ["timeline", "logs", "values", "requests", "events", "audit"])
async def test_no_page_has_inline_style_or_script(tab: str) -> None:
    """The content security policy would refuse it."""
    async with world() as made:
        run_id = await made.start("operator", "page-order", None)
        _, page = await opened(made, "approver", f"/runs/{run_id}?tab={tab}")
        assert not re.search(r"<style|\sstyle=|\son[a-z]+=|<script(?![^>]*\ssrc=)|javascript:", page)


async def test_a_bar_opens_its_details_by_a_link() -> None:
    """So it works without script."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        browser, page = await opened(made, "viewer", f"/runs/{run_id}")
        found = re.search(r'href="([^"#]+step=[^"#]+)#detail"', page)
        assert found is not None
        detail = (await browser.get(found[1])).text
        assert 'id="detail-title">' in detail
        assert "Publish Tokyo?" in detail


async def test_the_log_can_be_searched_and_downloaded() -> None:
    """The file has one line for each line of the log."""
    async with world() as made:
        run_id = await made.start("operator", "breaking", "two\nlines")
        engine = cast("EmbeddedEngine", made.client._engine)
        engine.run_logs.flush()
        await engine.writer.drain()
        browser, page = await opened(made, "viewer", f"/runs/{run_id}?tab=logs&q=about")
        assert "about to fail" in page
        assert "No matching lines." in (await browser.get(f"/runs/{run_id}?tab=logs&q=nothing+like+it")).text
        file = await browser.get(f"/runs/{run_id}/log.txt")
        assert "attachment" in file.headers["content-disposition"]
        assert file.text.splitlines()[0].endswith(" info about to fail with two\\nlines")


async def test_a_fragment_is_the_content_alone() -> None:
    """The script exchanges it."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        _, page = await opened(made, "viewer", f"/runs/{run_id}?fragment=1")
        assert '<main id="main"' in page
        assert "<header" not in page
        assert "<script" not in page


async def test_a_run_that_is_not_there_is_a_page() -> None:
    """With status 404."""
    async with world() as made:
        answer = await (await made.browser("viewer")).get("/runs/nowhere")
        assert answer.status_code == 404
        assert "Run “nowhere” does not exist" in text_of(answer.text)


async def test_what_can_be_copied_names_this_server_and_run() -> None:
    """The id, the address of the page, and a command."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        _, page = await opened(made, "viewer", f"/runs/{run_id}")
        copied = re.findall(r'<code id="copy-[0-9]">([^<]+)</code>', page)
        address = "http://127.0.0.1:8321"
        assert copied == [run_id, f"{address}/runs/{run_id}", f"osp --url {address} show {run_id}"]


def test_the_workflows_of_these_tests_are_defined() -> None:
    """Starting them by name needs their module."""
    assert questions.approve.name == "page-approve"


@pytest.mark.parametrize("tab", ["timeline", "logs", "values", "requests", "events", "audit"])
async def test_secrets_are_blacked_out_for_those_who_may_only_look(tab: str) -> None:
    """In every tab, in the list and in the file of the log."""
    secret = "ghp_" + "a" * 36
    async with world() as made:
        run_id = await made.start("operator", "breaking", f"{secret} password=hunter22")
        await made.start("operator", "guarded", f"{secret} password=hunter22")
        browser = await made.browser("viewer")
        for path in (
            f"/runs/{run_id}?tab={tab}",
            f"/runs/{run_id}/log.txt",
            "/runs",
            "/",
            f"/runs/{run_id}?tab=logs&q=hun",
        ):
            text = (await browser.get(path)).text.replace('value="hun"', "")
            assert secret not in text, path
            assert "hunter22" not in text, path


@pytest.mark.parametrize("first", ["viewer", "operator"])
async def test_what_others_see_of_a_timeline_changes_nothing(first: str) -> None:
    """Whoever opened the page before, a viewer's bars have the secret blacked out and an operator's have it."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "password=hunter2 Tokyo")
        await opened(made, first, f"/runs/{run_id}")
        for person, sees in (("viewer", False), ("operator", True)):
            _, page = await opened(made, person, f"/runs/{run_id}")
            labels = re.findall(r'<span class="wf-name">(.*?)</span>', page)
            assert len(labels) == 1
            assert ("hunter2" in labels[0]) is sees


async def test_a_failed_run_shows_where_it_failed() -> None:
    """Before anything else: the error, the step, and the user's own line of code."""
    async with world() as made:
        run_id = await made.start("operator", "page-broken", "Tokyo")
        execution = await made.client.get(run_id)
        assert await execution.wait(10) is RunStatus.FAILED
        _, page = await opened(made, "viewer", f"/runs/{run_id}")
        card = text_of(page.partition('<section class="card failure"')[2].partition("</section>")[0])
        assert "ValueError: no such city: Tokyo In look_up" in card
        assert "questions.py , line" in card
        assert 'raise ValueError(f"no such city: {city}")' in html.unescape(card)
        assert "/_engine/" not in page
        assert "/_runtime/" not in page


async def test_a_failure_stands_above_the_buttons_of_its_run() -> None:
    """On a phone they would push it off the screen."""
    async with world() as made:
        run_id = await made.start("operator", "page-broken", "Tokyo")
        _, page = await opened(made, "operator", f"/runs/{run_id}")
        assert page.index('class="card failure"') < page.index('class="run-actions"')


async def test_a_failed_run_leads_to_those_with_the_same_reason() -> None:
    """Where there are any that nobody has retried."""
    async with world() as made:
        first, second = [await made.start("operator", "page-broken", "Tokyo") for _ in range(2)]
        await made.start("operator", "breaking", "Tokyo")
        browser, page = await opened(made, "viewer", f"/runs/{first}")
        (way,) = re.findall(r'href="([^"]+)">Same reason: 1 more run in 24 hours', page)
        found = (await browser.get(html.unescape(way))).text
        assert set(re.findall(r'data-id="([^"]+)"', found)) == {first, second}


async def test_the_log_of_a_failed_run_opens_at_the_failure() -> None:
    """Its tab leads to the line with the traceback, and that line to its step."""
    async with world() as made:
        run_id = await made.start("operator", "page-broken", "Tokyo")
        browser, page = await opened(made, "viewer", f"/runs/{run_id}")
        assert f'href="/runs/{run_id}?tab=logs#failure"' in page
        log = (await browser.get(f"/runs/{run_id}?tab=logs")).text
        (line,) = re.findall(r'id="failure".*?</p>', log, re.DOTALL)
        assert "in look_up" in text_of(line)
        assert f'href="/runs/{run_id}?step=1#detail"' in line
        of_step = (await browser.get(f"/runs/{run_id}?tab=logs&of=1")).text
        assert of_step.count("data-number=") == 1
        assert "No matching lines." in (await browser.get(f"/runs/{run_id}?tab=logs&of=7")).text


async def test_a_run_is_started_again_with_other_input() -> None:
    """The form has what the failed run was given, and its labels."""
    async with world() as made:
        execution = await made.client.create_run(
            questions.broken.with_options(labels={"team": "maps"}), "Tokyo"
        ).start()
        await execution.wait()
        browser, page = await opened(made, "operator", f"/runs/{execution.id}")
        form = f"/workflows/page-broken/start?from={execution.id}"
        assert f'href="{form}"' in page
        typed = dict(form_in((await browser.get(form)).text, "/workflows/page-broken/start"))
        assert (typed["v/city"], typed["labels"]) == ("Tokyo", "team=maps")
        _, page = await opened(made, "viewer", f"/runs/{execution.id}")
        assert form not in page


async def test_secrets_of_an_input_are_typed_in_again() -> None:
    """What stands in their place on pages is no value."""
    async with world() as made:
        execution = await made.client.create_run(questions.broken, "ghp_" + "a" * 36).start()
        await execution.wait()
        page = (await (await made.browser("operator")).get(f"/workflows/page-broken/start?from={execution.id}")).text
        assert dict(form_in(page, "/workflows/page-broken/start"))["v/city"] == ""
        assert "Secrets are left out" in page


async def test_a_form_that_comes_back_leads_to_the_run() -> None:
    """Its address is not that of the run's page."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "Tokyo")
        browser, page = await opened(made, "operator", f"/runs/{run_id}")
        again = (await press(browser, page, f"/runs/{run_id}/fork", after_step="no such step")).text
        (step,) = re.findall(r'href="([^"#]+step=[^"#]+)#detail"', again)
        assert (await browser.get(step)).status_code == 200
