"""Addresses for notifications from the terminal, and channels from the environment."""

from pathlib import Path

import pytest

from tests.cli.conftest import Osp

pytestmark = pytest.mark.slow

MAIL = "smtp://ann:hunter2@127.0.0.1:{port}?from=runs@example.org"


@pytest.fixture
def mail(monkeypatch: pytest.MonkeyPatch, closed_port: int) -> None:
    """A mail server at which nobody listens."""
    monkeypatch.setenv("OSP_CHANNEL_MAIL", MAIL.format(port=closed_port))
    monkeypatch.setenv("OSP_CHANNEL_PHONE", f"ntfy://127.0.0.1:{closed_port}/{{to}}")


def test_addresses_are_chosen_listed_and_removed(osp: Osp, mail: None) -> None:
    """In the notation in which they are shown."""
    assert osp("user", "add", "ann", "--role", "approver", "--reach", "mail=ann@example.org").code == 0
    said = osp("reach", "ann", "phone=ann-9f2k", "mail=ann@example.org:10m", "--outcomes")
    assert said.out == "ann gets notifications and results of runs at phone=ann-9f2k, mail=ann@example.org:10m\n"
    assert osp("reach", "@finance", "mail=team@example.org").code == 0
    assert [one["owner"] for one in osp("reach", "--json").lines] == ["@finance", "ann"]
    assert osp("reach").out.splitlines()[1] == "ann\tphone=ann-9f2k, mail=ann@example.org:10m\t"
    assert osp("reach", "ann", "--remove").out == "ann gets no notifications\n"


def test_a_shell_with_fewer_channels_removes_none(osp: Osp, mail: None, monkeypatch: pytest.MonkeyPatch) -> None:
    osp("user", "add", "ann", "--reach", "phone=ann-9f2k")
    monkeypatch.delenv("OSP_CHANNEL_PHONE")
    assert osp("reach", "ann", "mail=ann@example.org", "--json").json["channels"] == ["mail", "phone"]


def test_a_changed_channel_is_usable_before_the_server_restarts(
    osp: Osp, mail: None, monkeypatch: pytest.MonkeyPatch, closed_port: int
) -> None:
    osp("user", "add", "ann", "--reach", "phone=ann-9f2k")
    monkeypatch.setenv("OSP_CHANNEL_PHONE", f"ntfy://127.0.0.1:{closed_port}/team")
    assert osp("reach", "ann", "phone").code == 0


def test_a_test_says_why_nothing_arrived(osp: Osp, mail: None) -> None:
    """Exit code 1."""
    osp("user", "add", "ann", "--reach", "mail=ann@example.org")
    said = osp("reach", "ann", "--test")
    assert (said.code, "Connection refused" in said.out, "hunter2" in said.out + said.err) == (1, True, False)


def test_doctor_names_approvers_without_an_address(osp: Osp, mail: None) -> None:
    """As long as there are channels."""
    osp("user", "add", "ann", "--role", "approver", "--reach", "mail=ann@example.org")
    osp("user", "add", "bo", "--role", "approver")
    told = "no address for bo, requests without approvers (*); 'osp reach WHO mail=ADDRESS' adds one"
    assert told in osp("doctor").out


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (("ann", "mial=ann@example.org"), "'mial' does not exist; channels are mail, phone"),
        (("ann", "mail=ann"), "use an e-mail address"),
        (("ann", "phone=../admin"), "use letters, digits and @ . _ + # -"),
        (("ann", "phone=.."), "use letters, digits and @ . _ + # -"),
        (("ann", "mail=ann@example.org:soon"), "is not a duration"),
        (("ann", "--remove", "mail=ann@example.org"), "--remove takes no addresses"),
        (("--test",), "name a user"),
    ],
)
def test_what_cannot_be_an_address_is_refused(osp: Osp, mail: None, words: tuple[str, ...], told: str) -> None:
    """One line, and nothing is stored."""
    osp("user", "add", "ann")
    said = osp("reach", *words)
    assert (said.code, said.out, len(said.err.splitlines()), told in said.err) == (2, "", 1, True)


def test_a_channel_can_be_in_a_file(osp: Osp, monkeypatch: pytest.MonkeyPatch, folder: Path, closed_port: int) -> None:
    """A container gets its secrets like that."""
    (folder / "secret").write_text(MAIL.format(port=closed_port) + "\n")
    monkeypatch.setenv("OSP_CHANNEL_TEAM_MAIL_FILE", str(folder / "secret"))
    assert osp("user", "add", "ann", "--reach", "team-mail=ann@example.org").code == 0


def test_slack_takes_the_ids_of_members_and_channels(osp: Osp, monkeypatch: pytest.MonkeyPatch, folder: Path) -> None:
    """Its tokens can be in files, too."""
    (folder / "bot").write_text("xoxb-1\n")
    monkeypatch.setenv("OSP_SLACK_BOT_FILE", str(folder / "bot"))
    monkeypatch.setenv("OSP_SLACK_APP", "xapp-1")
    assert osp("user", "add", "ann", "--reach", "slack=U012AB3CD").code == 0
    assert osp("reach", "@finance", "slack=C034EF5GH").out == "@finance gets notifications at slack=C034EF5GH\n"
    assert "use the ID of a member or channel, such as U012AB3CD" in osp("reach", "@finance", "slack=ann").err


@pytest.mark.parametrize(
    ("variables", "told"),
    [
        ({"OSP_CHANNEL_MAIL": "hunter2"}, "OSP_CHANNEL_MAIL is not a URL"),
        ({"OSP_CHANNEL_MAIL_FILE": "no-such-file"}, "OSP_CHANNEL_MAIL_FILE: cannot read no-such-file"),
        ({"OSP_CHANNEL_MAIL": MAIL, "OSP_CHANNEL_MAIL_FILE": "secret"}, "configure the same channel"),
        ({"OSP_CHANNEL_MAIL": "smtp://hunter2"}, "OSP_CHANNEL_MAIL: has no sender"),
        ({"OSP_CHANNEL_CHAT": "nosuch://hunter2"}, "OSP_CHANNEL_CHAT: is not a URL that Apprise knows"),
        ({"OSP_SLACK_BOT": "hunter2"}, "OSP_SLACK_BOT is not a token that begins with xoxb-"),
        ({"OSP_SLACK_BOT": "xoxb-hunter2"}, "votes in Slack also need OSP_SLACK_APP, the token that begins with xapp-"),
        ({"OSP_SLACK_BOT_FILE": "no-such-file"}, "OSP_SLACK_BOT_FILE: cannot read no-such-file"),
        (
            {"OSP_SLACK_BOT": "xoxb-hunter2", "OSP_SLACK_APP": "xapp-1", "OSP_CHANNEL_SLACK": "ntfy://localhost/{to}"},
            "OSP_SLACK_BOT and OSP_CHANNEL_SLACK configure the same channel",
        ),
    ],
)
def test_a_server_with_a_wrong_channel_does_not_start(
    osp: Osp, monkeypatch: pytest.MonkeyPatch, folder: Path, variables: dict[str, str], told: str
) -> None:
    """The error names the variable, and not what is in it."""
    (folder / "secret").write_text(MAIL)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    said = osp("serve", "--port", "0")
    assert (said.code, told in said.err, "hunter2" in said.err) == (2, True, False)


def test_problems_can_be_added_to_new_or_current_addresses(osp: Osp, mail: None) -> None:
    osp("user", "add", "ann", "--reach", "mail=ann@example.org")
    assert osp("reach", "ann", "--problems").out == "ann gets notifications and problems at mail=ann@example.org\n"
    assert osp("reach", "@ops", "phone=pager", "--problems", "--json").json["addresses"][0]["problems"] is True
    assert "has no address" in osp("reach", "@nobody", "--problems").err


@pytest.mark.parametrize("flag", ["--problems", "--outcomes"])
def test_a_new_address_says_which_subscription_it_ends(osp, mail, flag):
    osp("user", "add", "ann", "--role", "operator")
    osp("reach", "ann", "mail=old@example.org", flag)
    assert "no longer" not in osp("reach", "ann", "mail=new@example.org", flag).err
    assert f"repeat this command with {flag}\n" in osp("reach", "ann", "mail=newer@example.org").err
