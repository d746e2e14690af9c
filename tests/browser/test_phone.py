"""Notifications on a phone: turned on with a button, shown while no page is open."""

import asyncio
import json
import re

from playwright.async_api import Page, expect

from tests.browser.desk import Desk
from tests.server.outbound.subscriptions import AUTH, BROWSER, SUBSCRIBED

# `self.shown` resolves when the browser has accepted a notification. Polling `getNotifications` would race with that.
WATCH_NOTIFICATIONS = """() => {
  const show = self.registration.showNotification.bind(self.registration);
  self.shown = new Promise((resolve) => {
    self.registration.showNotification = (title, options) =>
      show(title, options).then(() => resolve([title, options.data]));
  });
}"""
PATIENCE = 60


async def turned_on(desk: Desk) -> Page:
    """The settings of somebody who has pressed the button."""
    page = await desk.sign_in("ada")
    await page.context.grant_permissions(["notifications"])
    await page.add_init_script(SUBSCRIBED)
    await page.goto("/settings")
    await page.get_by_role("button", name="Turn on for this device").click()
    await expect(page.get_by_role("region", name="On your phone").get_by_role("listitem")).to_have_count(1)
    return page


async def test_a_button_turns_notifications_on(desk: Desk) -> None:
    """The server knows the device then, by name."""
    await turned_on(desk)
    [device] = await desk.services.devices.of_user("ada")
    assert (device.endpoint, device.key, device.auth) == ("https://push.example/1", BROWSER, AUTH)
    assert re.match("Chrome on", device.name)


async def test_a_notification_is_shown_by_the_worker(whole_desk: Desk) -> None:
    """With its text and where it leads, whatever page is open."""
    page = await turned_on(whole_desk)
    session = await page.context.new_cdp_session(page)
    activated: asyncio.Queue[str] = asyncio.Queue()
    session.on(
        "ServiceWorker.workerVersionUpdated",
        lambda told: [
            activated.put_nowait(one["registrationId"]) for one in told["versions"] if one["status"] == "activated"
        ],
    )
    await session.send("ServiceWorker.enable")
    registration = await asyncio.wait_for(activated.get(), PATIENCE)
    [worker] = page.context.service_workers or [await page.context.wait_for_event("serviceworker")]
    await worker.evaluate(WATCH_NOTIFICATIONS)
    message = {"text": "Pay 500?", "link": "/requests/1"}
    await session.send(
        "ServiceWorker.deliverPushMessage",
        {"origin": whole_desk.server.url, "registrationId": registration, "data": json.dumps(message)},
    )
    assert await asyncio.wait_for(worker.evaluate("self.shown"), PATIENCE) == ["Pay 500?", "/requests/1"]
