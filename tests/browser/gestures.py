"""What a person does in the console: signing in, opening a request, pressing a button and deciding."""

import asyncio
import re
from typing import Any

from playwright.async_api import Locator, Page

from osprotocol import Execution
from osprotocol.server.auth.passwords import hash_password
from tests.browser import flows
from tests.browser.desk import EVERY_ROLE, Desk, until_open


async def asked(desk: Desk, **given: Any) -> Execution[str]:
    """A run that waits for a decision."""
    execution = await desk.client.create_run(flows.ask, flows.Ask(**given)).start()
    await until_open(execution)
    return execution


def request_path(execution: Execution[Any]) -> str:
    return f"/requests/{execution.requests[0].id}"


async def press(page: Page, name: str) -> None:
    await page.get_by_role("button", name=re.compile(rf"^\W*{name}\b")).first.click()


async def open_sheet(page: Page, word: str) -> Locator:
    """Approve… or Reject…; gives the sheet that asks for the reason."""
    await page.get_by_role("link", name=f"{word}…").click()
    return page.get_by_role("dialog")


async def decide(page: Page, word: str, reason: str = "") -> None:
    """Approve or Reject, in two steps."""
    sheet = await open_sheet(page, word)
    await sheet.get_by_label(re.compile("^Reason")).fill(reason)
    await press(page, word)


PASSWORD = "correct horse battery staple"


async def ada_with_password(desk: Desk) -> None:
    hashed = await asyncio.to_thread(hash_password, PASSWORD)
    await desk.services.users.add("ada", EVERY_ROLE, password_hash=hashed, by="test")


async def sign_in_with(page: Page, name: str, password: str) -> None:
    await page.get_by_label(re.compile("name", re.IGNORECASE)).fill(name)
    await page.get_by_label(re.compile("password", re.IGNORECASE)).fill(password)
    await page.get_by_role("button", name=re.compile("Sign in")).click()
