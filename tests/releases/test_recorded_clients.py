"""Today's server against the recorded requests and reply schemas of released clients. It needs no git history."""

import json
import runpy
import uuid
from contextlib import asynccontextmanager

import httpx2
import jsonschema
import pytest

from osprotocol import testing
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.http import old_clients
from osprotocol.server.http.old_clients import FIRST, SECOND
from osprotocol.workflow import known_workflows
from tests.releases import catalog, clients
from tests.served import Served

STRICT = (FIRST, SECOND)
START = "POST /api/v1/runs"


@pytest.fixture(autouse=True)
def workflows():
    known = dict(known_workflows())
    known_workflows().clear()
    runpy.run_path(str(clients.REMOTE / "flows.py"))
    yield
    known_workflows().clear()
    known_workflows().update(known)


class Site:
    """Today's server, and a caller that sends what a release sent."""

    def __init__(self, backend, served, http, release):
        self.backend, self.served, self.http, self.recorded = backend, served, http, clients.recorded(release)

    async def connect(self, name="ann", roles=("operator", "approver")):
        """Begin as a new client does."""
        self.http.cookies.clear()
        self.http.headers = self.recorded["requests"]["GET /api/v1/me"]["headers"]
        self.http.headers["Authorization"] = f"Bearer {(await self.served.token_of(name, roles)).secret}"
        await self.get("/me")

    async def run(self, workflow, *arguments):
        """The path of a run that somebody else started."""
        execution = await self.backend.start(known_workflows()[workflow], *arguments)
        await self.backend.clock.settle()
        return f"/runs/{execution.id}"

    async def get(self, path):
        return (await self.http.get(path)).json()

    async def post(self, path, body):
        reply = await self.http.post(path, json=body, headers={"Idempotency-Key": uuid.uuid4().hex})
        await self.backend.clock.settle()
        return reply.json()

    async def start(self, **changes):
        return "/runs/" + (await self.post("/runs", self.body_of(START) | changes))["id"]

    def body_of(self, request):
        return json.loads(self.recorded["requests"][request]["body"])

    async def check(self, model, path):
        """Read a path as the release does: only unknown fields at the top level are ignored."""
        models, reply = self.recorded["models"], await self.get(path)
        schema = models[model] | {"additionalProperties": True, "$defs": models}
        items = reply.get("items", [reply])
        assert items
        for item in items:
            jsonschema.Draft202012Validator(schema).validate(item)


@asynccontextmanager
async def site(release):
    async with (
        testing.connect() as backend,
        Served(backend) as served,
        httpx2.AsyncClient(base_url=f"{served.url}/api/v1", trust_env=False, timeout=None) as http,
    ):
        made = Site(backend, served, http, release)
        await made.connect()
        yield made


@pytest.mark.slow
@pytest.mark.parametrize("release", STRICT)
async def test_a_client_that_started_a_run_can_read_every_reply(release):
    async with site(release) as s:
        runs = [await s.start(), await s.run("letters", 70_000), await s.run("listens"), await s.run("asks")]
        await s.post(f"{runs[-1]}/approve", {})
        await s.post(f"{runs[-1]}/respond", {"value": "r" * 70_000})
        runs.append(await s.run("asks"))
        await s.post(f"{runs[-1]}/cancel", {})
        for run in runs:
            await s.check("RunSnapshot", run)
            await s.check("StepRecord", f"{run}/steps")
        paths = {"RunSnapshot": "/runs", "Request": "/requests?open=all", "Statistics": "/statistics", "Me": "/me"}
        for model, path in (paths | {"WorkerInfo": "/workers", "WorkflowInfo": "/workflows"}).items():
            await s.check(model, path)


@pytest.mark.parametrize("release", STRICT)
async def test_a_client_of_unknown_release_can_list_runs_and_read_votes(release):
    async with site(release) as s:
        await s.run("fails")
        await s.post(f"{await s.run('asks')}/approve", {})
        await s.check("RunSnapshot", "/runs")
        await s.check("Request", "/requests?open=all")


async def test_a_client_of_unknown_release_gets_the_traceback_as_62416b8_did():
    async with site(SECOND) as s:
        assert "card declined" in (await s.get(await s.run("fails")))["error"]["traceback"]


@pytest.mark.parametrize("release", STRICT)
@pytest.mark.parametrize("path", ["/runs", "/runs/run/retry", "/runs/run/requests"])
async def test_a_start_retry_or_gate_reveals_the_release_of_later_clients_with_that_token(release, path):
    async with site(release) as s:
        failed = await s.run("fails")
        await s.post(path.replace("/runs/run", failed), s.body_of(f"POST /api/v1{path}"))
        await s.connect()
        assert ("traceback" in (await s.get(failed))["error"]) == (release == SECOND)


async def test_a_client_keeps_its_release_when_another_one_shares_its_token():
    async with site(FIRST) as s:
        failed = await s.start()
        cookies, s.recorded = dict(s.http.cookies), clients.recorded(SECOND)
        await s.connect()
        await s.start()
        s.http.cookies = cookies
        assert "traceback" not in (await s.get(failed))["error"]


async def test_an_operator_can_state_the_release_of_a_token_that_only_reads():
    async with site(FIRST) as s:
        await s.connect("vera", ("viewer",))
        await s.http.get("/me", headers={"User-Agent": "osprotocol/376b92e", "Accept": "*/*"})
        await s.connect("vera")
        await s.check("RunSnapshot", await s.run("fails"))


async def test_a_client_that_connected_before_the_upgrade_is_recognized():
    async with site(FIRST) as s:
        run = await s.run("asks")
        s.http.cookies.clear()
        await s.get(f"{run}/logs?newest=true&limit=200")
        await s.check("RunSnapshot", run)


@pytest.mark.parametrize("headers", [{"User-Agent": "curl/8.5"}, {"User-Agent": "osprotocol/0.2.0"}, {"Accept": "*/*"}])
async def test_other_callers_with_the_token_of_an_old_client_get_every_field(headers):
    async with site(FIRST) as s:
        assert "traceback" in (await s.http.get(await s.start(), headers=headers)).json()["error"]


async def test_a_users_own_code_with_the_same_headers_gets_every_field():
    async with site(FIRST) as s:
        s.http.cookies.clear()
        assert "key" in (await s.get(await s.run("asks")))["waitingOn"][0]


async def test_the_input_of_376b92e_is_bare_even_if_it_could_be_named():
    async with site(FIRST) as s:
        given = {"data": {"error": {"traceback": None}}}
        run = await s.start(workflow="echo", input=given)
        assert (await s.get(run))["result"] == (await s.get(f"{run}/events"))["items"][0]["data"]["input"] == given


async def test_a_retry_policy_of_376b92e_has_no_longest_delay_by_default():
    async with site(FIRST) as s:
        retry = {"attempts": 2, "delayMs": 60_000, "backoff": "exponential", "jitter": 0.0}
        run = await s.start(options={"retry": retry, "labels": {}})
        await s.backend.clock.advance(150)
        assert (await s.get(run))["status"] != "failed"


@pytest.mark.parametrize(("release", "code"), [(FIRST, "invalid-transition"), (SECOND, "request-closed")])
async def test_a_vote_on_an_ended_run_gets_the_error_of_its_release(release, code):
    async with site(release) as s:
        run = await s.start(workflow="asks")
        await s.post(f"{run}/approve", {})
        await s.post(f"{run}/respond", {"value": "done"})
        assert (await s.post(f"{run}/approve", {}))["code"] == code


async def test_a_client_that_may_be_376b92e_gets_all_of_a_result_over_1_mib():
    async with site(FIRST) as s:
        assert len((await s.get(await s.run("letters", 1_100_000)))["result"]) == 1_100_000


async def test_a_viewer_of_unknown_release_reads_a_run_whose_result_is_too_large_for_viewers():
    async with site(SECOND) as s:
        await s.connect("vera", ("viewer",))
        assert (await s.get(await s.run("letters", 1_100_000)))["large"]["size"] == 1_100_002


async def test_a_viewer_with_376b92e_gets_an_error_instead_of_a_preview():
    async with site(FIRST) as s:
        await s.connect("vera", ("viewer",))
        await s.http.get("/me", headers={"User-Agent": "osprotocol/376b92e"})
        assert (await s.get(await s.run("letters", 1_100_000)))["code"] == "not-permitted"


@pytest.mark.parametrize("release", STRICT)
def test_a_nested_field_that_is_added_later_is_left_out(release):
    run = {"waitingOn": [{"kind": "input", "addedLater": 1}], "error": {"details": {"mine": 1}, "addedLater": 1}}
    old_clients.adapt(RunSnapshot, run, release)
    assert run == {"waitingOn": [{"kind": "input"}], "error": {"details": {"mine": 1}}}


@pytest.mark.parametrize("release", STRICT)
def test_the_server_knows_the_fields_of_every_nested_model(release):
    recorded = clients.recorded(release)
    for name, model in recorded["models"].items():
        if name not in recorded["replies"] and "properties" in model:
            common, added = old_clients._NESTED_FIELDS[name]
            assert {*common.split(), *(added.split() if release == SECOND else ())} == model["properties"].keys()


@pytest.fixture(scope="module")
def today():
    return json.loads(clients.describe(catalog.ROOT))


@pytest.mark.slow
@pytest.mark.parametrize("release", catalog.RELEASES[1:])
def test_no_field_has_a_type_or_value_that_a_released_client_rejects(release, today):
    """If this fails, map the new value for that release in server/http/old_clients.py, and exempt the field here."""
    for name, model in clients.recorded(release)["models"].items():
        assert today["models"][name].get("enum") == model.get("enum"), name
        for field, kind in model.get("properties", {}).items():
            if (name, field) != ("Event", "type"):  # no client validates it
                assert today["models"][name]["properties"][field] == kind, (name, field)


@pytest.mark.slow
def test_the_nested_model_of_stream_frames_has_no_new_field(today):
    """Streams are not adapted."""
    assert today["models"]["LargeValue"] == clients.recorded(SECOND)["models"]["LargeValue"]


@pytest.mark.slow
@pytest.mark.parametrize("release", STRICT)
def test_no_error_has_more_facts_than_a_released_client_takes(release, today):
    for code, count in clients.recorded(release)["factCounts"].items():
        problem = {"code": code, "facts": ["fact"] * today["factCounts"].get(code, 0)}
        old_clients.adapt_problem(problem, release)
        assert len(problem["facts"]) <= count, code
