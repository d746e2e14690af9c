"""People at the console without script: opening a page, sending its forms, and finding what to answer."""

import re

import httpx2

from osprotocol.protocol.request import Request
from tests.server.console import questions  # noqa: F401 - the workflows that these tests start by name
from tests.server.console.reading import form_in
from tests.server.security.world import OURS, World

HOSTILE = "<script>alert(1)</script> \u202egnp.exe"


async def press(browser: httpx2.AsyncClient, page: str, action: str, **typed: str) -> httpx2.Response:
    """Send a form of a page with what was typed into it."""
    return await browser.post(action, data=dict(form_in(page, action)) | typed)


async def opened(made: World, person: str, path: str) -> tuple[httpx2.AsyncClient, str]:
    browser = await made.browser(person)
    answer = await browser.get(path)
    assert answer.status_code == 200, answer.text
    return browser, answer.text


def text_of(page: str) -> str:
    return " ".join(re.sub(r"<[^>]+>", " ", page).split())


def listed(page: str) -> list[str]:
    """Ids of the requests in the list, in order."""
    return re.findall(r'href="/inbox\?view=[^"]+&amp;at=([\w-]+)[^>]* data-row>', page)


async def asked(made: World, name: str, value: object = None, person: str = "operator") -> Request:
    return await made.question(await made.start(person, name, value))


def action_of(request: Request) -> str:
    return f"/requests/{request.id}/answer"


async def link_to(made: World, request: Request, name: str = "approver") -> str:
    """The address in a message to a person."""
    return f"/requests/{request.id}?code={await made.services.links.create_answer(name, request.id)}"


def stranger(made: World, address: str = "127.0.0.1") -> httpx2.AsyncClient:
    """A browser in which nobody is signed in."""
    browser = made.http(address=address)
    browser.headers.update(OURS)
    return browser
