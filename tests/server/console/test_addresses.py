"""What people read when an address is wrong, and what else can be asked of a page's address."""

import pytest

from osprotocol.server.console.static_files import static_url
from tests.server.console.reading import form_in, send
from tests.server.console.visits import opened, press, text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("path", "said", "way"),
    [
        (
            "/runs/abc",
            "Run “abc” does not exist It was deleted, it never existed, or you are not allowed to see it.",
            "/runs",
        ),
        ("/requests/nope", "Request “nope” does not exist", "/inbox"),
        ("/workflows/zzz", "Workflow “zzz” cannot be started", "/workflows"),
        ("/nothing", "This page does not exist Nothing was found at /nothing.", "/today"),
        ("/settings/x", "This page does not exist", "/settings"),
    ],
)
async def test_a_page_that_is_not_there_says_so_to_people(path: str, said: str, way: str) -> None:
    """In a sentence without commands of a terminal, with the navigation and a way on."""
    async with world() as made:
        answer = await (await made.browser("viewer")).get(path)
        assert answer.status_code == 404
        assert said in text_of(answer.text)
        assert "osp " not in text_of(answer.text)
        assert f'<a class="button button-main" href="{way}"' in answer.text
        assert 'aria-label="Main"' in answer.text


async def test_the_code_of_an_error_is_there_but_small() -> None:
    """For those who look it up."""
    async with world() as made:
        answer = await (await made.browser("viewer")).get("/runs/abc")
        assert '<p class="tiny">404 run-not-found</p>' in answer.text


async def test_a_failure_of_a_page_is_a_page_that_tells_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """With the navigation, and without the error's text."""
    async with world() as made:
        browser = await made.browser("viewer")

        async def broken(*anything: object, **more: object) -> None:
            raise RuntimeError("secret detail")

        monkeypatch.setattr(type(made.client._engine), "list_runs", broken)
        answer = await browser.get("/runs")
        assert answer.status_code == 500
        assert 'aria-label="Main"' in answer.text
        assert "secret" not in answer.text


@pytest.mark.parametrize("more", ["x", "pause", "x/y"])
async def test_below_a_run_there_is_nothing_to_read(more: str) -> None:
    """404, also where forms are sent to; the way leads to the run."""
    async with world() as made:
        run_id = await made.start("operator", "guarded", "Tokyo")
        answer = await (await made.browser("operator")).get(f"/runs/{run_id}/{more}")
        assert answer.status_code == 404
        assert f'href="/runs/{run_id}"' in answer.text


@pytest.mark.parametrize("path", ["/", "/runs", "/inbox", "/settings", "/audit/export.ndjson", "static"])
async def test_what_can_be_read_can_be_asked_for_without_its_body(path: str) -> None:
    """HEAD answers as GET does."""
    async with world() as made:
        browser = await made.browser("operator")
        path = static_url("base.css") if path == "static" else path
        read, asked = await browser.get(path), await browser.head(path)
        assert (asked.status_code, asked.content) == (200, b"")
        assert asked.headers["content-type"] == read.headers["content-type"]


async def test_head_of_what_is_not_there_is_404() -> None:
    """Without a body too."""
    async with world() as made:
        answer = await (await made.browser("operator")).head("/runs/abc")
        assert (answer.status_code, answer.content) == (404, b"")


@pytest.mark.parametrize(
    ("path", "said"),
    [
        ("/runs?started=zzz", "started: is not a known filter; use status, workflow"),
        ("/runs?since=zzz", "since: must be one of 1h, 24h, 7d, 30d"),
        ("/inbox?view=zz", "view: must be one of mine, all, done"),
        ("/inbox?veiw=all", "veiw: is not a known filter"),
        ("/audit?person=ada", "person: is not a known filter; use by, run, request"),
    ],
)
async def test_a_filter_that_is_none_is_said(path: str, said: str) -> None:
    """A typo does not look like a list of everything that fits."""
    async with world() as made:
        answer = await (await made.browser("operator")).get(path)
        assert answer.status_code == 400
        assert said in text_of(answer.text)


async def test_who_started_a_run_is_told_that_it_waits_for_somebody_else() -> None:
    """The panel's heading does not say "you"."""
    async with world() as made:
        await made.add_person("both", "operator", "approver")
        run_id = await made.start("both", "guarded", "Tokyo")
        _, page = await opened(made, "both", f"/runs/{run_id}")
        assert "Waiting for another person" in page
        assert "You started this run" in page


async def test_a_second_answer_of_the_same_person_is_called_that() -> None:
    """From another tab, without script."""
    async with world() as made:
        run_id = await made.start("operator", "guarded", "Tokyo")
        request_id = (await made.client.get(run_id)).requests[0].id
        browser, page = await opened(made, "approver", f"/requests/{request_id}")
        action = f"/requests/{request_id}/answer"
        await send(browser, page, action, "approve")
        again = await send(browser, page, action, "reject")
        assert again.status_code == 409
        assert "You approved this before, maybe in another tab." in text_of(again.text)


async def test_facts_of_the_audit_log_are_words() -> None:
    """Names with commas, yes and no."""
    async with world() as made:
        browser, page = await opened(made, "admin", "/settings")
        added = await press(browser, page, "/settings/users", name="zoe", role="viewer")
        assert added.status_code == 200
        assert form_in(added.text, "/settings/users")
        _, log = await opened(made, "admin", "/audit")
        assert "roles viewer" in text_of(log)
        assert "password no" in text_of(log)
