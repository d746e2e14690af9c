"""Groups, delegation and deputies on the pages, as people without script use them."""

from osprotocol import Context, workflow
from tests.server.console.reading import buttons_in, form_in
from tests.server.console.visits import text_of
from tests.server.security.world import World, world


@workflow(name="page-deciding")
async def deciding(ctx: Context, approvers: list[str]) -> str | None:
    approval = await ctx.wait_for_approval(
        "Pay?", approvers=approvers, not_by=["zed"], escalate=3_600, escalate_to=["@leads"]
    )
    return approval.approved_by


async def asked(made: World, *approvers: str) -> str:
    return (await made.question(await made.start("operator", "page-deciding", list(approvers)))).id


async def test_a_request_says_who_may_answer_and_who_may_later() -> None:
    """Also who is excluded, and that a member of the group has not voted."""
    async with world() as made:
        request = await asked(made, "@finance")
        page = (await (await made.browser("approver")).get(f"/requests/{request}")).text
        text = text_of(page)
        for words in ("Only @finance can answer this.", "@leads can answer too", "but not zed"):
            assert words in text, words
        assert not buttons_in(page, f"/requests/{request}/answer")


async def test_an_answer_is_handed_on_with_a_form() -> None:
    """The other person then finds the request in the inbox, and who they answer for; they cannot hand it on."""
    async with world() as made:
        await made.add_person("second", "approver")
        request = await asked(made, "approver")
        action = f"/requests/{request}/delegate"
        first, second = await made.browser("approver"), await made.browser("second")
        assert request not in (await second.get("/inbox")).text
        form = dict(form_in((await first.get(f"/requests/{request}")).text, action))
        wrong = await first.post(action, data={**form, "to": "operator"})
        assert wrong.status_code == 400
        assert "operator does not have the role approver" in text_of(wrong.text)
        assert (await first.post(action, data={**form, "to": "second", "reason": "on a train"})).status_code == 303
        assert "approver asked second to answer" in text_of((await first.get(f"/requests/{request}")).text)
        page = (await second.get("/inbox")).text
        assert "You answer for approver" in text_of(page)
        assert action not in page
        answer = f"/requests/{request}/answer"
        await second.post(answer, data={**dict(form_in(page, answer)), "decision": "approve"})
        assert "second approved for approver" in text_of((await first.get(f"/requests/{request}")).text)


async def test_a_deputy_is_chosen_in_the_settings() -> None:
    """Until the person is back."""
    async with world() as made:
        await made.add_person("second", "approver")
        browser = await made.browser("approver")
        form = dict(form_in((await browser.get("/settings")).text, "/settings/away"))
        wrong = await browser.post("/settings/away", data={**form, "deputy": "nobody", "action": "away"})
        assert wrong.status_code == 404
        chosen = await browser.post("/settings/away", data={**form, "deputy": "second", "action": "away"})
        assert chosen.status_code == 303
        assert "second can answer requests that name you" in text_of((await browser.get("/settings")).text)
        request = await asked(made, "approver")
        assert request in (await (await made.browser("second")).get("/inbox")).text
        assert (await browser.post("/settings/away", data={"action": "back"})).status_code == 303
        assert 'name="deputy"' in (await browser.get("/settings")).text


async def test_groups_are_changed_beside_the_roles() -> None:
    """One a line, since names of a directory may have commas; other changes leave them."""
    async with world() as made:
        browser = await made.browser("admin")
        data = {"action": "roles", "role": "approver", "groups": "finance\r\nCN=ops,DC=example\r\n"}
        assert (await browser.post("/settings/users/approver", data=data)).status_code == 303
        assert (await browser.post("/settings/users/approver", data={"action": "disable"})).status_code == 303
        user = await made.services.users.find("approver")
        assert user is not None
        assert user.groups == ("CN=ops,DC=example", "finance")
        assert "CN=ops,DC=example\nfinance</textarea>" in (await browser.get("/settings")).text
