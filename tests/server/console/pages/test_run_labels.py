"""The labels in a list of runs, and the lists to which they lead."""

import html
import re

import pytest

from osprotocol import Context, workflow
from tests.server.console.visits import HOSTILE, opened, text_of
from tests.server.security.world import breaking, echoing, world

pytestmark = pytest.mark.slow


@workflow(name="page-labelling")
async def labelling(ctx: Context) -> None:
    await ctx.run(echoing.with_options(labels={"part": "child"}), 1)


async def ended(labels, flow=echoing):
    execution = await flow.with_options(labels=labels).start("it")
    await execution.wait()
    return execution.id


def labels_in(page, run_id):
    """The text and the address of each label in a run's row."""
    cell = re.search(rf'<tr data-id="{run_id}">.*?<td class="cell-labels">(.*?)</td>', page, re.DOTALL)[1]
    links = re.findall(r'<a class="tag[^"]*"(?: href="([^"]+)")?[^>]*>(.*?)</a>', cell, re.DOTALL)
    return {html.unescape(text_of(text)): html.unescape(href) for href, text in links}


async def runs_at(browser, address):
    answer = await browser.get(address)
    assert answer.status_code == 200
    return re.findall(r'<tr data-id="(\w+)"', answer.text)


@pytest.mark.parametrize("value", ["acme", "", " acme ", "a=b&c=d#e+f%20", "Müller 株式会社", "x" * 256, HOSTILE])
async def test_a_label_leads_to_exactly_the_runs_that_have_it(value):
    async with world() as made:
        run_id = await ended({"customer": value})
        await ended({"customer": "acme " if value == "acme" else "acme"})
        browser, page = await opened(made, "viewer", "/runs")
        (address,) = labels_in(page, run_id).values()
        assert await runs_at(browser, address) == [run_id]


async def test_a_label_stays_text_in_its_row_and_as_a_filter():
    async with world() as made:
        run_id = await ended({"customer": f'">{HOSTILE}'})
        browser, page = await opened(made, "viewer", "/runs")
        (address,) = labels_in(page, run_id).values()
        for shown in (page, (await browser.get(address)).text):
            assert ("&lt;script&gt;" in shown, "<script>alert" in shown) == (True, False)
            assert "\u202e" not in text_of(shown)


async def test_a_label_is_added_to_the_filters_of_the_list():
    async with world() as made:
        run_id = await ended({"customer": "acme", "region": "eu"}, breaking)
        await ended({"customer": "acme", "region": "eu"})
        await ended({"customer": "globex", "region": "eu"}, breaking)
        browser, page = await opened(made, "viewer", "/runs?status=failed&label=customer=acme")
        assert await runs_at(browser, labels_in(page, run_id)["region = eu"]) == [run_id]


async def test_the_label_that_filters_the_list_comes_last_and_is_not_added_again():
    async with world() as made:
        run_id = await ended({"customer": "acme", "region": "eu"})
        _, page = await opened(made, "viewer", "/runs?label=customer=acme")
        assert list(labels_in(page, run_id).items())[-1] == ("customer = acme", "/runs?label=customer%3Dacme")


async def test_of_many_labels_a_row_has_three_and_a_link_to_all():
    async with world() as made:
        run_id = await ended({f"name{number}": "value" for number in range(64)})
        browser, page = await opened(made, "viewer", "/runs")
        labels = labels_in(page, run_id)
        assert list(labels) == ["name0 = value", "name1 = value", "name2 = value", "61 more labels"]
        assert "name63 = value" in text_of((await browser.get(labels["61 more labels"])).text)


async def test_the_label_of_a_child_run_leads_to_a_list_that_has_that_run():
    async with world() as made:
        await (await labelling.start()).wait()
        (child,) = (await made.client.runs(label="part=child")).items
        browser, page = await opened(made, "viewer", f"/runs/{child.id}")
        address = html.unescape(re.search(r'<a class="tag" href="([^"]+)"', page)[1])
        assert await runs_at(browser, address) == [child.id]


async def test_a_redacted_label_is_no_link():
    async with world() as made:
        run_id = await ended({"key": "sk_live_51H8xJKLmnopQRSTuvwxYZ012345"})
        _, page = await opened(made, "viewer", "/runs")
        assert labels_in(page, run_id) == {"key = [redacted]": ""}


async def test_a_scheduled_run_shows_its_schedule_but_not_its_tick():
    async with world() as made:
        execution = await (await made.client.schedule("nightly", "@daily", echoing.create_run(1))).trigger()
        _, page = await opened(made, "viewer", "/runs")
        assert list(labels_in(page, execution.id)) == ["schedule = nightly"]
