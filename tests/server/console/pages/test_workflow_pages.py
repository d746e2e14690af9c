"""The registry of workflows and the form that starts a run."""

from datetime import timedelta

import pytest

from osprotocol import RunOptions
from tests.server.console import questions
from tests.server.console.reading import form_in, send
from tests.server.console.visits import text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow

assert questions.order.name == "page-order"  # its workflows are started by name
ORDER = "/workflows/page-order/start"


async def test_the_registry_says_how_runs_ended_and_how_long_they_and_people_take() -> None:
    """Each number leads to its runs."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "x")
        await made.client.clock.advance(timedelta(minutes=3))
        await (await made.client.get(run_id)).approve(by="approver")
        await made.client.clock.settle()
        page = (await (await made.browser("operator")).get("/workflows")).text
        row = page.partition('href="/workflows/page-approve"')[2].partition("</tr>")[0]
        assert "Asks for an approval." in row
        assert 'aria-label="1 run of page-approve ended in 14 days"' in row
        assert '<svg class="spark"' in row
        assert text_of(row).endswith("0% 3 min 3 min Start page-approve Pause workflow page-approve")


async def test_a_workflow_has_its_schema_and_newest_runs() -> None:
    """What it takes, in words and as JSON Schema."""
    async with world() as made:
        run_id = await made.start("operator", "page-approve", "x")
        page = (await (await made.browser("viewer")).get("/workflows/page-approve")).text
        assert "JSON Schema of the input" in page
        assert run_id in page
        assert "/workflows/page-approve/start" not in page  # a viewer may not start


async def test_an_unknown_workflow_is_not_there() -> None:
    """404 as a page."""
    async with world() as made:
        answer = await (await made.browser("operator")).get("/workflows/nowhere")
        assert answer.status_code == 404
        assert "text/html" in answer.headers["content-type"]


async def test_who_may_not_start_has_no_form() -> None:
    """Neither by GET nor by POST."""
    async with world() as made:
        browser = await made.browser("approver")
        assert (await browser.get(ORDER)).status_code == 403
        assert (await browser.post(ORDER, data={"v": "1"})).status_code == 403


async def test_a_run_is_started_from_its_form() -> None:
    """With input, labels and timeout; the audit log names the person."""
    async with world() as made:
        browser = await made.browser("operator")
        page = (await browser.get("/workflows/page-approve/start")).text
        answer = await send(
            browser, page, "/workflows/page-approve/start", "start",
            **{"v/topic": "Tokyo"}, labels="team=docs\nurgent=yes", timeout="1h30m", on_timeout="cancel",
        )  # fmt: skip
        assert answer.status_code == 303, answer.text
        run_id = answer.headers["location"].removeprefix("/runs/").partition("?")[0]
        run = (await made.client.get(run_id)).snapshot
        assert run.labels == {"team": "docs", "urgent": "yes"}
        assert [(entry.action, entry.by) for entry in await made.services.audit_log.entries(run=run_id)] == [
            ("run.start", "operator")
        ]


async def test_what_is_wrong_with_the_input_comes_back() -> None:
    """With links to the fields and everything that was typed."""
    async with world() as made:
        browser = await made.browser("operator")
        page = (await browser.get(ORDER)).text
        wrong = {
            "v/first#on": "on",
            "v/first/customer": "Ann",
            "v/first/number": "x",
            "labels": "no sign",
            "timeout": "soon",
        }
        given = dict(form_in(page, ORDER)) | wrong | {"decision": "start"}
        answer = await browser.post(ORDER, data=given)
        assert answer.status_code == 422
        assert 'href="#start-timeout"' in answer.text
        kept = dict(form_in(answer.text, ORDER))
        assert (kept["v/first/customer"], kept["labels"], kept["timeout"]) == ("Ann", "no sign", "soon")
        answer = await browser.post(ORDER, data=given | {"labels": "", "timeout": ""})
        assert answer.status_code == 422
        assert "Number: must be a whole number" in answer.text
        assert not (await made.client.runs()).items


async def test_a_form_that_is_sent_twice_starts_one_run() -> None:
    """A second click, or the browser's back button."""
    async with world() as made:
        browser = await made.browser("operator")
        page = (await browser.get("/workflows/page-number/start")).text
        first = await send(browser, page, "/workflows/page-number/start", "start")
        second = await send(browser, page, "/workflows/page-number/start", "start")
        assert first.headers["location"] == second.headers["location"]
        assert len((await made.client.runs()).items) == 1


async def test_a_form_that_is_sent_again_with_other_entries_starts_another_run() -> None:
    """What somebody typed is never dropped."""
    async with world() as made:
        browser = await made.browser("operator")
        action = "/workflows/page-approve/start"
        page = (await browser.get(action)).text
        first, second = [await send(browser, page, action, "start", **{"v/topic": topic}) for topic in ("one", "two")]
        assert first.headers["location"] != second.headers["location"]


async def test_failures_that_another_run_continues_are_not_counted() -> None:
    """As in the list to which the number leads."""
    async with world() as made:
        execution = await made.client.get(await made.start("operator", "breaking", "x"))
        await made.client.clock.settle()
        await execution.retry()
        await made.client.clock.settle()
        page = (await (await made.browser("operator")).get("/workflows")).text
        assert 'aria-label="1 run of breaking ended in 14 days"' in page


async def test_an_idempotency_key_with_another_input_is_told() -> None:
    """As the engine says it, with the form as it was."""
    async with world() as made:
        browser = await made.browser("operator")
        action = "/workflows/page-approve/start"
        await send(browser, (await browser.get(action)).text, action, "start", key="k", **{"v/topic": "one"})
        answer = await send(browser, (await browser.get(action)).text, action, "start", key="k", **{"v/topic": "two"})
        assert answer.status_code == 409
        assert "was already used for run" in answer.text
        assert dict(form_in(answer.text, action))["v/topic"] == "two"


async def test_rows_of_the_input_are_added_without_script() -> None:
    """The page comes back with one more, and starts nothing."""
    async with world() as made:
        browser = await made.browser("operator")
        page = (await browser.get(ORDER)).text
        answer = await send(browser, page, ORDER, "add:v/first/lines")
        assert answer.status_code == 200
        assert [value for name, value in form_in(answer.text, ORDER) if name == "v/first/lines#row"] == ["0", "1"]
        assert not (await made.client.runs()).items


async def test_the_workflow_s_own_default_is_filled_in() -> None:
    """Whoever just presses Start gets what the code would take; the address may fill in something else."""
    async with world() as made:
        browser = await made.browser("operator")
        action = "/workflows/page-approve/start"
        assert dict(form_in((await browser.get(action)).text, action))["v/topic"] == "it"
        assert dict(form_in((await browser.get(action, params={"input": '"Oslo"'})).text, action))["v/topic"] == "Oslo"


FROM = "/workflows/page-approve/start"


async def test_a_run_starts_with_the_input_of_another_one() -> None:
    """And with its labels, but not with those that say which schedule started it."""
    async with world() as made:
        labels = {"team": "docs", "schedule": "nightly", "scheduled-at": "2026-12-17T02:00:00.000Z"}
        run = made.client.create_run(questions.approve.with_options(RunOptions(labels=labels)), "Oslo")
        earlier = await run.start()
        page = (await (await made.browser("operator")).get(f"{FROM}?from={earlier.id}")).text
        given = dict(form_in(page, FROM))
        assert (given["v/topic"], given["labels"]) == ("Oslo", "team=docs")
        assert f'href="/runs/{earlier.id}"' in page


async def test_secrets_of_another_run_are_typed_again() -> None:
    """A form with what stands for them would start a run with that."""
    async with world() as made:
        earlier = await made.start("operator", "page-approve", "the key is sk_live_51H8xJKLmnopQRSTuvwxYZ012345")
        page = (await (await made.browser("operator")).get(f"{FROM}?from={earlier}")).text
        assert dict(form_in(page, FROM))["v/topic"] == ""
        assert "Secrets are left out" in page


async def test_a_form_takes_nothing_from_a_run_of_another_workflow() -> None:
    """Nor from one that does not exist, and a large input is edited as a file."""
    async with world() as made:
        other = await made.start("operator", "guarded", "x")
        large = await made.start("operator", "page-approve", "x" * 70_000)
        browser = await made.browser("operator")
        assert (await browser.get(f"{FROM}?from={other}")).status_code == 400
        assert (await browser.get(f"{FROM}?from=nowhere")).status_code == 404
        assert "is too large for a form" in (await browser.get(f"{FROM}?from={large}")).text


async def test_the_input_of_another_run_stays_exact() -> None:
    """A browser would send other line breaks."""
    async with world() as made:
        browser, topic = await made.browser("operator"), "\none\r\ntwo "
        earlier = await made.start("operator", "page-approve", topic)
        page = (await browser.get(f"{FROM}?from={earlier}")).text.replace("\r\n", "\n")
        run_id = (await send(browser, page, FROM, "start")).headers["location"].split("?")[0].removeprefix("/runs/")
        await made.client.clock.settle()
        assert (await made.question(run_id)).payload["topic"] == topic
