"""The console on a phone: what installs it, and the devices that show notifications."""

import pytest

from osprotocol.server.console.pages.devices import device_name
from osprotocol.server.console.static_files import RESPONSE_BY_PATH
from osprotocol.server.outbound.push import public_key
from osprotocol.server.serve import make_known
from tests.server.console.reading import form_in
from tests.server.console.visits import text_of
from tests.server.outbound.subscriptions import AUTH, BROWSER
from tests.server.security.world import World, world

PATH = "/settings/devices"
IPHONE = "Mozilla/5.0 (iPhone; CPU iPhone OS 26_1 like Mac OS X) AppleWebKit/605.1.15 Version/26.1 Safari/604.1"


async def add(made: World, person: str, **changed: str) -> int:
    """Turn on notifications as the script of the page does; gives the status of the answer."""
    browser = await made.browser(person)
    given = dict(form_in((await browser.get("/settings")).text, PATH))
    typed = {"endpoint": "https://localhost/push/1", "key": BROWSER, "auth": AUTH} | changed
    return (await browser.post(PATH, data=given | typed, headers={"User-Agent": IPHONE})).status_code


async def test_a_phone_can_install_the_console() -> None:
    """Anybody gets the manifest, since browsers ask for it without a session; it opens with the inbox."""
    async with world() as made, made.http() as http:
        answer = await http.get("/app.webmanifest")
        assert answer.headers["content-type"] == "application/manifest+json"
        told = answer.json()
        assert (told["start_url"], told["display"]) == ("/inbox", "standalone")
        assert all(icon["src"].removeprefix("/static/") in RESPONSE_BY_PATH for icon in told["icons"])
        worker = await http.get("/worker.js")
        assert worker.headers["content-type"].startswith("text/javascript")
        assert worker.headers["cache-control"] == "no-store"


async def test_a_device_is_added_tried_and_removed() -> None:
    """The test says why nothing arrived: a push service inside the network is not called."""
    async with world() as made:
        await make_known(made.services, "https://runs.example.org")
        browser = await made.browser("approver")
        secret = await made.services.settings.get("callback-secret")
        assert f'data-key="{public_key(str(secret))}"' in (await browser.get("/settings")).text
        assert await add(made, "approver") == 303
        assert "Safari on iPhone" in (await browser.get("/settings")).text
        tried = await browser.post(PATH, data={"action": "test"})
        assert "Safari on iPhone : not sent, localhost is at" in text_of(tried.text)
        [device] = await made.services.devices.of_user("approver")
        assert (await browser.post(PATH, data={"action": "remove", "id": device.id})).status_code == 303
        assert await made.services.devices.of_user("approver") == []
        assert (await made.actions())[-2:] == ["device.add", "device.remove"]


async def test_a_browser_belongs_to_who_used_it_last() -> None:
    """Nobody sees what another person is asked; one cannot remove another's device."""
    async with world() as made:
        await make_known(made.services, "https://runs.example.org")
        await made.add_person("second", "approver")
        assert await add(made, "approver") == 303
        [device] = await made.services.devices.of_user("approver")
        await (await made.browser("second")).post(PATH, data={"action": "remove", "id": device.id})
        assert await made.services.devices.of_user("approver") == [device]
        assert await add(made, "second") == 303
        assert await made.services.devices.of_user("approver") == []
        assert [one.id for one in await made.services.devices.of_user("second")] == [device.id]


@pytest.mark.parametrize(
    "changed", [{"endpoint": "http://push.example/1"}, {"key": "x"}, {"auth": ""}, {"action": "x"}]
)
async def test_what_no_browser_sends_is_rejected(changed: dict[str, str]) -> None:
    """And nothing is kept of it."""
    async with world() as made:
        await make_known(made.services, "https://runs.example.org")
        assert await add(made, "approver", **changed) == 400
        assert await made.services.devices.of_user("approver") == []


async def test_a_token_adds_no_device() -> None:
    """Whoever has stolen one would read what its person is asked."""
    async with world() as made, made.http("approver") as http:
        answer = await http.post(
            PATH, data={"action": "add", "endpoint": "https://x.example", "key": BROWSER, "auth": AUTH}
        )
        assert answer.status_code == 403
        assert await made.services.devices.of_user("approver") == []


def test_a_device_has_a_name_for_people() -> None:
    """From what its browser says of itself."""
    assert device_name(IPHONE) == "Safari on iPhone"
    assert device_name("Mozilla/5.0 (Linux; Android 15) Chrome/142.0 Mobile Safari/537.36") == "Chrome on Android"
    assert device_name("curl") == "Browser"
