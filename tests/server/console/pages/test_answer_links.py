"""Answering from a message: what the link in it opens, to whom, and how often."""

import asyncio
import logging
import re
from datetime import timedelta
from typing import Any
from urllib.parse import quote

import pytest

from osprotocol import ApprovalConfig, Context, workflow
from osprotocol._values.redaction import redact_text
from osprotocol.protocol.request import Request
from osprotocol.server.auth.permissions import Permission
from tests.server.console.reading import buttons_in, form_in, send
from tests.server.console.visits import asked as asked_by
from tests.server.console.visits import link_to, stranger, text_of
from tests.server.security.permissions import declared
from tests.server.security.world import OURS, World, world
from tests.server.sso.proxy import ANN, PROXY, behind

pytestmark = pytest.mark.slow

CROSS_SITE = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
CHROMIUM = {"Sec-Fetch-Site": "same-origin", "Sec-Fetch-Mode": "navigate", "Sec-CH-UA": '"Chromium";v="156"'}


@workflow(name="page-paying")
async def paying(ctx: Context, options: dict[str, Any]) -> str:
    """Asks for an approval with these options."""
    config = ApprovalConfig(**options)
    return (await ctx.wait_for_approval("Pay 500 to Acme?", config=config, payload={"iban": "CH93 0076"})).outcome


async def asked(made: World, **options: Any) -> Request:
    return await made.question(await made.start("operator", "page-paying", {"options": options}))


def action_of(request: Request) -> str:
    return f"/requests/{request.id}/answer"


async def votes_on(made: World, request: Request) -> list[tuple[str, bool | None]]:
    after = await made.client._engine.find_request(request.id)
    return [(one.by, one.approved) for one in after.responses]


# ---------------------------------------------------------------------------------------------------- looking


async def test_the_page_says_as_whom_one_answers() -> None:
    """Above the whole request, with a way to sign in that comes back to it. Nothing else of the console is there."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        other = await asked_by(made, "page-approve", "something else")
        answer = await browser.get(await link_to(made, request))
        assert answer.status_code == 200
        text = text_of(answer.text)
        for words in ("You answer as approver . Not you? Sign in", "Pay 500 to Acme?", "CH93 0076", "asked just now"):
            assert words in text, words
        assert f'href="/sign-in?next={quote(f"/requests/{request.id}", safe="")}"' in answer.text
        assert ("decision", "approve") in buttons_in(answer.text, action_of(request))
        for absent in ("<script", "Sign out", "data-cursor", "Publish something else", other.id, "/delegate"):
            assert absent not in answer.text, absent


@pytest.mark.usefixtures("only_when_told")
async def test_looking_changes_nothing() -> None:
    """Programs that check mail open every link, with GET or HEAD, as often as they like."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        link = await link_to(made, request)
        commits, log = made.services.engine.store.counters.commits, await made.actions()
        for method in ("GET", "HEAD", "GET"):
            assert (await browser.request(method, link)).status_code == 200
        assert (made.services.engine.store.counters.commits, await made.actions()) == (commits, log)
        assert (await made.question(request.run_id)).status == "open"


async def test_the_address_stays_where_it_is() -> None:
    """No cache keeps the page, what it loads is not told the code, and no log or metric has it."""
    async with world() as made, stranger(made) as browser:
        link = await link_to(made, await asked(made))
        answer = await browser.get(link)
        assert answer.headers["cache-control"] == "no-store"
        assert answer.headers["referrer-policy"] == "strict-origin"
        assert (await browser.get("/sign-in")).headers["referrer-policy"] == "same-origin"
        assert not re.findall(r'(?:href|src|action)="(?:https?:)?//', answer.text)
        code = link.partition("code=")[2]
        assert code not in redact_text(f"cannot send https://runs.example.org{link}")


async def test_no_log_has_the_code(caplog: pytest.LogCaptureFixture) -> None:
    """Nor the metrics: neither of a link that counts, nor of one that does not."""
    caplog.set_level(logging.DEBUG)
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        link = await link_to(made, request)
        code = link.partition("code=")[2]
        page = (await browser.get(link)).text
        await send(browser, page, action_of(request), "approve")
        await browser.get(f"/requests/{request.id}0?code={code}")
        async with made.http("admin") as admin:
            assert code not in (await admin.get("/metrics")).text
            assert code not in (await admin.get("/api/v1/audit")).text
    logged = [record.getMessage() for record in caplog.records if record.name != "httpx2"]
    assert any("/answer" in line for line in logged)
    assert not [line for line in logged if code in line]


# -------------------------------------------------------------------------------------------------- answering


async def test_an_answer_counts_and_leads_to_a_receipt() -> None:
    """Of the person of the link. The receipt has no payload, also when the link is opened again."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        link = await link_to(made, request)
        answer = await send(browser, (await browser.get(link)).text, action_of(request), "approve", reason="ok")
        assert (answer.status_code, answer.headers["location"]) == (303, link)
        assert await votes_on(made, request) == [("approver", True)]
        for _ in range(2):
            page = (await browser.get(link)).text
            assert "You approved this" in page
            assert "CH93" not in page
            assert not buttons_in(page, action_of(request))
        assert not browser.cookies


async def test_the_audit_log_names_the_link() -> None:
    """As the record does that tells for whom it was made."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        page = (await browser.get(await link_to(made, request))).text
        await link_to(made, request)
        await send(browser, page, action_of(request), "reject", reason="too much")
        vote, _, added, *_ = await made.services.audit_log.entries(run=request.run_id)
        assert (added.action, added.detail["user"]) == ("link.add", "approver")
        assert (vote.action, vote.by, vote.via) == ("request.vote", "approver", f"link {added.detail['link']}")


async def test_an_input_is_answered_with_a_link() -> None:
    """A value that is wrong comes back with the link as it was: it can be used until the answer counts."""
    async with world() as made, stranger(made) as browser:
        request = await asked_by(made, "page-picky")
        link = await link_to(made, request)
        first = (await browser.get(link)).text
        empty = await send(browser, first, action_of(request), "respond", v="")
        assert empty.status_code == 422
        assert "You answer as approver" in text_of(empty.text)
        assert (await send(browser, empty.text, action_of(request), "respond", v="PT5H")).status_code == 303
        await made.client.clock.settle()  # the worker rejects that, and asks again
        stale = await send(browser, first, action_of(request), "respond", v="P1D")
        assert stale.status_code == 409
        assert "This request changed after you opened it" in stale.text
        assert (await send(browser, stale.text, action_of(request), "respond", v="P1D")).status_code == 303
        await made.client.clock.settle()
        assert await (await made.client.get(request.run_id)).result == "1 day, 0:00:00"


async def test_who_may_answer_is_judged_as_everywhere() -> None:
    """A link gives no right: a person who is not asked gets no buttons, and a forged form does not count."""
    async with world() as made, stranger(made) as browser:
        await made.add_person("bea", "approver")
        request = await asked(made, approvers=["bea"])
        for name, words in (
            ("approver", "Only bea can answer this."),
            ("viewer", "Only people with the role approver"),
        ):
            link = await link_to(made, request, name)
            page = (await browser.get(link)).text
            assert words in text_of(page)
            assert not buttons_in(page, action_of(request))
            form = {"code": link.partition("code=")[2], "seen": request.seen, "decision": "approve"}
            assert (await browser.post(action_of(request), data=form)).status_code == 403
        assert await votes_on(made, request) == []


@pytest.mark.parametrize(
    "options", [{"required_approvals": 2}, {"reject_threshold": 2}, {"four_eyes": True}, {"not_by": ["zed"]}], ids=str
)
async def test_what_needs_different_people_asks_to_sign_in(options: dict[str, Any]) -> None:
    """One person may have the mail of two. The request is shown, and the sign-in leads back to it."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made, **options)
        link = await link_to(made, request)
        page = (await browser.get(link)).text
        assert "Sign in to answer this, because different people must decide." in page
        assert "CH93 0076" in page
        assert not buttons_in(page, action_of(request))
        form = {"code": link.partition("code=")[2], "seen": request.seen, "decision": "approve"}
        forged = await browser.post(action_of(request), data=form)
        assert forged.status_code == 403
        assert "sign in to answer it" in forged.text
        assert await votes_on(made, request) == []
        there = re.findall(r'href="/sign-in\?next=([^"]*)">Sign in to answer', page)
        assert there == [quote(f"/requests/{request.id}", safe="")]
        signed_in = await made.browser("approver")
        page = (await signed_in.get(f"/requests/{request.id}")).text
        assert (await send(signed_in, page, action_of(request), "approve")).status_code == 303
        assert await votes_on(made, request) == [("approver", True)]


# ------------------------------------------------------------------------------------------ other people's browsers


async def test_a_signed_in_browser_answers_as_itself() -> None:
    """Whoever the link is for, whose code does not stay in the address."""
    async with world() as made:
        await made.add_person("bea", "approver")
        request = await asked(made)
        browser = await made.browser("bea")
        answer = await browser.get(await link_to(made, request))
        assert (answer.status_code, answer.headers["location"]) == (303, f"/requests/{request.id}")
        page = (await browser.get(answer.headers["location"])).text
        assert "You answer as" not in page
        assert "Sign out" in page
        await send(browser, page, action_of(request), "approve")
        assert await votes_on(made, request) == [("bea", True)]
        assert (await made.services.audit_log.entries(request=request.id))[0].via == "session"


async def test_a_browser_from_another_site_is_asked_once_more() -> None:
    """Its session does not come along from a mail that is read in a browser."""
    async with world() as made, made.http() as browser:
        link = await link_to(made, await asked(made))
        first = await browser.get(link, headers=CROSS_SITE)
        assert first.headers["refresh"] == f"0; url={link}&again=1"
        assert "refresh" not in (await browser.get(f"{link}&again=1", headers=CROSS_SITE)).headers
        assert "refresh" not in (await browser.get(link)).headers


async def test_who_signs_in_beside_the_page_does_not_answer_as_another() -> None:
    """The page says one name and the session another, so nothing counts. For the same person it does."""
    async with world() as made, stranger(made) as nobody:
        await made.add_person("bea", "approver")
        request = await asked(made)
        page = (await nobody.get(await link_to(made, request))).text
        form = {**dict(form_in(page, action_of(request))), "decision": "approve"}
        other, same = await made.browser("bea"), await made.browser("approver")
        refused = await other.post(action_of(request), data=form)
        assert refused.status_code == 403
        assert "is not allowed to answer as approver; open the request again" in text_of(refused.text)
        assert await votes_on(made, request) == []
        assert (await same.post(action_of(request), data=form)).status_code == 303
        assert await votes_on(made, request) == [("approver", True)]


async def test_a_proxy_that_signs_people_in_comes_first() -> None:
    """It names somebody, who answers as themselves."""
    async with world(behind()) as made, stranger(made, PROXY) as browser:
        link = await link_to(made, await asked(made))
        assert (await browser.get(link)).status_code == 200
        answer = await browser.get(link, headers=ANN)
        assert (answer.status_code, answer.headers["location"]) == (303, f"/sign-in?next={link.partition('?')[0]}")


# ------------------------------------------------------------------------------------------------- what it does not


async def test_a_link_opens_nothing_else() -> None:
    """No other request, page, value or live stream, and no other form: everything answers as to a stranger."""
    async with world() as made, stranger(made) as browser:
        request, other = await asked(made), await asked(made)
        code = (await link_to(made, request)).partition("code=")[2]
        form = {"code": code, "seen": other.seen, "decision": "approve", "to": "operator"}
        tried = 0
        for method, path, permissions in declared(made.app.routes):
            if Permission.PUBLIC in permissions:
                continue
            is_answered = path.removeprefix("/requests/{request_id}") in ("", "/answer", "/files/{sha256}")
            path = path.replace("{run_id}", request.run_id)
            path = path.replace("{request_id}", other.id if is_answered else request.id)
            is_api = path.startswith(("/api/", "/metrics", "/mcp", "/a2a", "/.well-known/"))
            body: dict[str, Any] = {} if method in ("GET", "HEAD") else {"json": form} if is_api else {"data": form}
            answer = await browser.request(method, f"{re.sub('{[^}]*}', 'xxxxxxxx', path)}?code={code}", **body)
            assert answer.status_code == (401 if is_api else 303), (method, path, answer.status_code)
            assert is_api or answer.headers["location"].startswith("/sign-in")
            tried += 1
        assert tried > 50
        assert (await made.question(request.run_id)).delegations == ()
        assert await votes_on(made, other) == []


async def test_a_form_from_a_list_leads_to_no_list() -> None:
    """A page of the inbox is not shown to somebody who only came to answer."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        await asked_by(made, "page-approve", "something else")
        code = (await link_to(made, request)).partition("code=")[2]
        form = {"code": code, "seen": "7:old", "decision": "approve", "from": "mine"}
        stale = await browser.post(action_of(request), data=form)
        assert stale.status_code == 409
        assert "Pay 500 to Acme?" in stale.text
        assert "something else" not in stale.text
        answer = await browser.post(action_of(request), data={**form, "seen": request.seen})
        assert answer.headers["location"] == f"/requests/{request.id}?code={code}"


@pytest.mark.parametrize("how", ["wrong", "cut off", "of a sign-in", "of another request", "expired", "disabled"])
async def test_a_link_that_does_not_count_is_none(how: str) -> None:
    """The answer is the same as without one, and does not tell why."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        link = await link_to(made, request)
        path, _, code = link.partition("?code=")
        match how:
            case "wrong":
                code = code[::-1]
            case "cut off":
                code = code[:-1]
            case "of a sign-in":
                code = await made.services.links.create_sign_in("approver", made.now + timedelta(minutes=5))
            case "of another request":
                code = (await link_to(made, await asked(made))).partition("code=")[2]
            case "expired":
                await made.client.clock.advance(timedelta(days=7))
            case _:
                await made.services.users.change("approver", disabled=True, by="admin")
        without, told = await browser.get(path), await browser.get(f"{path}?code={code}")
        assert without.headers["location"] == f"/sign-in?next={path}"
        assert "Links in messages stop working after 7 days." in (await browser.get(without.headers["location"])).text
        assert (told.status_code, told.headers["location"]) == (without.status_code, without.headers["location"])
        assert told.text == without.text
        form = {"code": code, "seen": request.seen, "decision": "approve"}
        answers = [await browser.post(action_of(request), data=one) for one in ({**form, "code": ""}, form)]
        assert {(one.status_code, one.headers["location"], one.text) for one in answers} == {(303, "/sign-in", "")}
        assert await votes_on(made, request) == []


async def test_guessing_is_refused_and_links_that_count_still_work() -> None:
    """Also from the same address, which a whole office may have."""
    async with world() as made, stranger(made) as browser:
        link = await link_to(made, await asked(made))
        path = link.partition("?")[0]
        statuses = [(await browser.get(f"{path}?code=guess-{number}")).status_code for number in range(40)]
        assert (statuses[0], statuses[-1]) == (303, 429)
        assert statuses.count(303) <= 21
        assert (await browser.get(link)).status_code == 200


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 403),
        ({"Origin": "https://evil.example"}, 403),
        ({**OURS, "Sec-Fetch-Site": "cross-site"}, 403),
        ({**OURS, **CHROMIUM}, 403),  # a script pressed the button
        ({**OURS, **CHROMIUM, "Sec-Fetch-User": "?1"}, 303),
        (OURS, 303),  # a browser that tells no more
    ],
    ids=str,
)
async def test_only_a_press_on_our_page_answers(headers: dict[str, str], status: int) -> None:
    """Not another site, not a program that has the address, and not a script on the page."""
    async with world() as made, made.http() as browser:
        request = await asked(made)
        code = (await link_to(made, request)).partition("code=")[2]
        form = {"code": code, "seen": request.seen, "decision": "approve"}
        assert (await browser.post(action_of(request), data=form, headers=headers)).status_code == status
        assert len(await votes_on(made, request)) == (status == 303)


async def test_a_form_that_no_button_sent_answers_nothing() -> None:
    """Such as a scanner's, which submits what it finds; not even where every field has a value already."""
    async with world() as made, stranger(made) as browser:
        request = await asked_by(made, "page-picky")
        page = (await browser.get(await link_to(made, request))).text
        form = {**dict(form_in(page, action_of(request))), "v": "P1D"}
        answer = await browser.post(action_of(request), data=form)
        assert answer.status_code == 403
        assert "press a button" in answer.text
        assert await votes_on(made, request) == []


# ------------------------------------------------------------------------------------------------------- races


async def test_a_person_who_answers_twice_at_once_has_one_vote() -> None:
    """In the console, and with two links."""
    async with world() as made, stranger(made) as one, stranger(made) as two:
        request = await asked(made)
        console = await made.browser("approver")
        browsers = {console: "approve", one: "reject", two: "approve"}
        links = (f"/requests/{request.id}", await link_to(made, request), await link_to(made, request))
        pages = [(await browser.get(link)).text for browser, link in zip(browsers, links, strict=True)]
        answers = await asyncio.gather(
            *(
                send(browser, page, action_of(request), decision)
                for page, (browser, decision) in zip(pages, browsers.items(), strict=True)
            )
        )
        [(_, approved)] = await votes_on(made, request)
        counted = [303 if (decision == "approve") is approved else 409 for decision in browsers.values()]
        assert [answer.status_code for answer in answers] == counted  # the same vote again changes nothing
        assert (await made.actions()).count("request.vote") == 1


async def test_who_comes_too_late_is_told_who_decided() -> None:
    """And then sees no more than that."""
    async with world() as made, stranger(made) as browser:
        request = await asked(made)
        link = await link_to(made, request)
        page = (await browser.get(link)).text
        await (await made.client.get(request.run_id)).reject(by="bea", request_id=request.id)
        late = await send(browser, page, action_of(request), "approve")
        assert late.status_code == 409
        assert "bea rejected this. Your answer came too late and was not recorded." in late.text
        for text in (late.text, (await browser.get(link)).text):
            assert "This link is for" in text
            assert "CH93" not in text
