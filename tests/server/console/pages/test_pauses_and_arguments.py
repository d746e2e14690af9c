"""Who may pause, and where the console finds arguments."""

from datetime import timedelta

import pytest

from tests.server.security.world import world

pytestmark = pytest.mark.slow


async def test_only_operators_pause_and_only_what_they_see():
    async with world() as made:
        await made.add_token("narrow", "operator", "operator", workflows=["guarded"])
        for person, kind, name, status in (
            ("viewer", "workflow", "guarded", 403),
            ("narrow", "queue", "default", 403),
            ("narrow", "workflow", "secluded", 404),
            ("narrow", "workflow", "guarded", 200),
        ):
            async with made.http(person) as http:
                assert (await http.post(f"/api/v1/{kind}s/{name}/pause")).status_code == status
                button = await http.post(f"/pauses/{kind}/{name}/resume?back=/workflows")
                assert button.status_code == (303 if status == 200 else status)
        assert button.headers["location"] == "/workflows?done=resumed"
        assert (await made.actions())[-2:] == ["workflow.pause", "workflow.resume"]


async def test_both_searches_find_arguments_in_a_stated_period():
    async with world() as made, made.http("viewer") as http:
        link = f'href="/runs/{await made.start("operator", "echoing", "order-4711")}"'
        for path in ("/find?q=order-4711", "/runs?arguments=order-4711"):
            page = (await http.get(path)).text
            assert all(text in page for text in (link, "value=order-4711", "last 24 hours"))
        await made.client.clock.advance(timedelta(days=2))
        pages = [(await http.get(f"/runs?arguments=4711&since={since}")).text for since in ("", "7d", "ever")]
        assert [link in page for page in pages] == [False, True, True]


async def test_a_limited_user_finds_no_arguments_of_other_workflows():
    async with world() as made:
        await made.start("operator", "secluded", "4711")
        await made.add_token("narrow", "operator", "operator", workflows=["guarded", "echoing"])
        async with made.http("narrow") as http:
            assert (await http.get("/api/v1/runs?arguments=4711")).json()["items"] == []
