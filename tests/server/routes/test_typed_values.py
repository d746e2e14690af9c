"""Values in a JSON body as people type them."""

from datetime import timedelta

from pydantic import BaseModel

from osprotocol import Context, workflow
from tests.server.security.world import world


class Plan(BaseModel):
    waits: list[timedelta | None]
    note: str | timedelta = ""


@workflow(name="typed.plan")
async def plan(ctx: Context, plan: Plan) -> list[Plan]:
    return [plan, await ctx.wait_for_input("And then?", Plan)]


async def test_a_duration_may_be_typed_in_an_input_and_an_answer_and_text_stays_text() -> None:
    given = {"waits": ["2h", "1h 30m", "P1D", None], "note": "2h"}
    async with world() as made, made.http("operator") as operator, made.http("approver") as approver:
        id = (await operator.post("/api/v1/runs", json={"workflow": plan.name, "input": given})).json()["id"]
        await made.client.clock.settle()
        assert (await approver.post(f"/api/v1/runs/{id}/respond", json={"value": given})).status_code == 200
        expected = Plan(waits=[timedelta(hours=2), timedelta(minutes=90), timedelta(days=1), None], note="2h")
        assert await (await made.client.get(id, plan)).result == [expected] * 2


async def test_a_text_that_is_no_duration_is_rejected() -> None:
    async with world() as made, made.http("operator") as http:
        answer = await http.post("/api/v1/runs", json={"workflow": plan.name, "input": {"waits": ["2h", "3M"]}})
        assert (answer.status_code, "waits[1]" in answer.text, "waits[0]" in answer.text) == (422, True, False)


async def test_a_role_may_have_any_letter_case() -> None:
    async with world() as made, made.http("admin") as http:
        assert (await http.post("/api/v1/users", json={"name": "ann", "roles": ["Admin"]})).json()["roles"] == ["admin"]


async def test_a_wrong_host_is_told_both_options() -> None:
    async with world() as made, made.http() as http:
        text = (await http.get("/healthz", headers={"Host": "runs.example.org"})).text
        assert ("--public-url" in text, "--allow-host" in text) == (True, True)
