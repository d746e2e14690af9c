"""Signing in at an OpenID Connect provider: who gets in, as whom, and what proves nothing."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from osprotocol._http import documents
from osprotocol.server.auth.rate_limit import RateLimiter
from tests.server.security.world import OURS, PASSWORD
from tests.server.sso.issuer import Issuer, new_key, signed_with_public_key, sso, text

pytestmark = pytest.mark.slow

APPROVERS = ("approver", "finance")


async def test_a_new_person_is_added_with_the_roles_of_the_groups() -> None:
    """The browser comes from another site, so it is sent on from a page of ours."""
    async with sso(APPROVERS, ("operator", "ops"), ("viewer", None)) as it:
        page = await it.browser.get("/sign-in", params={"next": "/runs?status=failed"})
        assert 'href="http://127.0.0.1:8321/sign-in/sso?next=%2Fruns%3Fstatus%3Dfailed"' in page.text
        answer = await it.sign_in("/runs?status=failed")
        assert answer.status_code == 200
        assert "You are signed in as" in answer.text
        onward = answer.headers["refresh"].removeprefix("0; url=")
        assert (await it.browser.get(onward)).headers["location"] == "/runs?status=failed"
        me = await it.me()
        assert (me["name"], me["roles"], me["via"]) == ("ann@example.org", ["viewer", "approver"], "session")
        user = await it.it.services.users.find("ann@example.org")
        assert user is not None
        assert (user.groups, user.account, user.has_password) == (("dev", "finance"), "ann@example.org", False)
        assert (await it.it.actions())[-2:] == ["user.add", "session.open"]


async def test_a_sign_in_stays_under_the_prefix() -> None:
    """The provider accepts only the redirect URI with the prefix."""
    async with sso(APPROVERS, prefix="/ops") as it:
        assert 'href="http://127.0.0.1:8321/ops/sign-in/sso?' in (await it.browser.get("/ops/sign-in")).text
        onward = (await it.sign_in("/runs")).headers["refresh"].removeprefix("0; url=")
        assert onward.startswith("/ops/sign-in?")
        assert (await it.browser.get(onward)).headers["location"] == "/ops/runs"


async def test_the_cookie_of_the_visit_is_for_nothing_else() -> None:
    """It comes along from other sites, unlike that of a session, and is gone afterwards."""
    async with sso(APPROVERS) as it:
        left = await it.browser.get("/sign-in/sso")
        cookie = left.headers["set-cookie"]
        assert "HttpOnly" in cookie
        assert "SameSite=lax" in cookie
        assert "Max-Age=600" in cookie
        assert await it.me() is None
        await it.come_back(it.issuer.approve(left.headers["location"]))
        assert [one.name for one in it.browser.cookies.jar] == ["osp_session_8321"]


def _claims(**changed: Any) -> Callable[[Issuer, dict[str, Any]], str]:
    def lie(issuer: Issuer, claims: dict[str, Any]) -> str:
        return issuer.sign({name: value for name, value in (claims | changed).items() if value is not None})

    return lie


def _unsigned(issuer: Issuer, claims: dict[str, Any]) -> str:
    return f"{text(json.dumps({'alg': 'none'}).encode())}.{text(json.dumps(claims).encode())}."


def _foreign(issuer: Issuer, claims: dict[str, Any]) -> str:
    return Issuer(issuer.it, key=new_key()).sign(claims)


def _embedded(issuer: Issuer, claims: dict[str, Any]) -> str:
    other = new_key()
    return Issuer(issuer.it, key=other).sign(claims, jwk=other.as_dict(private=False))


def _changed(issuer: Issuer, claims: dict[str, Any]) -> str:
    head, _, signature = issuer.sign(claims).split(".")
    return f"{head}.{text(json.dumps(claims | {'sub': 'b2'}).encode())}.{signature}"


FORGED: dict[str, tuple[Callable[[Issuer, dict[str, Any]], str], str]] = {
    "no signature": (_unsigned, "signature"),
    "signed with the public key": (lambda issuer, claims: signed_with_public_key(issuer.key, claims), "signature"),
    "signed with a foreign key": (_foreign, "signature"),
    "signed with a key that it brings": (_embedded, "signature"),
    "changed after it was signed": (_changed, "signature"),
    "no token": (lambda issuer, claims: "", "signature"),
    "of another provider": (_claims(iss="https://evil.example"), "iss"),
    "for another application": (_claims(aud="other"), "aud"),
    "made for another application": (_claims(azp="other"), "another application"),
    "for several applications": (_claims(aud=["osp", "other"]), "another application"),
    "for another sign-in": (_claims(nonce="x"), "nonce"),
    "for no sign-in": (_claims(nonce=None), "nonce"),
    "expired": (_claims(exp=1), "exp"),
    "without an end": (_claims(exp=None), "exp"),
    "with an end that is none": (_claims(exp="never"), "exp"),
    "from the future": (_claims(iat=9_999_999_999), "in the future"),
    "of nobody": (_claims(sub=None), "sub"),
}


@pytest.mark.parametrize("forged", FORGED)
async def test_an_id_token_that_proves_nothing_signs_nobody_in(forged: str) -> None:
    """Nobody is added either, and the page says what is wrong."""
    async with sso(APPROVERS) as it:
        lie, told = FORGED[forged]
        it.issuer.lie = lambda claims: lie(it.issuer, claims)
        answer = await it.sign_in()
        assert answer.status_code == 503
        assert told in answer.text
        assert await it.me() is None
        assert await it.it.services.users.find("ann@example.org") is None
        it.issuer.lie = None
        assert (await it.sign_in()).status_code == 200


async def test_an_answer_that_belongs_to_no_sign_in_of_this_browser_is_refused() -> None:
    """With another state, from another browser, or from another provider."""
    async with sso(APPROVERS) as it:
        back = it.issuer.approve(await it.leave())
        assert "belongs to another sign-in" in (await it.come_back(back | {"state": "x"})).text
        back = it.issuer.approve(await it.leave())
        assert "another provider" in (await it.come_back(back | {"iss": "https://evil.example"})).text
        back = it.issuer.approve(await it.leave())
        async with it.it.http() as other:
            answer = await other.get("/sign-in/sso/back", params=back)
            assert answer.status_code == 401
            assert "began in another browser" in answer.text
        assert await it.me() is None


async def test_an_answer_counts_once() -> None:
    """Sent again it opens no session, not even with the cookie of its visit."""
    async with sso(APPROVERS) as it:
        back = it.issuer.approve(await it.leave())
        kept = dict(it.browser.cookies)
        assert (await it.come_back(back)).status_code == 200
        it.browser.cookies.clear()
        assert (await it.come_back(back)).status_code == 401
        it.browser.cookies.update(kept)
        answer = await it.come_back(back)
        assert answer.status_code == 503
        assert "did not confirm the sign-in (invalid_grant: the code is not valid)" in answer.text
        assert await it.me() is None


async def test_somebody_who_changes_their_mind_is_told_so() -> None:
    """In the words of the provider, as text."""
    async with sso(APPROVERS) as it:
        state = it.issuer.approve(await it.leave())["state"]
        answer = await it.come_back({"state": state, "error": "access_denied", "error_description": "<b>no</b>"})
        assert "refused the sign-in (access_denied: &lt;b&gt;no&lt;/b&gt;)" in answer.text


@pytest.mark.parametrize("there", ["https://evil.example/", "//evil.example", "/\\evil.example", "/sign-out"])
async def test_a_sign_in_leads_to_no_other_site(there: str) -> None:
    """Whatever the link said, and whatever the browser kept."""
    async with sso(APPROVERS) as it:
        answer = await it.sign_in(there)
        assert answer.headers["refresh"] == "0; url=/sign-in?next=%2F&signed=1"


@pytest.mark.parametrize(
    ("claims", "good"),
    [
        ({"email_verified": False}, False),
        ({"email_verified": None}, False),
        ({"email": None}, False),
        ({"email_verified": "true"}, True),
        ({"email_verified": None, "xms_edov": "1"}, True),
        ({"email_verified": False, "xms_edov": True}, False),
    ],
    ids=str,
)
async def test_a_new_person_needs_a_verified_address(claims: dict[str, Any], good: bool) -> None:
    """Otherwise anybody could take the name of another person."""
    async with sso(APPROVERS) as it:
        it.issuer.lie = lambda honest: it.issuer.sign({n: v for n, v in honest.items() if v is not None})
        answer = await it.sign_in(**claims)
        assert answer.status_code == (200 if good else 403)
        assert ("does not confirm that the e-mail address" in answer.text) is not good


async def test_a_sign_in_never_becomes_an_existing_person_by_itself() -> None:
    """The page names the command with which an admin says that it is the same person."""
    async with sso(APPROVERS) as it:
        await it.it.add_person("Ann@Example.org", "admin")
        answer = await it.sign_in()
        assert answer.status_code == 403
        assert "osp user change Ann@Example.org --account ann@example.org" in answer.text
        assert await it.me() is None
        await it.it.services.users.change("Ann@Example.org", account="ann@example.org", by="root")
        assert (await it.sign_in()).status_code == 200
        assert (await it.me())["name"] == "Ann@Example.org"
        # The account belongs to the id, so a new one with the same address is another person.
        assert (await it.sign_in(sub="b2")).status_code == 403
        assert (await it.sign_in(sub="a1", email="new@example.org")).status_code == 200
        assert (await it.me())["name"] == "Ann@Example.org"


async def test_a_person_who_is_expected_gets_in_under_their_own_name() -> None:
    """Without any --sso-role, an admin decides who that is, and on roles and groups."""
    async with sso() as it:
        refused = await it.sign_in()
        assert refused.status_code == 403
        assert "osp user add NAME --account ann@example.org" in refused.text
        await it.it.services.users.add("ann", ["operator"], groups=["ops"], account="Ann@example.org", by="root")
        assert (await it.sign_in()).status_code == 200
        user = await it.it.services.users.find("ann")
        assert user is not None
        assert (user.roles, user.groups) == (("operator",), ("ops",))


async def test_roles_and_groups_are_those_of_the_last_sign_in() -> None:
    """For tokens and other browsers too. A role that no --sso-role names is the admin's to give."""
    async with sso(APPROVERS, ("operator", "ops")) as it:
        await it.sign_in()
        await it.it.services.users.change("ann@example.org", roles=["approver", "admin"], by="root")
        await it.sign_in(groups=["ops"])
        assert (await it.me())["roles"] == ["operator", "admin"]
        await it.it.services.users.change("ann@example.org", roles=["operator"], by="root")
        answer = await it.sign_in(groups=["nobody"])
        assert answer.status_code == 403
        assert "none of the groups of this account has a role here (its groups: nobody)" in answer.text
        assert (await it.browser.get("/api/v1/runs")).status_code == 403  # the browser that is still signed in


async def test_no_groups_claim_means_no_groups() -> None:
    """A provider leaves it out for people with very many groups. The page says so."""
    async with sso(APPROVERS) as it:
        await it.sign_in()
        del it.issuer.person["groups"]
        answer = await it.sign_in()
        assert answer.status_code == 403
        assert "told no groups" in answer.text
        user = await it.it.services.users.find("ann@example.org")
        assert user is not None
        assert (user.roles, user.groups) == ((), ())


async def test_what_the_id_token_leaves_out_is_asked_for() -> None:
    """But what is told of another person does not count."""
    async with sso(APPROVERS) as it:
        it.issuer.person, it.issuer.hidden = {"sub": "a1"}, it.issuer.person
        assert (await it.sign_in()).status_code == 200
        assert (await it.me())["roles"] == ["approver"]
        it.issuer.person = {"sub": "c3", "email": "bob@example.org"}
        del it.issuer.hidden["sub"]
        assert "e-mail address of this account is verified" in (await it.sign_in()).text  # it said so of Ann's
        it.issuer.hidden["sub"] = "b2"
        assert "tells of another person" in (await it.sign_in()).text


async def test_a_disabled_person_stays_out() -> None:
    """Whatever the provider says."""
    async with sso(APPROVERS) as it:
        await it.sign_in()
        await it.it.services.users.change("ann@example.org", disabled=True, by="root")
        assert "an admin disabled this user" in (await it.sign_in()).text
        assert await it.me() is None


async def test_new_keys_are_found() -> None:
    """What the provider publishes is kept, and read again when a signature fits none of its keys."""
    async with sso(APPROVERS) as it:
        await it.sign_in()
        await it.sign_in()
        assert it.issuer.asked.count("/keys") == it.issuer.asked.count("/.well-known/openid-configuration") == 1
        for kid in ("2", None):
            it.issuer.key = new_key(kid)
            assert (await it.sign_in()).status_code == 200
        assert it.issuer.asked.count("/keys") == 3


async def test_a_provider_may_want_the_secret_in_the_form() -> None:
    """And gets no scope that it does not know."""
    async with sso(APPROVERS) as it:
        it.issuer.about = {
            "token_endpoint_auth_methods_supported": ["client_secret_post"],
            "scopes_supported": ["openid", "email"],
        }
        assert "scope=openid+email&" in await it.leave()
        assert (await it.sign_in()).status_code == 200


@pytest.mark.parametrize(
    ("about", "told"),
    [
        ({"issuer": "https://evil.example"}, "calls itself"),
        ({"token_endpoint": "http://evil.example/token"}, "which is not https"),
        ({"jwks_uri": None}, "which is not https"),
        ({"padding": "x" * documents.MAX_RESPONSE_BYTES}, "larger than"),
    ],
    ids=["issuer", "plain", "missing", "large"],
)
async def test_a_provider_that_describes_itself_wrongly_is_not_used(about: dict[str, Any], told: str) -> None:
    """The page says what is wrong, and still has the form."""
    async with sso(APPROVERS) as it:
        it.issuer.about = about
        answer = await it.browser.get("/sign-in/sso")
        assert answer.status_code == 503
        assert told in answer.text
        assert 'name="password"' in answer.text


async def test_without_the_provider_passwords_and_links_still_work(monkeypatch: pytest.MonkeyPatch) -> None:
    """Whether it is gone, says nothing, or something else."""
    monkeypatch.setattr(documents, "RESPONSE_TIMEOUT_S", 0.05)
    async with sso(APPROVERS) as it:
        it.issuer.silent = True
        assert "no answer within 0.05 s" in (await it.browser.get("/sign-in/sso")).text
        it.issuer.silent = False
        monkeypatch.setattr(documents, "RESPONSE_TIMEOUT_S", 10.0)
        monkeypatch.setattr(Issuer, "answer", lambda *_: (502, b"<h1>Bad gateway</h1>"))
        assert "answered 502, but not with a JSON object" in (await it.browser.get("/sign-in/sso")).text
        it.issuer.listening.close()
        assert "cannot be reached" in (await it.browser.get("/sign-in/sso")).text
        await it.it.add_person("bob", "viewer", password=True)
        answer = await it.browser.post("/sign-in", data={"name": "bob", "password": PASSWORD}, headers=OURS)
        assert answer.status_code == 303


async def test_one_address_cannot_keep_the_provider_busy() -> None:
    """Whoever tries too often waits."""
    async with sso(APPROVERS) as it:
        it.it.app.state.authenticator.rate_limiter = RateLimiter(lambda: 0.0)
        answers = {(await it.browser.get("/sign-in/sso")).status_code for _ in range(61)}
        assert answers == {303, 429}
