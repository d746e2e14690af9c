"""Today, Runs, Audit and Settings, and what all pages have."""

import json
import re

import pytest

from osprotocol.server.auth.permissions import Role
from osprotocol.server.console.rendering import environment
from osprotocol.server.console.static_files import RESPONSE_BY_PATH, static_url
from tests.server.console.reading import form_in
from tests.server.console.visits import HOSTILE, opened, press, text_of
from tests.server.security.world import OURS, world

pytestmark = pytest.mark.slow

PAGES = ("/", "/runs", "/audit", "/settings")


@pytest.mark.parametrize("path", PAGES)
async def test_pages_have_landmarks_and_one_first_heading(path: str) -> None:
    """Language, skip link, navigation, main content, title."""
    async with world() as made:
        _, page = await opened(made, "operator", path)
        for part in (
            '<html lang="en"',
            'class="skip" href="#main"',
            '<nav class="nav" aria-label="Main"',
            '<main id="main"',
        ):
            assert part in page
        assert len(re.findall(r"<h1[ >]", page)) == 1
        assert re.search(r"<title>[^<]+ · osprotocol</title>", page)


@pytest.mark.parametrize("path", PAGES)
async def test_pages_load_nothing_from_elsewhere_and_nothing_inline(path: str) -> None:
    """Only files of the manifest."""
    async with world() as made:
        await made.start("operator", "guarded", HOSTILE)
        await made.start("operator", "breaking", HOSTILE)
        _, page = await opened(made, "operator", path)
        assert not re.search(r"<style|\sstyle=|\son[a-z]+=|<script(?![^>]*\ssrc=)|javascript:", page)
        loaded = re.findall(r'<(?:script|link|img)[^>]*\s(?:src|href)="([^"]+)"', page)
        assert loaded
        assert {one for one in loaded if one.removeprefix("/static/") not in RESPONSE_BY_PATH} == {"/app.webmanifest"}


async def test_static_files_never_get_stale() -> None:
    """Their names hold a hash; a browser may keep them for ever."""
    async with world() as made, made.http() as http:
        answer = await http.get(static_url("base.css"))
        assert answer.headers["content-type"] == "text/css; charset=utf-8"
        assert "immutable" in answer.headers["cache-control"]
        again = await http.get(static_url("base.css"), headers={"If-None-Match": answer.headers["etag"]})
        assert (again.status_code, again.content) == (304, b"")


@pytest.mark.parametrize("name", ["base.css", "../app.py", "..%2fapp.py", "0/base.css", "mark/nothing.js", "mark/", ""])
async def test_only_files_of_the_manifest_are_served(name: str) -> None:
    """Nothing else in the folder, nothing outside of it."""
    async with world() as made, made.http() as http:
        mark = static_url("base.css").split("/")[2]
        assert (await http.get(f"/static/{name.replace('mark', mark)}")).status_code == 404


async def test_a_sheet_needs_no_script() -> None:
    """Its address draws the page with the sheet open; the way back has what else was in the address."""
    async with world() as made:
        browser, page = await opened(made, "viewer", "/runs?since=24h")
        assert '<dialog class="sheet" id="sheet-keys"' in page
        assert not re.search(r'id="sheet-keys"[^>]* open>', page)
        page = (await browser.get("/runs?since=24h&sheet=keys")).text
        assert re.search(r'id="sheet-keys"[^>]* open>', page)
        assert 'href="?since=24h" data-dismiss' in page


def test_every_template_compiles_and_escapes() -> None:
    """Autoescape is on for all of them."""
    for name in environment.list_templates():
        environment.get_template(name)
    assert environment.from_string("{{ x }}").render(x="<b>") == "&lt;b&gt;"


def test_unknown_names_in_templates_are_errors() -> None:
    """A misspelled name is no empty text."""
    with pytest.raises(Exception, match="nothing_like_it"):
        environment.from_string("{{ nothing_like_it }}").render()


# ---------------------------------------------------------------------------- today


async def test_today_counts_what_waits_for_people() -> None:
    """And for this person, also in the title and the navigation."""
    async with world() as made:
        await made.start("operator", "guarded", "Tokyo")
        await made.start("operator", "guarded-by-name", ["somebody-else"])
        _, page = await opened(made, "approver", "/today")
        assert "<title>(1) Today" in page
        assert "2 requests are waiting for people, the oldest for 0 s. 1 of them is for you." in text_of(page)
        assert "Publish Tokyo? for you" in text_of(page)
        assert "for somebody-else" in text_of(page)


async def test_viewers_are_not_told_that_something_needs_them() -> None:
    """They cannot answer."""
    async with world() as made:
        await made.start("operator", "guarded", "Tokyo")
        _, page = await opened(made, "viewer", "/")
        assert "1 request is waiting for people." in text_of(page)
        assert "for you" not in text_of(page)
        assert "<title>Today" in page


async def test_who_only_approves_begins_with_the_inbox() -> None:
    """Today is one click away. Everybody else begins there."""
    async with world() as made:
        await made.add_person("both", "approver", "operator")
        found = {person: await (await made.browser(person)).get("/") for person in ("approver", "both", "viewer")}
        assert {person: answer.status_code for person, answer in found.items()} == {
            "approver": 303,
            "both": 200,
            "viewer": 200,
        }
        assert found["approver"].headers["location"] == "/inbox"
        _, page = await opened(made, "approver", "/inbox")
        assert '<a href="/today"' in page


# ----------------------------------------------------------------------------- runs


async def test_filters_are_in_the_address() -> None:
    """Status, workflow, text and label."""
    async with world() as made:
        await made.start("operator", "guarded", "Tokyo")
        failed = await made.start("operator", "breaking", "it")
        browser = await made.browser("viewer")
        for query, is_there in (
            ("status=failed", True), ("status=awaiting", False),
            ("workflow=breaking", True), ("workflow=echoing", False),
            ("text=cannot+use", True), ("text=nothing+like+it", False), ("label=a%3Db", False), ("since=1h", True),
        ):  # fmt: skip
            page = (await browser.get(f"/runs?{query}")).text
            assert (f'href="/runs/{failed}"' in page) is is_there, query


@pytest.mark.parametrize(
    "query", ["status=odd", "label=noequals", "cursor=odd", "since=odd", "startedAfter=odd", "startedAfter=2026-01-01"]
)
async def test_a_filter_that_makes_no_sense_is_explained(query: str) -> None:
    """And all runs are shown."""
    async with world() as made:
        run_id = await made.start("operator", "breaking", "it")
        answer = await (await made.browser("viewer")).get(f"/runs?{query}")
        assert answer.status_code == 400
        assert "The filter is not valid" in answer.text
        assert run_id in answer.text


# ---------------------------------------------------------------------------- audit


async def test_the_audit_log_is_filtered_and_exported() -> None:
    """As a page and as a file of JSON lines."""
    async with world() as made:
        run_id = await made.start("operator", "guarded", "Tokyo")
        browser, page = await opened(made, "approver", f"/audit?by=operator&run={run_id}")
        assert page.count("<code>run.start</code>") == 1
        assert "user.add" not in page
        file = await browser.get(f"/audit/export.ndjson?run={run_id}")
        assert [json.loads(line)["action"] for line in file.text.splitlines()] == ["run.start"]


async def test_the_chain_is_checked_on_request() -> None:
    """And the newest number and hash are shown."""
    async with world() as made:
        _, page = await opened(made, "operator", "/audit?verify=1")
        number, hashed = await made.services.audit_log.head()
        assert "No record was changed" in page
        assert hashed in page
        assert number


async def test_viewers_have_no_audit() -> None:
    """The page says which roles have."""
    async with world() as made:
        answer = await (await made.browser("viewer")).get("/audit")
        assert answer.status_code == 403
        assert "needs the role" in answer.text


# ------------------------------------------------------------------------- settings


async def test_a_token_is_shown_once() -> None:
    """On the page that answers, and never again."""
    async with world() as made:
        browser, page = await opened(made, "operator", "/settings")
        answer = await press(browser, page, "/settings/tokens", label="ci", days="30")
        found = re.search(r"osp_[0-9a-z]+_[0-9a-z]{40,}", answer.text)
        assert found is not None
        token = await made.services.tokens.find(found[0])
        assert token is not None
        assert (token.user, token.roles) == ("operator", ("operator",))
        assert found[0] not in (await browser.get("/settings")).text


async def test_nobody_makes_a_token_with_more_rights() -> None:
    """A role that one does not have is refused."""
    async with world() as made:
        browser, page = await opened(made, "operator", "/settings")
        answer = await press(browser, page, "/settings/tokens", label="ci", role="admin")
        assert answer.status_code == 403
        assert len(await made.services.tokens.all("operator")) == 1


async def test_a_revoked_token_is_refused() -> None:
    """From then on."""
    async with world() as made:
        browser, page = await opened(made, "operator", "/settings")
        (token,) = await made.services.tokens.all("operator")
        assert (await press(browser, page, f"/settings/tokens/{token.id}/revoke")).status_code == 303
        async with made.http("operator") as http:
            assert (await http.get("/api/v1/me")).status_code == 401


async def test_one_chooses_ones_own_password() -> None:
    """Without one it is enough to be signed in; the next time the current one is asked for."""
    good, other = "correct horse battery", "another long password"
    async with world() as made:
        await made.add_person("newcomer", "viewer")
        browser, page = await opened(made, "newcomer", "/settings")
        assert "Current password" not in page
        differ = await press(browser, page, "/settings/password", password=good, again=other)
        assert "must be the same in both fields" in differ.text
        changed = await press(browser, page, "/settings/password", password=good, again=good)
        assert changed.status_code == 303
        page = (await browser.get("/settings")).text
        browser.headers["X-CSRF-Token"] = await made.csrf(browser)  # the session is a new one
        wrong = await press(browser, page, "/settings/password", current="no", password=other, again=other)
        assert "current password: is wrong" in wrong.text
        async with made.http() as http:
            for password, status in ((other, 401), (good, 303)):
                data = {"name": "newcomer", "password": password}
                assert (await http.post("/sign-in", data=data, headers=OURS)).status_code == status


async def test_admins_add_people_with_a_link() -> None:
    """It signs in once; the page shows it once."""
    async with world() as made:
        browser, page = await opened(made, "admin", "/settings")
        answer = await press(browser, page, "/settings/users", name="newcomer", role="viewer")
        found = re.search(r"http://127.0.0.1:8321(/sign-in\?code=[^<\s]+)", answer.text)
        assert found is not None
        code = found[1].partition("=")[2]
        async with made.http() as http:
            assert (await http.post("/sign-in", data={"code": code}, headers=OURS)).status_code == 303
            assert (await http.post("/sign-in", data={"code": code}, headers=OURS)).status_code == 401


async def test_the_only_admin_stays() -> None:
    """Somebody has to be able to undo it."""
    async with world() as made:
        browser, page = await opened(made, "admin", "/settings")
        csrf = dict(form_in(page, "/settings/users/admin"))["csrf"]
        answer = await browser.post("/settings/users/admin", data={"csrf": csrf, "action": "disable"})
        assert answer.status_code == 400
        assert "is the only admin" in answer.text
        answer = await browser.post("/settings/users/admin", data={"csrf": csrf, "action": "roles", "role": "viewer"})
        assert answer.status_code == 400


@pytest.mark.parametrize("role", [role for role in Role if role is not Role.ADMIN])
async def test_others_do_not_manage_people(role: Role) -> None:
    """Neither see them nor change them."""
    async with world() as made:
        browser, page = await opened(made, role.value, "/settings")
        assert 'id="people"' not in page
        csrf = await made.csrf(browser)
        answer = await browser.post("/settings/users", data={"csrf": csrf, "name": "x", "role": "admin"})
        assert answer.status_code == 403
        assert await made.services.users.find("x") is None


async def test_the_theme_needs_no_script() -> None:
    """It is a cookie."""
    async with world() as made:
        browser, page = await opened(made, "viewer", "/settings")
        await press(browser, page, "/settings/theme", theme="dark")
        assert '<html lang="en" data-theme="dark">' in (await browser.get("/")).text
