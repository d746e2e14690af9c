"""What Okta, Entra ID, Keycloak and Google do differently."""

from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from tests.server.sso.issuer import Sso, sso

EVERYBODY, APPROVERS = ("viewer", None), ("approver", "finance")
ANN = {"sub": "a1", "email": "ann@example.org"}
OVERAGE = {"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": "unused"}}}


async def rights(it: Sso) -> tuple[set[str], set[str]]:
    user = await it.it.services.users.find("ann@example.org")
    assert user is not None
    return set(user.roles), set(user.groups)


def break_userinfo(it: Sso) -> None:
    answer = it.issuer.answer
    it.issuer.answer = lambda path, *rest: (500, b"down") if path == "/userinfo" else answer(path, *rest)


@pytest.mark.parametrize(
    ("token", "userinfo", "status"),
    [
        ({}, {"email": "Ann@example.org", "email_verified": True}, 200),
        ({}, {"email": "bob@example.org", "email_verified": True}, 403),
        ({}, {"email_verified": True}, 403),
        ({}, {"email": "ann@example.org", "email_verified": False}, 403),
        ({"xms_edov": False, "groups": None}, {"email": "ann@example.org", "email_verified": True}, 403),
    ],
)
async def test_userinfo_confirms_only_the_same_address(token: Any, userinfo: Any, status: int) -> None:
    """Okta's ID token has the address, but not whether it is verified."""
    async with sso(EVERYBODY) as it:
        claims = ANN | {"groups": ["finance"]} | token
        it.issuer.person, it.issuer.hidden = {name: one for name, one in claims.items() if one is not None}, userinfo
        assert (await it.sign_in()).status_code == status


@pytest.mark.parametrize("overage", [OVERAGE, {"hasgroups": True}])
async def test_too_many_groups_take_no_role_away_and_give_no_session(overage: dict[str, Any]) -> None:
    async with sso(EVERYBODY, APPROVERS) as it:
        await it.sign_in()
        it.browser.cookies.clear()
        it.issuer.person = ANN | {"xms_edov": True} | overage
        assert "Groups assigned to the application" in (await it.sign_in()).text
        assert await it.me() is None
        assert await rights(it) == ({"viewer", "approver"}, {"finance", "dev"})


async def test_a_new_person_with_too_many_groups_gets_what_everybody_has(caplog: pytest.LogCaptureFixture) -> None:
    async with sso(EVERYBODY, APPROVERS) as it:
        it.issuer.person = ANN | {"xms_edov": True} | OVERAGE
        assert (await it.sign_in()).status_code == 200
        assert await rights(it) == ({"viewer"}, set())
        assert "over 200 in Entra ID" in caplog.text


@pytest.mark.parametrize(("rules", "is_let_in"), [((EVERYBODY,), True), ((EVERYBODY, APPROVERS), False)])
async def test_userinfo_may_fail_unless_a_role_depends_on_it(rules: Any, is_let_in: bool) -> None:
    async with sso(*rules) as it:
        await it.sign_in()
        before, it.issuer.person = await rights(it), dict(ANN)
        break_userinfo(it)
        assert ((await it.sign_in()).status_code == 200) == is_let_in
        assert await rights(it) == before


async def test_a_new_person_is_told_that_userinfo_failed() -> None:
    async with sso(EVERYBODY) as it:
        it.issuer.person = dict(ANN)
        break_userinfo(it)
        assert "the userinfo endpoint of the provider failed" in (await it.sign_in()).text


async def test_rejected_scopes_are_dropped_for_this_sign_in_only() -> None:
    async with sso(APPROVERS) as it:
        way, asked = await it.leave("/inbox"), list[str]()
        while way:
            query = parse_qs(urlsplit(way).query)
            asked += query["scope"]
            answer = await it.come_back({"error": "invalid_scope", "state": query["state"][0]})
            way = answer.headers.get("location", "")
        assert asked == ["openid email profile groups", "openid email profile", "openid email"]
        assert "invalid_scope" in answer.text
        assert "groups" in await it.leave()


async def test_a_sign_in_succeeds_without_the_scope_that_keycloak_rejects() -> None:
    async with sso(APPROVERS) as it:
        state = it.issuer.approve(await it.leave("/inbox"))["state"]
        again = await it.come_back({"error": "invalid_scope", "state": state})
        answer = await it.come_back(it.issuer.approve(again.headers["location"]))
        assert (await it.browser.get(answer.headers["refresh"].removeprefix("0; url="))).headers["location"] == "/inbox"
        assert (await it.me())["roles"] == ["approver"]


async def test_an_issuer_without_its_scheme_is_the_same_account() -> None:
    async with sso(APPROVERS) as it:
        await it.sign_in()
        assert (await it.sign_in(iss=it.issuer.url.removeprefix("http://"))).status_code == 200
