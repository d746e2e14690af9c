"""One field that finds runs, workflows, people, pages and actions."""

import asyncio

import pytest

from tests.server.console.visits import opened, text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow


async def test_a_run_is_found_by_its_words_and_by_its_id() -> None:
    """As in the list of runs, which the last row leads to."""
    async with world() as made:
        run_id, other = (
            await made.start("operator", "breaking", "Halvorsen"),
            await made.start("operator", "echoing", 1),
        )
        for text in ("halvorsen", run_id, run_id[-10:]):
            _, page = await opened(made, "viewer", f"/find?q={text}")
            assert f'href="/runs/{run_id}"' in page
            assert f'href="/runs/{other}"' not in page
            assert 'href="/runs?text=' in page


@pytest.mark.parametrize(
    ("person", "text", "href", "is_there"),
    [
        ("viewer", "guarded", "/workflows/guarded", True),
        ("viewer", "start guarded", "/workflows/guarded/start", False),
        ("operator", "start guarded", "/workflows/guarded/start", True),
        ("operator", "approver", "/settings#person-approver", False),
        ("admin", "approver", "/settings#person-approver", True),
        ("viewer", "", "/schedules", True),
        ("viewer", "", "/audit", False),
        ("admin", "dark theme", "/settings#theme", True),
        ("admin", "webhook", "/settings/webhooks", True),
    ],
)
async def test_one_finds_what_one_may_do(person: str, text: str, href: str, is_there: bool) -> None:
    """Every word has to fit, in any order."""
    async with world() as made:
        browser = await made.browser(person)
        page = (await browser.get("/find", params={"q": text})).text.partition("<main")[2].partition("</main>")[0]
        assert (f'href="{href}"' in page) is is_there


async def test_a_person_that_was_found_is_there_in_the_settings() -> None:
    """With a space in the name."""
    async with world() as made:
        await made.add_person("Maria Sommer", "approver")
        browser, page = await opened(made, "admin", "/find?q=maria")
        assert 'href="/settings#person-Maria%20Sommer"' in page
        assert 'id="person-Maria%20Sommer"' in (await browser.get("/settings")).text


async def test_what_fits_nothing_says_so() -> None:
    """And shows the words as text."""
    async with world() as made:
        _, page = await opened(made, "viewer", "/find?q=%3Cb%3Enothing")
        assert "No results." in page
        assert "<b>nothing" not in page


async def test_a_search_that_takes_too_long_leads_to_the_list(monkeypatch: pytest.MonkeyPatch) -> None:
    """It does not say that there is no such run."""
    async with world() as made:
        browser = await made.browser("viewer")

        async def endless(*anything: object) -> None:
            await asyncio.Event().wait()

        monkeypatch.setattr(type(made.client._engine), "list_runs", endless)
        monkeypatch.setattr("osprotocol.server.console.pages.find._SEARCH_TIMEOUT_S", 0.001)
        page = (await browser.get("/find?q=rare")).text
        assert "Search all runs, which takes a while" in text_of(page)
        assert "No results" not in page
