"""People whom a reverse proxy signs in: from where it is believed, and what ends their session."""

import pytest

from osprotocol.errors import InvalidOptionError
from osprotocol.server.settings import ServerSettings
from tests.server.security.world import OURS, World, world
from tests.server.sso.proxy import ANN, PROXY, behind


async def name_of(it: World, address: str, headers: dict[str, str] | list[tuple[str, str]]) -> str | None:
    """Who is signed in after opening the sign-in page."""
    async with it.http(address=address) as browser:
        browser.headers.update(headers)
        await browser.get("/sign-in")
        answer = await browser.get("/api/v1/me")
        return str(answer.json()["name"]) if answer.status_code == 200 else None


async def test_the_proxy_signs_people_in() -> None:
    """They get a session like everybody, whose changes need the token of its pages."""
    async with world(behind()) as it, it.http(address=PROXY) as browser:
        browser.headers.update(ANN)
        first = await browser.get("/runs")
        assert first.headers["location"] == "/sign-in?next=/runs"
        answer = await browser.get(first.headers["location"])
        assert answer.status_code == 200
        assert (await browser.get(answer.headers["refresh"][7:])).headers["location"] == "/runs"
        me = (await browser.get("/api/v1/me")).json()
        assert (me["name"], me["roles"], me["via"]) == ("ann", ["viewer", "approver"], "session")
        assert (await browser.post("/settings/theme", data={"theme": "dark"}, headers=OURS)).status_code == 403
        form = {"theme": "dark", "csrf": await it.csrf(browser)}
        assert (await browser.post("/settings/theme", data=form, headers=OURS)).status_code == 303
        user = await it.services.users.find("ann")
        assert user is not None
        assert user.groups == ("dev", "finance")


@pytest.mark.parametrize("address", ["10.0.0.8", "127.0.0.1", "::1", "unknown"])
async def test_headers_from_elsewhere_are_ignored(address: str) -> None:
    """Everybody can write them."""
    async with world(behind()) as it:
        assert await name_of(it, address, ANN) is None
        assert await it.services.users.find("ann") is None


@pytest.mark.parametrize("address", ["10.0.0.8", "::ffff:10.0.0.8", "fd00::1"])
async def test_a_proxy_may_be_a_network(address: str) -> None:
    """That of its containers, for example."""
    async with world(behind("10.0.0.0/24", "fd00::/64")) as it:
        assert await name_of(it, address, ANN) == "ann"


async def test_another_name_ends_the_session() -> None:
    """The next page belongs to the other person; streams and forms of the first one do not go on."""
    async with world(behind()) as it, it.http(address=PROXY) as browser:
        browser.headers.update(ANN)
        await browser.get("/sign-in")
        secret = browser.cookies["osp_session_8321"]
        browser.headers["Remote-User"] = "bob"
        assert (await browser.get("/api/v1/me")).status_code == 401
        assert await it.services.sessions.find(secret) is None
        await browser.get("/sign-in")
        assert (await browser.get("/api/v1/me")).json()["name"] == "bob"


async def test_a_page_without_the_header_keeps_the_session() -> None:
    """Some paths are not guarded by every proxy."""
    async with world(behind()) as it, it.http(address=PROXY) as browser:
        await browser.get("/sign-in", headers=ANN)
        assert (await browser.get("/api/v1/me")).json()["name"] == "ann"


async def test_a_header_that_comes_twice_counts_as_none(caplog: pytest.LogCaptureFixture) -> None:
    """One of them is the client's own."""
    async with world(behind()) as it:
        assert await name_of(it, PROXY, [("Remote-User", "admin"), ("Remote-User", "ann")]) is None
        assert "ignored the header Remote-User, which came 2 times" in caplog.text
        twice = [("Remote-User", "ann"), ("Remote-Groups", "finance"), ("Remote-Groups", "dev")]
        assert await name_of(it, PROXY, twice) == "ann"
        user = await it.services.users.find("ann")
        assert user is not None
        assert (user.roles, user.groups) == (("viewer",), ())


async def test_a_name_does_not_become_an_existing_person() -> None:
    """Until an admin says so."""
    async with world(behind()) as it, it.http(address=PROXY) as browser:
        answer = await browser.get("/sign-in", headers={"Remote-User": "admin"})
        assert answer.status_code == 403
        assert "osp user change admin --account admin" in answer.text
        await it.services.users.change("admin", account="admin", by="root")
        assert await name_of(it, PROXY, {"Remote-User": "admin"}) == "admin"


async def test_tokens_work_through_the_proxy_and_its_own_password_is_not_ours() -> None:
    """A proxy may pass on the header with which people signed in to it."""
    async with world(behind()) as it, it.http("operator", address=PROXY) as program:
        program.headers.update(ANN)
        assert (await program.get("/api/v1/me")).json()["name"] == "operator"
        assert await name_of(it, PROXY, {**ANN, "Authorization": "Basic YW5uOng="}) == "ann"


async def test_a_browser_without_cookies_is_not_sent_in_circles() -> None:
    """The page says what is wrong."""
    async with world(behind()) as it, it.http(address=PROXY) as browser:
        answer = await browser.get("/sign-in", headers=ANN)
        browser.cookies.clear()
        answer = await browser.get(answer.headers["refresh"][7:], headers=ANN)
        assert answer.status_code == 401
        assert "did not keep the cookie" in answer.text


async def test_names_are_read_as_proxies_write_them() -> None:
    """In UTF-8, and groups with either separator."""
    async with world(behind()) as it:
        headers = [(b"Remote-User", "jörg".encode()), (b"Remote-Groups", b"dev|finance")]
        assert await name_of(it, PROXY, headers) == "jörg"  # type: ignore[arg-type]
        user = await it.services.users.find("jörg")
        assert user is not None
        assert user.roles == ("viewer", "approver")


@pytest.mark.parametrize("source", ["0.0.0.0/0", "::/0", "proxy.example.org", "10.0.0.7/24"])
async def test_a_source_is_an_address_or_a_network(source: str) -> None:
    """And never everybody."""
    with pytest.raises(InvalidOptionError, match="--proxy-from"):
        async with world(behind(source)):
            pass


@pytest.mark.parametrize(("peer", "logged"), [("172.18.0.1", "192.0.2.9"), ("10.0.0.1", "10.0.0.1")])
async def test_only_a_named_proxy_can_report_the_address_of_a_client(peer: str, logged: str) -> None:
    async with world(ServerSettings(proxy_from=("172.16.0.0/12",))) as it:
        headers = OURS | {"X-Forwarded-For": "192.0.2.1, 192.0.2.9"}
        await it.http(address=peer).post("/sign-in", data={"name": "admin", "password": "outdated"}, headers=headers)
        assert logged in str(await it.services.audit_log.entries(limit=1))
