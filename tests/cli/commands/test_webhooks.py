"""Webhooks from the terminal."""

import pytest

from tests.cli.conftest import Osp

URL = "https://ci.example.org/hooks"


@pytest.mark.slow
def test_a_webhook_is_added_listed_switched_and_removed(osp: Osp) -> None:
    """Its secret is the output of the first command, and nowhere else."""
    added = osp("webhook", "add", "ci", URL, "--event", "run.failed")
    assert (added.code, added.out.startswith("whsec_")) == (0, True)
    assert "its secret stays the same" in osp("webhook", "add", "ci", URL, "--event", "run.*").out
    assert osp("run", "flow.py:echo", "-q").code == 0
    [listed] = osp("webhook", "list", "--json").lines
    assert (listed["name"], listed["url"], listed["events"]) == ("ci", URL, ["run.*"])
    assert listed["oldestAt"] is not None
    assert osp("webhook", "off", "ci").out == "ci is off\n"
    assert "off: switched off by" in osp("webhook", "list").out
    said = osp("doctor")
    assert (said.code, "'osp webhook on ci'" in said.out) == (1, True)
    assert osp("webhook", "on", "ci", "--skip", "--json").json["oldestAt"] is None
    assert osp("webhook", "replay", "ci", "--since", "1h", "--json").json["oldestAt"] is not None
    assert osp("webhook", "rotate", "ci").out not in ("", added.out)
    assert osp("webhook", "remove", "ci").code == 0
    assert osp("webhook", "remove", "ci").code == 4


def test_a_test_message_says_why_it_was_not_accepted(osp: Osp, closed_port: int) -> None:
    """Exit code 1."""
    osp("webhook", "add", "ci", f"http://127.0.0.1:{closed_port}/", "--private")
    said = osp("webhook", "test", "ci")
    assert (said.code, said.out.startswith("ci: no answer (")) == (1, True)
    assert osp("webhook", "test", "none").code == 4


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (("ci", "http://ci.example.org"), "--private"),
        (("ci", URL, "--event", "run.fails"), "'run.fails' does not exist"),
        (("c/i", URL), "webhook name"),
    ],
)
def test_a_webhook_that_makes_no_sense_is_refused(osp: Osp, words: tuple[str, ...], told: str) -> None:
    """One line, and nothing is stored."""
    said = osp("webhook", "add", *words)
    assert (said.code, said.out, len(said.err.splitlines()), told in said.err) == (2, "", 1, True)
