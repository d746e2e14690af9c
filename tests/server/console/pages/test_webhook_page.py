"""Webhooks in the console, where admins find them: under Settings."""

from tests.server.console.reading import form_in
from tests.server.security.world import world

PATH = "/settings/webhooks"
CI = {"name": "ci", "url": "https://ci.example.org/hooks", "events": "run.failed request.*"}


async def test_a_webhook_is_added_and_switched_without_script() -> None:
    """Its secret is on the page that answers, and on no other."""
    async with world() as made:
        browser = await made.browser("admin")
        assert f'href="{PATH}"' in (await browser.get("/settings")).text
        given = dict(form_in((await browser.get(PATH)).text, PATH))
        answer = await browser.post(PATH, data=given | CI)
        assert (answer.status_code, "whsec_" in answer.text) == (200, True)
        page = (await browser.get(PATH)).text
        assert "whsec_" not in page
        for verb, told in (("off", "switched off by admin"), ("on", "0 messages"), ("rotate", "whsec_")):
            form = dict(form_in((await browser.get(PATH)).text, f"{PATH}/ci/{verb}"))
            answer = await browser.post(f"{PATH}/ci/{verb}", data=form, follow_redirects=True)
            assert told in answer.text
        await browser.post(f"{PATH}/ci/remove", data=dict(form_in((await browser.get(PATH)).text, f"{PATH}/ci/remove")))
        assert await made.services.webhooks.all() == []


async def test_a_wrong_url_comes_back_with_what_was_typed() -> None:
    """And says what is wrong."""
    async with world() as made:
        browser = await made.browser("admin")
        answer = await browser.post(PATH, data=CI | {"url": "http://10.0.0.1/"})
        assert (answer.status_code, "must start with https://" in answer.text) == (400, True)
        assert dict(form_in(answer.text, PATH))["url"] == "http://10.0.0.1/"


async def test_others_do_not_see_webhooks() -> None:
    """Nor the way there."""
    async with world() as made:
        browser = await made.browser("operator")
        assert PATH not in (await browser.get("/settings")).text
        assert (await browser.get(PATH)).status_code == 403
