"""Incidents and history, as facts that hold on both engines. Each takes a `World` with a worker and a set clock."""

from datetime import timedelta

from prometheus_client.parser import text_string_to_metric_families

from osprotocol import Context, Limit, Retry, task, workflow
from osprotocol._engine.views.durations import DURATION_BOUNDS_S
from osprotocol.cli.commands import doctor

HOURLY = Retry(5, delay_ms=3_600_000, backoff="none", jitter=0)
DAY_US = 86_400_000_000
PAGES = ("/today", "/workflows", "/workflows/billing", "/api/v1/queues", "/metrics", "/runs?retrying=yes")


@task(name="crm_sync", retry=HOURLY)
async def crm_sync(error: str = "CRM is down") -> None:
    raise ConnectionError(error)


@workflow(name="dawdling")
async def dawdling(ctx: Context, seconds: float = 0, children: int = 0) -> None:
    await ctx.sleep(seconds)
    await ctx.map(dawdling, [0] * children)


async def get(made, path, person="operator"):
    await made.client.clock.settle()
    async with made.http(person) as http:
        return (await http.get(path)).raise_for_status()


async def diagnosis(made):
    return [finding for check in doctor._client_checks(made.client) for finding in await check.run()]


async def lanes(made, name, person="operator"):
    items = (await get(made, "/api/v1/queues", person)).json()["items"]
    return {one["queue"]: one for one in items if one["workflow"] == name}


async def samples(made, prefix, **labels):
    families = text_string_to_metric_families((await get(made, "/metrics")).text)
    found = (one for family in families for one in family.samples if labels.items() <= one.labels.items())
    return [one.value for one in found if one.name.startswith(prefix)]


async def retries_are_counted_by_queue_with_their_last_error(made):
    await crm_sync.start("first")
    await made.client.clock.advance(60)
    await crm_sync.start("second")
    await crm_sync.with_options(queue="big").start("third")
    found = {queue: one["retrying"] for queue, one in (await lanes(made, "crm_sync")).items()}
    shown = {queue: (one["runs"], one["longestMs"], one["last"]["error"]["message"]) for queue, one in found.items()}
    assert shown == {"default": (2, 60_000, "second"), "big": (1, 0, "third")}
    assert await samples(made, "osp_runs_retrying", workflow="crm_sync") == [3]


async def a_group_is_retried_now_and_audited(made):
    runs = [await crm_sync.start() for _ in range(2)]
    await dawdling.start(3_600)
    await made.client.clock.settle()
    async with made.http("operator") as http:
        done = await http.post("/api/v1/runs/bulk", json={"action": "retry-now", "filter": {}})
    assert [one["ok"] for one in done.json()["items"]] == [True, True]
    await made.client.clock.settle()
    assert [(await run.refresh()).snapshot.retrying.failures for run in runs] == [2, 2]
    assert (await made.actions()).count("run.retry-now") == 2


async def throughput_includes_child_runs_and_ends_after_an_hour(made):
    await dawdling.start(0, 25)
    assert (await lanes(made, "dawdling"))["default"]["completedLastHour"] == 26
    await made.client.clock.advance(timedelta(hours=1))
    assert (await lanes(made, "dawdling"))["default"]["completedLastHour"] == 0


async def runs_behind_a_limit_are_on_today(made):
    await made.client.start_many(dawdling.with_options(limit=Limit(1)), [60] * 3)
    assert "2 runs are waiting behind a limit." in (await get(made, "/today")).text


async def many_runs_behind_a_limit_are_an_incident_that_ages_from_their_start_time(made):
    await made.client.start_many(dawdling.with_options(limit=Limit(1), start_at=20), [3_600] * 101)
    await made.client.clock.advance(50)
    assert "are waiting behind a limit, the oldest for 30 s" in (await get(made, "/workflows/dawdling")).text
    assert await samples(made, "osp_queue_limited", workflow="dawdling") == [100]


async def a_limit_is_a_problem_on_today_only_once_it_has_stalled(made):
    await made.client.start_many(dawdling.with_options(limit=Limit(1)), [3_600] * 101)
    page = (await get(made, "/today")).text
    assert "No failed or stuck runs." in page
    assert "Nothing needs you." in page
    assert "100 runs are waiting behind a limit." in page
    await made.client.clock.advance(timedelta(minutes=16))
    page = (await get(made, "/today")).text
    assert "100 runs of dawdling are waiting behind a limit." in page
    assert "the runs that hold its slots" in page


async def the_largest_incident_comes_first(made):
    await crm_sync.with_options(queue="big").start("rare")
    await made.client.start_many(crm_sync, ["frequent"] * 2)
    page = (await get(made, "/today")).text
    assert page.index("3</b> retrying") < page.index("Error: frequent") < page.index("Error: rare")


async def a_paused_workflow_promises_no_next_try(made):
    await crm_sync.start()
    await made.client.clock.settle()
    await made.client.pause_workflow(crm_sync.name)
    [retrying] = [one for one in await diagnosis(made) if one.check == "retrying"]
    for text in (retrying.message, (await get(made, "/today")).text):
        assert "no try while it is paused" in text


async def the_doctor_quotes_an_error_without_its_password(made):
    await crm_sync.start("postgres://app:hunter2@db/crm")
    await made.client.clock.settle()
    [retrying] = [one for one in await diagnosis(made) if one.check == "retrying"]
    assert "postgres://[redacted]@db/crm" in retrying.message


async def the_histogram_counts_each_run_once_and_never_falls(made):
    lengths = [bound + more for bound in DURATION_BOUNDS_S[:-1] for more in (0, 0.001)]
    ids = await made.client.start_many(dawdling, lengths)
    await made.client.clock.advance(timedelta(days=2))
    expected = [*range(1, 30, 2), 30, 30, round(sum(lengths), 3)]
    assert await samples(made, "osp_run_duration", workflow="dawdling", status="completed") == expected
    await (await made.client.get(ids[-1])).fork()
    await made.client.delete(ids[0])
    assert await samples(made, "osp_run_duration", workflow="dawdling", status="completed") == expected
    assert (await made.client.statistics()).runs["completed"] == 29


FACTS = [
    retries_are_counted_by_queue_with_their_last_error,
    a_group_is_retried_now_and_audited,
    throughput_includes_child_runs_and_ends_after_an_hour,
    runs_behind_a_limit_are_on_today,
    a_limit_is_a_problem_on_today_only_once_it_has_stalled,
    many_runs_behind_a_limit_are_an_incident_that_ages_from_their_start_time,
    the_largest_incident_comes_first,
    a_paused_workflow_promises_no_next_try,
    the_doctor_quotes_an_error_without_its_password,
    the_histogram_counts_each_run_once_and_never_falls,
]


def history_sql(now, first, last, daily):
    """SQL for the runs of `billing`, numbered back from now. For three hours, its step `charge` has been slow."""
    runs = f"""
WITH RECURSIVE numbers (n) AS (SELECT CAST({first} AS bigint) UNION ALL SELECT n + 1 FROM numbers WHERE n < {last}),
past AS (
  SELECT n, 2000000 - n AS k, {now} - n * {DAY_US // daily} AS at, n * n % 97 < 3 AS has_failed,
         CASE WHEN n < {daily // 8} THEN 2400000 ELSE 400000 END AS took FROM numbers
)"""
    return f"""{runs}
INSERT INTO runs (
  key, id, seed, workflow, status, error, created_at, started_at, updated_at, ended_at, cancel, policy, labels,
  input_digest, event, format, attempt, epoch, executing, wake, active_us, timed_out, paused_us, judged, deaths, depth,
  children_moving, children_waiting, open_requests, progress_current, progress_total, head_start
) SELECT k, 'past' || k, k, CASE WHEN n = {last} THEN 'dormant' ELSE 'billing' END,
  CASE WHEN has_failed THEN 'failed' ELSE 'completed' END,
  CASE WHEN has_failed THEN '{{"type":"ValueError","message":"card declined"}}' END, at - took - 900000,
  at - took - 900000, at, at, 'none', '{{}}', '{{}}', '', 2, 1, 1, 1{", 0" * 14} FROM past ORDER BY k;
{runs}
INSERT INTO journal (id, run, number, at, type, name, started_at, checksum)
SELECT 1 - 2 * n, k, 1, at, 'step.completed', 'render', at - 900000, 0 FROM past
UNION ALL SELECT 2 - 2 * n, k, 2, at, 'step.completed', 'charge', at - took, 0 FROM past;
"""


async def check_pages_do_not_read_history(made, execute, reads, runs):
    """Ten times the runs at the same daily rate. `reads` is a list to which the database adds what it reads."""
    now, costs = made.client.clock.now(), []
    for first, last in ((1, runs), (runs + 1, 10 * runs)):
        execute(history_sql(now, first, last, runs // 20))
        await crm_sync.start()
        costs.append({})
        for path in PAGES:
            await made.client.clock.settle()
            reads.clear()
            await get(made, path)
            costs[-1][path] = sum(reads)
        await made.client.cancel_many(workflow=crm_sync)
    few, many = costs
    print(few, many)  # noqa: T201
    assert [path for path in PAGES if not 0 < many[path] <= 1.5 * few[path]] == []
