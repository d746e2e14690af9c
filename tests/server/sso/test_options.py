"""The options of `osp serve` for single sign-on, and what is refused before anything listens."""

from dataclasses import replace
from pathlib import Path

import pytest

from osprotocol.cli.commands.sso import sso_settings
from osprotocol.cli.exits import CommandError
from osprotocol.errors import InvalidOptionError
from osprotocol.server.settings import ProviderSettings, ProxySettings, ServerSettings
from osprotocol.server.sso.single_sign_on import check_sso_settings
from osprotocol.server.start_checks import check_start
from tests.services.opening import opened

PROVIDER = ProviderSettings("https://id.example.org", "osp", "secret")
PROXY = ProxySettings("Remote-User", None, ("10.0.0.7",))
GOOD = ServerSettings(public_url="https://runs.example.org", provider=PROVIDER, group_roles=(("viewer", None),))


def read(
    sso: str | None = None,
    client: str | None = None,
    role: list[str] | None = None,
    user: str | None = None,
    source: list[str] | None = None,
) -> ServerSettings:
    return ServerSettings(**sso_settings(sso, client, "groups", role, user, None, source))


def test_options_become_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The secret comes from the environment or a file, and is shown nowhere."""
    (tmp_path / "secret").write_text("s3cret\n")
    monkeypatch.setenv("OSP_SSO_SECRET_FILE", str(tmp_path / "secret"))
    found = read("https://id.example.org", "osp", ["approver=finance", "viewer", "admin=a=b"])
    assert found.provider == replace(PROVIDER, secret="s3cret")
    assert found.group_roles == (("approver", "finance"), ("viewer", None), ("admin", "a=b"))
    assert "s3cret" not in repr(found)
    monkeypatch.setenv("OSP_SSO_SECRET", "other")
    assert read("https://id.example.org", "osp").provider == replace(PROVIDER, secret="other")
    assert read(user="Remote-User", source=["10.0.0.7"]).proxy == PROXY
    assert read() == ServerSettings()


def test_what_is_missing_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    """With the option or variable to set."""
    with pytest.raises(CommandError, match="set OSP_SSO_SECRET"):
        read("https://id.example.org", "osp")
    monkeypatch.setenv("OSP_SSO_SECRET_FILE", "nowhere")
    with pytest.raises(CommandError, match="OSP_SSO_SECRET_FILE: cannot read nowhere"):
        read("https://id.example.org", "osp")
    for issuer, client in (("https://id.example.org", None), (None, "osp")):
        with pytest.raises(CommandError, match="--sso and --sso-client must be used together"):
            read(issuer, client)
    with pytest.raises(CommandError, match="needs --proxy-user"):
        sso_settings(None, None, "groups", None, None, "Remote-Groups", None)


def test_a_proxy_can_be_named_although_it_signs_nobody_in() -> None:
    assert read(source=["10.0.0.7"]) == ServerSettings(proxy_from=("10.0.0.7",))


@pytest.mark.parametrize(
    ("settings", "told"),
    [
        (replace(GOOD, proxy=PROXY), "--sso: cannot be used together"),
        (replace(GOOD, provider=None), "--sso-role: needs --sso"),
        (replace(GOOD, group_roles=(("boss", "x"),)), "'boss' is not a role; roles are viewer, operator"),
        (replace(GOOD, public_url=None), "--sso: needs --public-url"),
        (replace(GOOD, provider=replace(PROVIDER, issuer="http://id.example.org")), "use the https address"),
        (replace(GOOD, provider=replace(PROVIDER, issuer="id.example.org")), "use the https address"),
        (ServerSettings(proxy=replace(PROXY, user="Remote User")), "--proxy-user: 'Remote User' is not the name"),
        (ServerSettings(proxy=replace(PROXY, groups="")), "--proxy-groups: '' is not the name"),
        (ServerSettings(proxy=replace(PROXY, sources=())), "needs --proxy-from"),
    ],
    ids=range(9),
)
def test_settings_that_cannot_work_are_refused(settings: ServerSettings, told: str) -> None:
    """Before anything listens."""
    with pytest.raises(InvalidOptionError, match=told):
        check_sso_settings(settings)


async def test_no_user_is_needed_where_a_company_has_them(tmp_path: Path) -> None:
    """A server that others reach starts with an empty database."""
    async with opened(tmp_path) as services:
        for settings in (GOOD, replace(GOOD, provider=None, proxy=PROXY)):
            assert await check_start(replace(settings, host="0.0.0.0"), services) == []
        with pytest.raises(InvalidOptionError, match="no user can sign in yet"):
            await check_start(ServerSettings(host="0.0.0.0"), services)
