"""Large values over HTTP: who may sends one, and reads all of it at an address of its own."""

import json

import pytest

from osprotocol._values.redaction import MASK
from osprotocol.server.http.middleware import BODY_BYTES
from tests.server.routes.samples import API, call
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow

TOKEN = "ghp_" + "a1B2" * 9
PAGE = "é" * 100_000


async def echo(made: World, value: object) -> dict[str, object]:
    """A run that gives its input back, when it has ended."""
    answer = await call(made, "operator", "POST", "/runs", json={"workflow": "api-echo", "input": {"value": value}})
    assert answer.status_code == 201, answer.text
    await made.client.clock.settle()
    found: dict[str, object] = (await call(made, "operator", "GET", f"/runs/{answer.json()['id']}")).json()
    return found


async def test_a_run_takes_and_gives_two_megabytes() -> None:
    """Its state has a preview; the result comes whole from its own address."""
    async with world() as made:
        run = await echo(made, "x" * 2_000_000)
        large = run["large"]
        assert isinstance(large, dict)
        assert large["size"] == 2_000_002
        assert run["result"] == "x" * 511
        answer = await call(made, "operator", "GET", f"/runs/{run['id']}/values/{large['digest']}")
        assert answer.headers["content-type"] == "application/json"
        assert answer.json() == "x" * 2_000_000


async def test_a_viewer_sees_only_the_beginning_of_a_result_over_1_mib() -> None:
    """What is secret in it cannot be found in parts."""
    async with world() as made:
        run = await echo(made, {"password": "hunter2", "page": PAGE * 6})
        seen = (await call(made, "viewer", "GET", f"/runs/{run['id']}")).json()
        assert seen["result"]["password"] == MASK
        answer = await call(made, "viewer", "GET", f"/runs/{run['id']}/values/{seen['large']['digest']}")
        assert (answer.status_code, answer.json()["code"]) == (403, "not-permitted")


async def test_tokens_are_blacked_out_as_in_events() -> None:
    """In an input, not in a result; wherever they are."""
    async with world() as made:
        run = await echo(made, [PAGE, TOKEN, PAGE])
        [first] = (await call(made, "operator", "GET", f"/runs/{run['id']}/events?limit=1")).json()["items"]
        path = f"/runs/{run['id']}/values"
        given = (await call(made, "operator", "GET", f"{path}/{first['large']['digest']}")).json()
        assert given["value"] == [PAGE, MASK, PAGE]
        assert isinstance(run["large"], dict)
        assert (await call(made, "operator", "GET", f"{path}/{run['large']['digest']}")).json() == [PAGE, TOKEN, PAGE]


async def test_a_run_has_only_its_own_values() -> None:
    """That of another one is not found."""
    async with world() as made:
        run, other = await echo(made, PAGE), await echo(made, "small")
        assert isinstance(run["large"], dict)
        answer = await call(made, "operator", "GET", f"/runs/{other['id']}/values/{run['large']['digest']}")
        assert (answer.status_code, answer.json()["code"]) == (404, "value-not-found")


async def test_only_who_gives_values_may_send_much() -> None:
    """Everybody else is refused before the body is read."""
    body = json.dumps({"workflow": "api-echo", "input": "x" * BODY_BYTES}).encode()
    async with world() as made:
        for person, status in (("viewer", 413), (None, 413), ("operator", 201)):
            async with made.http(person) as http:
                answer = await http.post(f"{API}/runs", content=body, headers={"Content-Type": "application/json"})
                assert answer.status_code == status, person


async def started_in_stream(made, person, run, **headers):
    headers["Accept"] = "text/event-stream"
    answer = await call(made, person, "GET", f"/runs/{run['id']}/events", headers=headers)
    return json.loads(next(line for line in answer.text.split("\n") if line.startswith("data: "))[6:])


async def test_a_result_of_up_to_1_mib_is_whole_with_its_size_beside_it():
    async with world() as made:
        run = await echo(made, PAGE)
        assert (run["result"], run["large"]["size"]) == (PAGE, 200_002)


@pytest.mark.parametrize(("person", "password"), [("operator", "hunter2"), ("viewer", MASK)])
async def test_whole_values_in_pages_and_streams_are_redacted_beyond_their_preview(person, password):
    async with world() as made:
        run = await echo(made, {"page": PAGE, "note": TOKEN, "password": "hunter2"})
        listed = (await call(made, person, "GET", f"/runs/{run['id']}/events")).json()["items"][0]
        assert listed["data"]["input"]["value"] == {"page": PAGE, "note": MASK, "password": password}
        assert await started_in_stream(made, person, run) == listed


async def test_a_viewer_gets_a_whole_result_without_its_secrets():
    async with world() as made:
        run = await echo(made, {"page": PAGE, "password": "hunter2"})
        seen = (await call(made, "viewer", "GET", f"/runs/{run['id']}")).json()
        assert seen["result"] == {"page": PAGE, "password": MASK}


async def test_a_viewer_cannot_download_an_input():
    async with world() as made:
        run = await echo(made, PAGE)
        digest = (await started_in_stream(made, "viewer", run))["large"]["digest"]
        assert (await call(made, "viewer", "GET", f"/runs/{run['id']}/values/{digest}")).status_code == 403


async def test_a_stream_sends_previews_to_a_caller_that_prefers_them():
    async with world() as made:
        event = await started_in_stream(made, "operator", await echo(made, PAGE), Prefer="return=minimal")
        assert len(event["data"]["input"]["value"]) < 512


async def test_a_page_of_events_ends_at_16_mib_and_the_next_one_has_the_rest():
    async with world() as made:
        for _ in range(9):
            await echo(made, "x" * 1_000_000)
        first = (await call(made, "operator", "GET", "/events")).json()
        second = (await call(made, "operator", "GET", f"/events?after={first['nextCursor']}")).json()
        assert [sum(1 for event in page["items"] if event["large"]) for page in (first, second)] == [16, 2]
