"""`osp reassign`, and what the other commands say about a person who has left."""

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, testing, workflow
from osprotocol._services.services import Services
from tests.cli.conftest import Osp
from tests.served import Served

pytestmark = pytest.mark.slow


async def _pay(ctx: Context, who: dict[str, Any]) -> None:
    await ctx.wait_for_approval("Pay?", **who)


@pytest.fixture
def requests(osp: Osp) -> list[str]:
    """Two requests to ann; bob may not answer the second."""
    for name in ("ann", "bob", "cy"):
        osp("user", "add", name, "--role", "approver")
    Path("pay.py").write_text(
        "from osprotocol import Context, workflow\n"
        "@workflow\n"
        "async def pay(ctx: Context, without: str) -> None:\n"
        "    await ctx.wait_for_approval('Pay?', approvers=['ann'], not_by=[without])\n"
    )
    for without in ("cy", "bob"):
        osp("run", "pay.py:pay", without, "--no-wait", "--quiet")
    return [one["id"] for one in osp("inbox", "--json").lines]


def test_disabling_lists_what_it_strands_and_doctor_fails(osp: Osp, requests: list[str]) -> None:
    said = osp("user", "disable", "ann")
    assert [line.split()[0] for line in said.out.splitlines()] == ["ann", *requests]
    assert "osp reassign ann NEW" in said.err
    doctor = osp("doctor")
    assert (doctor.code, "nobody can give one (ann is disabled)" in doctor.out) == (1, True)


def test_nothing_is_handed_on_for_a_disabled_person(osp: Osp, requests: list[str]) -> None:
    osp("user", "disable", "ann")
    for words in (("delegate", requests[0], "bob"), ("away", "--deputy", "bob", "--until", "7d")):
        said = osp(*words, "--by", "ann")
        assert (said.code != 0, said.out, "ann is disabled" in said.err) == (True, "", True)


def test_an_error_names_the_new_person_as_the_help_does(osp: Osp, requests: list[str]) -> None:
    assert osp("delegate", requests[0], "ann", "--by", "ann").err == "osp: NAME: must be another person\n"
    said = osp("reassign", "ann", "ann", "--json")
    assert (said.code, json.loads(said.err)) == (
        2,
        {"code": "invalid-option", "message": "NEW: must be another person"},
    )


def test_a_token_for_a_disabled_person_comes_with_a_warning(osp: Osp) -> None:
    osp("user", "add", "ann")
    osp("user", "disable", "ann")
    assert "ann is disabled, so the token works only after" in osp("token", "create", "--user", "ann").err


def test_reassign_fails_while_a_request_is_left(osp: Osp, requests: list[str]) -> None:
    osp("user", "disable", "ann")
    said = osp("reassign", "ann", "bob")
    assert said.code == 5
    assert said.out.splitlines() == [
        f"{requests[0]}: bob answers for ann",
        f"{requests[1]}: not reassigned: bob may not answer this; another person must",
    ]
    assert osp("reassign", "ann", "cy", requests[1].rpartition("-")[0]).code == 0
    assert osp("doctor").code == 0
    assert osp("approve", requests[0], "--by", "bob").out == f"{requests[0]} approved\n"


async def test_reassign_works_against_a_server(osp: Osp, monkeypatch: pytest.MonkeyPatch) -> None:
    pay = workflow(name="pay-remotely")(_pay)
    async with testing.connect(autojump=False) as client, Served(client) as served:
        engine: Any = client._engine
        await Services(engine.database).users.add("bob", ["approver"], by="tests")
        await pay.start({"approvers": ["ann"]})
        await client.clock.settle()
        monkeypatch.setenv("OSP_TOKEN", (await served.token_of("boss")).secret)
        said = await asyncio.to_thread(osp, "--url", served.url, "reassign", "ann", "bob", "--json")
        assert [one["outcome"] for one in said.lines] == ["reassigned"]
        assert len((await client.requests(person="bob")).items) == 1
