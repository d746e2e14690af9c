"""Every member of the OS Protocol's run system has a row in docs/protocol.md, and behaves as that page says."""

import asyncio
import json
import re
from pathlib import Path
from typing import get_args, get_type_hints

import httpx2
import pytest

import osprotocol
from osprotocol import Approval, Context, Retry, Timeout, testing
from osprotocol._foundation import limits
from tests.conformance.scenarios import SCENARIOS, EmbeddedHarness
from tests.conformance.scenarios.harness import Shaky
from tests.conformance.scenarios.http import HttpHarness
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.served import Served

# The protocol's "Run" page, and packages/schema/runs of synerops/osprotocol at d31d4cc.
PROTOCOL = {
    "Workflow": "createRun",
    "Run": "id status options start",
    "RunOptions": "timeout retry cancel onComplete onFailed onStatusChange",
    "RunStatus": "pending in-progress awaiting completed failed cancelled",
    "Execution": "id status progress logs pause resume cancel waitForApproval waitForInput result",
    "ExecutionProgress": "current total message",
    "Timeout": "ms onTimeout onTimeoutCallback",
    "TimeoutAction": "fail cancel continue",
    "Retry": "attempts delayMs backoff maxDelayMs onRetry shouldRetry",
    "Backoff": "none linear exponential",
    "Cancel": "beforeCancel afterCancel reason graceful gracefulTimeoutMs",
    "Approval": "approved reason approvedBy timestamp",
    "ApprovalConfig": "timeoutMs autoApproveOnTimeout approvers requiredApprovals",
    "ApprovalRequest": "id message executionId createdAt expiresAt responses",
}
MEMBERS = [f"{kind}.{name}" for kind, names in PROTOCOL.items() for name in names.split()]

MEMBERS_BY_SCENARIO = {
    "create_run_stores_nothing": "Workflow.createRun Run.id Run.status",
    "a_started_run_has_the_id_and_status_of_its_execution": "Run.id Run.status Execution.id Execution.status",
    "a_run_has_the_options_that_it_was_created_with": "Run.options",
    "the_same_run_started_again_is_the_same_execution": "Run.start",
    "on_complete_gets_the_typed_result": "RunOptions.onComplete",
    "on_failed_gets_the_error": "RunOptions.onFailed",
    "on_status_change_comes_for_each_change_in_order": "RunOptions.onStatusChange",
    "a_run_goes_from_pending_through_in_progress_to_completed": (
        "RunStatus.pending RunStatus.in-progress RunStatus.completed"
    ),
    "an_open_request_with_nothing_executing_is_awaiting": "RunStatus.awaiting",
    "an_error_of_the_code_makes_a_run_failed": "RunStatus.failed",
    "a_run_that_never_started_is_cancelled_at_once": "RunStatus.cancelled",
    "progress_is_what_the_run_last_reported": (
        "Execution.progress ExecutionProgress.current ExecutionProgress.total ExecutionProgress.message"
    ),
    "progress_and_logs_are_live": "Execution.logs",
    "a_running_step_finishes_before_a_pause_is_settled": "Execution.pause",
    "a_pause_survives_a_crash": "Execution.pause Execution.resume",
    "cancelled_error_is_raised_at_the_current_wait": "Execution.cancel",
    "a_gate_stops_the_run_at_its_next_boundary": "Execution.waitForApproval",
    "a_rejected_gate_cancels_the_run": "Execution.waitForApproval",
    "an_input_gate_gives_its_answer_to_the_caller": "Execution.waitForInput",
    "many_tasks_may_await_one_result": "Execution.result",
    "fail_ends_the_run_failed": "RunOptions.timeout Timeout.ms TimeoutAction.fail",
    "cancel_goes_through_the_whole_flow": "Timeout.onTimeout TimeoutAction.cancel",
    "continue_only_tells": "Timeout.onTimeout TimeoutAction.continue",
    "the_callback_comes_with_fail_and_cancel_too": "Timeout.onTimeoutCallback",
    "run_attempts_are_retries_too": "RunOptions.retry Retry.attempts",
    "the_three_backoffs_of_a_run": (
        "Retry.delayMs Retry.backoff Retry.maxDelayMs Backoff.none Backoff.linear Backoff.exponential"
    ),
    "on_retry_gets_error_and_number": "Retry.onRetry",
    "should_retry_false_ends_the_run": "Retry.shouldRetry",
    "only_a_returned_false_vetoes": "Cancel.beforeCancel",
    "after_cancel_may_take_no_argument": "Cancel.afterCancel",
    "the_reason_of_the_call_wins": "RunOptions.cancel Cancel.reason",
    "the_option_graceful_decides_whether_cleanup_runs": "Cancel.graceful",
    "cleanup_has_until_an_absolute_deadline": "Cancel.gracefulTimeoutMs",
    "an_approval_tells_who_when_and_why": "Approval.approved Approval.reason Approval.approvedBy Approval.timestamp",
    "auto_approve_approves_at_the_deadline": "ApprovalConfig.timeoutMs ApprovalConfig.autoApproveOnTimeout",
    "only_named_approvers_may_vote": "ApprovalConfig.approvers",
    "it_closes_at_the_required_number": "ApprovalConfig.requiredApprovals",
    "an_open_request_tells_its_run_times_and_votes": (
        "ApprovalRequest.id ApprovalRequest.message ApprovalRequest.executionId ApprovalRequest.createdAt "
        "ApprovalRequest.expiresAt ApprovalRequest.responses"
    ),
}

PAGE = (Path(__file__).parents[2] / "docs" / "protocol.md").read_text(encoding="utf-8")
ROW = re.compile(
    r"^\| `(?P<kind>\w+)(?:\.|` `')(?P<name>[\w-]+)\S* "
    r"\| `(?P<python>[^`]+)` \| (?:`(?P<json>[^`]+)`|–) \| \[.+]\(\S+\.md\S*\) \|$",
    re.MULTILINE,
)
ROW_BY_MEMBER = {f"{row['kind']}.{row['name']}": row for row in ROW.finditer(PAGE)}


def test_every_member_has_a_row():
    assert list(ROW_BY_MEMBER) == MEMBERS


def test_every_member_has_a_scenario():
    assert set(" ".join(MEMBERS_BY_SCENARIO.values()).split()) == set(MEMBERS)


@pytest.fixture(
    params=[
        "sqlite",
        pytest.param("postgres", marks=pytest.mark.postgres),
        pytest.param("http", marks=pytest.mark.slow),
    ]
)
def harness(request):
    if request.param == "postgres":
        from tests.postgres.harness import PostgresHarness

        return PostgresHarness(request.getfixturevalue("server").url)
    return HttpHarness() if request.param == "http" else EmbeddedHarness()


@pytest.mark.parametrize("name", MEMBERS_BY_SCENARIO)
async def test_the_members_behave_as_their_scenario_says(harness, name):
    """Over HTTP, the harness gives functions to the workflow, as the page advises."""
    [scenario] = [one for one in SCENARIOS if one.name == name]
    async with harness:
        await scenario.check(harness)


async def greet(ctx: Context, name: str) -> str:
    return f"Hello, {name}"


@pytest.mark.parametrize("member", MEMBERS)
def test_the_python_name_is_public(member):
    row = ROW_BY_MEMBER[member]
    literals = {"TimeoutAction": get_type_hints(Timeout)["on_timeout"], "Backoff": get_type_hints(Retry)["backoff"]}
    if row["kind"] in literals:
        assert json.loads(row["python"]) == row["name"] in get_args(literals[row["kind"]])
        return
    kind, *names = re.sub(r"\(.*?\)", "", row["python"]).split(".")
    assert kind in osprotocol.__all__
    owner = osprotocol.Workflow(greet).create_run("Tokyo") if kind == "Run" else getattr(osprotocol, kind)
    assert set(names) <= {*dir(owner), *getattr(owner, "__annotations__", ())}


async def http_client(served):
    headers = {"Authorization": f"Bearer {(await served.token_of('operator')).secret}"}
    return httpx2.AsyncClient(base_url=f"{served.url}/api/v1", headers=headers, timeout=None, trust_env=False)


@pytest.fixture(scope="module")
def json_names():
    """For each type of the protocol, the routes, fields and values in the OpenAPI description of a real server."""

    async def describe():
        async with testing.connect() as client, Served(client) as served, await http_client(served) as http:
            return (await http.get("/openapi.json")).json()

    described = asyncio.run(describe())
    schemas = {**described["components"]["schemas"], "Approval": Approval.model_json_schema()}
    fields = {name: schema.get("properties", {}) for name, schema in schemas.items()}
    routes = [
        f"{verb.upper()} {path.removeprefix('/api/v1')}" for path, at in described["paths"].items() for verb in at
    ]
    return fields | {
        "Workflow": [],
        "Run": [*routes, *fields["RunDetail"], *fields["StartBody"]],
        "Execution": [*routes, *fields["RunDetail"]],
        "ApprovalRequest": fields["Request"],
        "RunStatus": schemas["RunStatus"]["enum"],
        "TimeoutAction": fields["Timeout"]["onTimeout"]["enum"],
        "Backoff": fields["Retry"]["backoff"]["enum"],
    }


@pytest.mark.slow
def test_the_json_names_are_those_of_the_server(json_names):
    for member, row in ROW_BY_MEMBER.items():
        name = (row["json"] or row["name"]).strip('"')
        assert (name in json_names[row["kind"]]) == (row["json"] is not None), member


@pytest.mark.slow
async def test_the_options_of_the_usage_example_work_as_plain_json():
    body = json.loads(re.search(r"```json\n(.+)\n```", PAGE)[1])
    async with EmbeddedHarness() as h, Served(h.client) as served, await http_client(served) as http:
        shaky = Shaky(h, 3)

        async def flow(ctx: Context) -> None:
            await ctx.step(shaky.step, "Tokyo")
            await ctx.sleep(31)

        started = await http.post("/runs", json=body | {"workflow": h.define(flow).name})
        await h.advance(60)
        run = (await http.get(f"/runs/{started.json()['id']}")).json()
    assert (h.ledger, run["attempt"], run["error"]["code"]) == (["Tokyo"] * 4, 4, "run-timed-out")


def test_the_page_states_the_real_length_of_logs():
    assert f"the newest {limits.LOG_LINES_IN_MEMORY} lines" in PAGE
