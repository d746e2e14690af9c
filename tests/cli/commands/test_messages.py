"""Messages to runs, and receivers of webhooks, from the terminal."""

import asyncio
import io
from pathlib import Path

import pytest

from osprotocol._store.callback_urls import ADDRESS_SETTING
from tests.cli.conftest import Osp
from tests.services.opening import open_services


def start(osp: Osp, number: str) -> str:
    """A run that waits for the payment of an order; its id."""
    run_id = osp("run", "flow.py:deliver", number, "--detach").out.strip()
    assert osp("run", "flow.py:echo", "-q").code == 0  # which works on the other runs as well
    return run_id


@pytest.mark.slow
def test_a_message_reaches_the_runs_that_wait_for_its_key(osp: Osp) -> None:
    """The same id counts once, and a started run that comes to its wait later gets it too."""
    run_id = start(osp, "7")
    assert "message paid, key 7" in osp("show", run_id).out
    assert osp("send", "paid", "first", "--key", "7", "--id", "a").out == "1 run received the message\n"
    assert osp("send", "paid", "second", "--key", "7", "--id", "a", "--json").json == {"runs": 0}
    late = osp("run", "flow.py:deliver", "8", "--detach").out.strip()
    assert "no run is waiting for it yet" in osp("send", "paid", "early", "--key", "8").out
    osp("run", "flow.py:echo", "-q")
    assert [osp("show", one, "--json").json["result"] for one in (run_id, late)] == ["first", "early"]


def test_who_starts_a_run_learns_how_its_message_is_sent(osp: Osp) -> None:
    """`--no-wait` leaves it."""
    said = osp("run", "flow.py:deliver", "7", "--no-wait")
    assert said.code == 7
    assert said.err.endswith("is waiting for message 'paid'; send it with: osp send paid VALUE --key 7\n")


def test_a_message_to_one_run_must_fit(osp: Osp) -> None:
    """What the run cannot use is refused; a run that has ended takes none."""
    run_id = osp("run", "flow.py:deliver", "9", "--detach").out.strip()
    assert osp("send", "other", "5", "--run", run_id).code == 0
    osp("cancel", run_id, "--force")
    said = osp("send", "paid", "5", "--run", run_id)
    assert (said.code, len(said.err.splitlines())) == (5, 1)


@pytest.mark.parametrize(
    ("words", "code", "told"),
    [
        (("paid",), 2, "--key KEY"),
        (("paid", "--key", "7", "--run", "x"), 2, "--key KEY"),
        (("paid", "--run", "nowhere"), 4, "'nowhere'"),
        (("paid", "{", "--key", "7"), 2, "not JSON"),
        (("pa id", "--key", "7"), 2, "message name"),
    ],
)
def test_a_message_that_makes_no_sense_is_refused(osp: Osp, words: tuple[str, ...], code: int, told: str) -> None:
    """One line."""
    osp("run", "flow.py:echo")
    said = osp("send", *words)
    assert (said.code, len(said.err.splitlines()), told in said.err) == (code, 1, True)


def add(osp: Osp, monkeypatch: pytest.MonkeyPatch, secret: str, *words: str) -> tuple[int, str, str]:
    monkeypatch.setattr("sys.stdin", io.StringIO(secret))
    said = osp("receiver", "add", *words)
    return said.code, said.out, said.err


def test_the_path_of_a_receiver_has_the_prefix_of_the_server(osp: Osp, monkeypatch: pytest.MonkeyPatch) -> None:
    async def serve_once() -> None:
        services = await open_services(Path(".osp", "runs.db"))
        await services.settings.set(ADDRESS_SETTING, "https://example.com/ops")
        await services.engine.close()

    words = ("secret", "pay", "--scheme", "stripe", "--key", "id")
    assert add(osp, monkeypatch, *words)[1].startswith("/webhooks/pay ")
    asyncio.run(serve_once())
    assert add(osp, monkeypatch, *words)[1].startswith("/ops/webhooks/pay ")
    assert "/ops/webhooks/pay" in osp("receiver", "list").out.split()


def test_a_receiver_is_added_listed_and_removed(osp: Osp, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its secret is never shown."""
    stripe = ("pay", "--scheme", "stripe", "--key", "data.order")
    assert add(osp, monkeypatch, "whsec_hidden\n", *stripe)[0] == 0
    assert add(osp, monkeypatch, "hidden", "push", "--scheme", "github", "--start", "flow.py:echo")[0] == 0
    listed = osp("receiver", "list", "--json")
    assert listed.lines == [
        {"name": "pay", "scheme": "stripe", "key": "data.order", "workflow": None},
        {"name": "push", "scheme": "github", "key": None, "workflow": "echo"},
    ]
    assert "hidden" not in listed.out + osp("receiver", "list").out
    assert osp("receiver", "remove", "pay").code == 0
    assert osp("receiver", "remove", "pay").code == 4
    assert [one["name"] for one in osp("receiver", "list", "--json").lines] == ["push"]


@pytest.mark.parametrize(
    ("secret", "words", "told"),
    [
        ("s", ("shop", "--scheme", "none", "--key", "a"), "standard, stripe, github"),
        ("s", ("shop", "--scheme", "stripe"), "--key PATH"),
        ("s", ("shop", "--scheme", "stripe", "--key", "a", "--start", "echo"), "--key PATH"),
        ("", ("shop", "--scheme", "stripe", "--key", "a"), "secret is missing"),
        ("not base64", ("shop", "--key", "a"), "base64"),
        ("s", ("sh/op", "--scheme", "stripe", "--key", "a"), "receiver name"),
    ],
)
def test_a_receiver_that_makes_no_sense_is_refused(
    osp: Osp, monkeypatch: pytest.MonkeyPatch, secret: str, words: tuple[str, ...], told: str
) -> None:
    """One line, and nothing is stored."""
    code, out, err = add(osp, monkeypatch, secret, *words)
    assert (code, out, len(err.splitlines()), told in err) == (2, "", 1, True)
