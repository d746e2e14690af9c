"""What is an incident, where it shows, and who hears of it when. Each fact takes an `OnCall`, on either engine."""

import asyncio
import logging
from contextlib import asynccontextmanager
from datetime import timedelta

from osprotocol import Cancel, Context, Limit, RunOptions, Timeout, current_step, step, task, workflow
from osprotocol._services.incidents.health_snapshot import take_health_snapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol.protocol.reach import Address
from osprotocol.server.channels.messages import compose_message
from tests.notifying import CHANNELS, Office
from tests.server.incidents import HOURLY, crm_sync, dawdling, diagnosis, samples
from tests.server.security.world import breaking, world

FACTS = []
MINUTE = timedelta(minutes=1)


def fact(function):
    FACTS.append(function)
    return function


class OnCall(Office):
    """A server whose operator subscribes to problems."""

    def __init__(self, made):
        super().__init__(made.client)
        self.made = made

    async def incidents(self):
        await self.beat()
        return find_incidents(await take_health_snapshot(self.engine.database))

    async def kinds(self):
        return [(one.kind, one.count, one.severity) for one in await self.incidents()]

    async def today(self, person="operator"):
        await self.beat()
        async with self.made.http(person) as http:
            return (await http.get("/today")).raise_for_status().text

    async def heard(self, minutes, every=1):
        """The incidents that the operator is told of, by the minute."""
        found = []
        for minute in range(0, minutes + 1, every):
            if minute:
                await self.client.clock.advance(every * MINUTE)
            before = len(self.sent)
            await self.look()
            found += [(minute, one.summary) for news in self.sent[before:] for one in news.problems if one.incident]
        return found

    async def deliver(self, times, receiver="payments", **headers):
        async with self.made.http() as http:
            for _ in range(times):
                assert (await http.post(f"/webhooks/{receiver}", json={}, headers=headers)).is_client_error
        await self.client.clock.advance(1)

    async def record_running_steps(self):
        """As the worker does twice in a second of real time."""
        await self.client.clock.advance(1)
        self.engine.worker.running._record_long_steps()
        await self.engine.writer.drain()


@asynccontextmanager
async def on_call(client):
    async with world(given=client) as made:
        it = OnCall(made)
        await it.services.addresses.set_channels(CHANNELS)
        await it.reach("operator", Address(channel="mail", to="ops@example.org", problems=True))
        await it.services.receivers.set(Receiver("payments", "stripe", "whsec_old", "id", None), by="setup")
        current[:] = [client.clock]
        yield it


current = []


async def take(seconds):
    done, [clock] = asyncio.Event(), current
    clock.call_at(clock.now() + seconds * 1_000_000, done.set)
    await done.wait()


@task(name="forgetful", keep=0)
async def forgetful(address: str) -> None:
    raise ConnectionError(f"cannot reach {address}")


@task(name="rendering", keep=0)
async def rendering(seconds: int, parts: int = 1) -> None:
    for part in range(parts):
        current_step().report_progress(part, parts)
        await take(seconds)


@step
async def ship(seconds: int) -> None:
    await take(seconds)


@workflow(name="shipping_later")
async def shipping_later(ctx: Context, seconds: int, delay: int = 0) -> None:
    await ctx.sleep(delay)
    await ctx.step(ship, seconds)


# ------------------------------------------------------------------ each kind shows everywhere


async def failed(it):
    await it.client.start_many(forgetful, ["ann@example.org"] * 4)
    await it.client.clock.advance(30)
    assert not (await it.client.runs()).items
    return "4 runs of forgetful failed"


async def expired(it):
    await it.client.start_many(rendering.with_options(limit=Limit(1), expires=1), [5] * 5)
    await it.client.clock.advance(2)
    return "4 runs of rendering expired"


async def timed_out(it):
    await it.client.start_many(dawdling.with_options(timeout=Timeout(ms=1_000, on_timeout="cancel")), [5] * 4)
    await it.client.clock.advance(2)
    return "4 runs of dawdling timed out"


@workflow(name="refunding_late", cancel=Cancel(graceful_timeout_ms=10_000))
async def refunding(ctx: Context, seconds: int) -> None:
    try:
        await ctx.sleep(600)
    finally:
        await ctx.sleep(seconds)
        raise ConnectionError("the <bank> is down")


async def cleanup(it):
    await it.client.start_many(refunding, [1, 1, 60, 60])
    await it.client.clock.settle()
    await it.client.cancel_many(workflow=refunding)
    await it.client.clock.advance(20)
    return "4 cleanups of refunding_late did not finish"


@fact
async def an_unfinished_cleanup_shows_on_the_page_of_its_run(it):
    await cleanup(it)
    async with it.made.http("operator") as http:
        pages = [(await http.get(f"/runs/{run.id}")).text for run in (await it.client.runs()).items]
    problems = "it raised ConnectionError: the &lt;bank&gt; is down", "it was cut off after 10 s"
    headings = [f'Cancelled, but <bdi class="text">the cleanup did not finish: {problem}' for problem in problems]
    assert [sum(heading in page for page in pages) for heading in headings] == [2, 2]


async def callback(it):
    for _ in range(4):
        run = await dawdling.with_options(RunOptions(on_complete=lambda _: 1 / 0)).start()
        await run.result
    await it.client.clock.settle()
    return "4 callbacks of dawdling failed"


async def refused(it):
    await it.deliver(3)
    await it.deliver(1, Host="elsewhere.example.org")
    return "Receiver payments refused 4 deliveries"


async def hung(it):
    await rendering.start(2)
    await it.client.clock.advance(30)
    await it.client.start_many(rendering, [86_400] * 4)
    await it.record_running_steps()
    await it.client.clock.advance(5 * MINUTE)
    return "4 runs of rendering may be hung"


async def no_worker(it):
    await it.client.start_many(dawdling.with_options(queue="abandoned"), [0] * 4)
    return "No running worker serves queue abandoned, so 4 runs cannot continue"


async def unanswerable(it):
    await it.add("ann", mail=False)
    for _ in range(4):
        await it.ask("ann")
    await it.services.users.change("ann", disabled=True, by="setup")
    return "Too few users can answer 4 requests of notified"


def shows_everywhere(cause, level):
    async def check(it):
        summary, kind = await cause(it), cause.__name__.replace("_", "-")
        page = await it.today()
        assert (summary in page, "Nothing needs you" in page) == (True, False)
        assert [one.level for one in await diagnosis(it.made) if summary in one.message] == [level]
        assert await samples(it.made, "osp_incidents") == await samples(it.made, "osp_incidents", kind=kind) == [4]
        assert [(minute, text[: len(summary)]) for minute, text in await it.heard(7)] == [(5, summary)]

    check.__name__ = f"{cause.__name__}_shows_everywhere"
    return check


FACTS += [shows_everywhere(one, "note") for one in (failed, expired, timed_out, cleanup, callback, refused, hung)]
FACTS += [shows_everywhere(one, "bad") for one in (no_worker, unanswerable)]

# ------------------------------------------------------------------ messages


@fact
async def two_servers_tell_the_beginning_and_the_end_once(it):
    it.others.append(it.new_notifier())
    summary = await no_worker(it)
    assert await it.heard(7) == [(5, summary)]
    await it.client.cancel_many(workflow=dawdling)
    assert await it.heard(8) == [(6, f"Resolved: {summary}")]


@fact
async def the_five_minutes_outlast_a_restart(it):
    summary = await no_worker(it)
    await it.heard(3)
    it.notifier = it.new_notifier()
    assert await it.heard(3) == [(2, summary)]


@fact
async def an_incident_that_returns_within_five_minutes_is_the_same(it):
    await no_worker(it)
    await it.heard(5)
    await it.client.cancel_many(workflow=dawdling)
    quiet = await it.heard(4)
    await no_worker(it)
    assert (quiet, await it.heard(8)) == ([], [])


@fact
async def two_short_outages_are_not_one_long_one(it):
    for _ in range(2):
        await no_worker(it)
        assert await it.heard(4) == []
        await it.client.cancel_many(workflow=dawdling)
        assert await it.heard(1) == []


@fact
async def a_counted_incident_ends_after_a_quiet_hour(it):
    summary = await refused(it)
    assert await it.heard(70, every=5) == [(5, summary), (65, f"Resolved: {summary}")]


@fact
async def retries_are_told_after_five_minutes_without_secrets(it):
    await crm_sync.start("postgres://app:hunter2@db/crm")
    await it.client.clock.settle()
    assert await it.heard(6) == [(5, "crm_sync: 1 run retrying for 5 min")]
    text = compose_message(it.sent[-1], "https://runs.example.org", []).text
    assert ("@db/crm" in text, "hunter2" in text, "osp retry --now" in text) == (True, False, True)


@fact
async def an_incident_does_not_wait_behind_the_mail_for_failed_runs(it):
    for _ in range(16):
        await (await breaking.start("it")).wait()
        await it.heard(1)
    summary = await no_worker(it)
    assert await it.heard(7) == [(6, summary)]


@fact
async def a_failing_channel_is_told_through_another(it):
    await it.reach("approver", Address(channel="chat"))
    it.broken.add("chat")
    await it.ask("approver")
    assert [text for _, text in await it.heard(7)] == ["Notifications by chat do not reach 1 address"]
    assert ["it is down" in await it.today(person) for person in ("admin", "viewer")] == [True, False]


@fact
async def notifications_that_no_server_sends_are_an_incident(it):
    await it.reach("approver", Address(channel="chat", after_ms=1_000))
    await it.ask("approver")
    await it.look()
    await it.client.clock.advance(2 * MINUTE)
    assert await it.kinds() == [("notification", 1, "warning")]


# ------------------------------------------------------------------ what is none


@fact
async def a_stray_request_needs_nobody(it):
    await it.deliver(1)
    assert ("Nothing needs you" in await it.today(), await it.heard(6)) == (True, [])


@fact
async def skipped_deliveries_are_only_listed(it):
    for number in range(4):
        await it.services.receivers.record_skipped("payments", str(number), None, "it has no key")
    assert await it.kinds() == [("skipped", 4, "info")]


@fact
async def a_long_step_that_is_normal_for_its_task_is_no_incident(it):
    await rendering.start(1_200)
    await it.record_running_steps()
    assert await it.heard(25, every=5) == []
    await rendering.start(2_000)
    await it.record_running_steps()
    await it.client.clock.advance(30 * MINUTE)
    assert await it.kinds() == []


@fact
async def a_step_that_reports_progress_does_not_hang(it):
    await rendering.start(1)
    await rendering.start(50, 100)
    for _ in range(8):
        await it.client.clock.advance(50)
        await it.record_running_steps()
    assert await it.kinds() == []


@fact
async def a_step_within_its_timeout_is_only_listed(it):
    bounded = task(name="bounded_take", timeout=3_600)(take)
    await it.client.start_many(bounded, [1, 3_000])
    await it.record_running_steps()
    await it.client.clock.advance(30 * MINUTE)
    assert await it.kinds() == [("hung", 1, "info")]


@fact
async def a_step_within_its_idle_timeout_is_only_listed(it):
    bounded = task(name="watched_take", idle_timeout=3_600)(take)
    await it.client.start_many(bounded, [1, 3_000])
    await it.record_running_steps()
    await it.client.clock.advance(30 * MINUTE)
    assert await it.kinds() == [("hung", 1, "info")]


@fact
async def a_step_that_saves_checkpoints_is_not_hung(it):
    await task(name="saving_take")(take).start(86_400)
    await it.record_running_steps()
    [running] = it.engine.worker.running.steps
    for minute in range(10):
        await it.client.clock.advance(MINUTE)
        running.save_checkpoint(minute)
        running.store_checkpoint()
    await it.engine.writer.drain()
    assert await it.kinds() == []


@fact
async def a_summary_has_each_remedy_and_calls_no_recovery_a_problem(it):
    for queue in ("first", "second"):
        await dawdling.with_options(queue=queue).start()
    await it.heard(5)
    await it.client.cancel_many(workflow=dawdling)
    await it.heard(6)
    began, ended = (compose_message(one, "https://runs.example.org", []) for one in it.sent)
    assert (began.text.count("'osp worker TARGET --queue"), ended.subject) == (2, "2 resolved incidents")


@fact
async def runs_that_expire_without_a_worker_say_so(it):
    await task(name="unattended", queue="abandoned", expires=1)(take).start(1)
    await it.client.clock.advance(2)
    assert [(one.kind, one.detail) for one in await it.incidents()] == [
        ("expired", "no running worker serves its queue")
    ]


@fact
async def a_step_is_compared_with_itself_and_not_with_its_workflow(it):
    await shipping_later.start(1, 3_600)
    await it.client.clock.advance(3_602)
    await shipping_later.start(86_400)
    await it.record_running_steps()
    await it.client.clock.advance(5 * MINUTE)
    assert [(one.severity, one.detail.partition("; ")[2]) for one in await it.incidents()] == [
        ("warning", "step ship normally takes up to 1.0 s")
    ]


@fact
async def runs_without_a_worker_are_not_a_backlog_too(it):
    for one in (dawdling, rendering):
        await it.client.start_many(one.with_options(queue="abandoned"), [0] * 100)
    await it.client.clock.advance(20 * MINUTE)
    assert await it.kinds() == [("no-worker", 200, "critical")]


@fact
async def a_failure_counts_once_before_and_after_its_deletion(it):
    await (await forgetful.start("ann")).wait()
    [stored] = await it.incidents()
    await it.client.clock.advance(2 * MINUTE)
    [deleted] = await it.incidents()
    assert [(one.count, one.deleted, one.since) for one in (stored, deleted)] == [(1, n, stored.since) for n in (0, 1)]


@fact
async def a_run_that_a_person_cancelled_is_no_incident(it):
    await (await rendering.with_options(start_at=60).start(1)).cancel()
    await it.client.clock.advance(30)
    assert await it.kinds() == []


# ------------------------------------------------------------------ cost and visibility


@fact
async def refusals_take_one_entry_and_one_line_of_the_log(it):
    lines, logger = [], logging.getLogger("osprotocol.server")
    logger.addFilter(lines.append)
    try:
        for number in range(10):
            await it.deliver(3)
            await it.deliver(1, f"unknown{number}")
    finally:
        logger.removeFilter(lines.append)
    assert ([one.levelname for one in lines], await it.kinds()) == (["WARNING"], [("refused", 30, "warning")])
    assert "unknown" not in await it.services.settings.get("tallies")


@fact
async def nothing_of_a_deleted_run_stays_but_its_count_and_error_type(it):
    await failed(it)
    await it.heard(6)
    stored = await it.engine.database.rows("SELECT value FROM settings")
    assert ("ConnectionError" in str(stored), "ann@" in str(stored)) == (True, False)


@fact
async def a_limited_user_learns_nothing_of_other_workflows(it):
    @workflow(name="delegating", retry=HOURLY)
    async def delegating(ctx: Context) -> None:
        await ctx.run(forgetful, "classified")

    await it.services.users.change("operator", workflows=["delegating"], by="setup")
    for cause in (failed, refused, hung, no_worker, unanswerable):
        await cause(it)
    await delegating.start()
    await it.client.clock.settle()
    assert [text for _, text in await it.heard(6)] == ["delegating: 1 run retrying for 5 min"]
    text = await it.today() + str(it.sent)
    hidden = "classified", "forgetful", "payments", "rendering", "abandoned", "notified"
    assert [word for word in hidden if word in text] == []
