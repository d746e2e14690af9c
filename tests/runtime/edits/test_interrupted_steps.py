"""A step that a deploy interrupts keeps its idempotency key, and no other step gets it."""

import asyncio

import pytest

from osprotocol._postgres.connections.address import parse_address
from osprotocol._transfer import save
from tests.postgres.clock import SharedClock
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import SharedClient, empty_databases
from tests.processes.site import ENGINES
from tests.runtime.edits.conftest import App

pytestmark = pytest.mark.slow

CHARGE = "await ctx.step(charge)"
INSERTED = f"await ctx.step(screen)\n{CHARGE}"
PATCHED = f"if ctx.patched('screen'):\n    {INSERTED}"
WAIT = "await ctx.wait_for_message('go')\n"
HOSTED = f"async def job():\n    {CHARGE}\nawait ctx.host(job())"
VARYING = "await ctx.step(charge, len(effect.__self__.done))"
BOTH = pytest.mark.parametrize("kill", [False, True], ids=["stop", "kill"])


class SharedApp(App):
    """The application on PostgreSQL."""

    def __init__(self, folder, url):
        super().__init__(folder)
        self.clock, self.url = SharedClock(), url

    def connect(self):
        made = super().connect()
        client = SharedClient(
            clock=made.clock, people=made.people, ids=made.ids, path=self.path, settings=made._settings
        )
        client.url = self.url
        return client

    async def check(self):
        self.path.unlink(missing_ok=True)
        await asyncio.to_thread(save, parse_address(self.url), self.path, self.clock.now())
        return await super().check()


@pytest.fixture(scope="module")
def databases(request):
    return empty_databases(request.getfixturevalue("server").url)


@pytest.fixture(params=ENGINES)
def new_app(request, tmp_path):
    if request.param == "sqlite":
        yield App(tmp_path)
        return
    with request.getfixturevalue("databases")() as url:
        yield SharedApp(tmp_path, url)


async def interrupt(app, *code, **options):
    await app.deploy(*code, **options)
    app.hangs.add("charge")
    await app.start()


def has_kept_its_key(app):
    keys = [key for own in app.keys.values() for key in own]
    return app.is_done and len(set(keys)) == len(keys) == len(app.keys)


@BOTH
@pytest.mark.parametrize("options", ["", "version='1'"])
async def test_a_new_patch_before_it_is_false(app, kill, options):
    await interrupt(app, CHARGE, options=options)
    await app.deploy(PATCHED, options=options, kill=kill)
    assert (has_kept_its_key(app), app.done) == (True, ["charge"] * 2)


@BOTH
async def test_a_new_patch_after_it_is_true(app, kill):
    await interrupt(app, CHARGE)
    await app.deploy(f"{PATCHED}\nreturn ctx.patched('later')", kill=kill)
    assert await app.runs[0].result is True


@BOTH
@pytest.mark.parametrize("code", [PATCHED, VARYING])
async def test_unchanged_code_never_asks(app, kill, code):
    await interrupt(app, code)
    await app.deploy(code, kill=kill)
    assert has_kept_its_key(app)


@BOTH
async def test_a_changed_task_never_asks(app, kill):
    task = "@task\nasync def bill({}):\n    await effect('charge')"
    await app.deploy("pass", task.format(""))
    app.hangs.add("charge")
    app.runs.append(await app.module.bill.start())
    await app.settle()
    await app.deploy("pass", task.format("cents=5"), kill=kill)
    assert has_kept_its_key(app)


@pytest.mark.parametrize("code", [INSERTED, f"ctx.now()\n{CHARGE}", f"await ctx.sleep(0)\n{CHARGE}", f"{CHARGE} or 1"])
async def test_after_a_clean_stop_the_key_follows_the_call(app, code):
    await interrupt(app, CHARGE)
    await app.deploy(code)
    assert has_kept_its_key(app)


@BOTH
@pytest.mark.parametrize("step", ["screen", "charge"])
async def test_a_key_that_has_moved_survives_another_interruption(app, kill, step):
    await interrupt(app, CHARGE)
    app.hangs.add(step)
    await app.deploy(INSERTED)
    await app.deploy(INSERTED, kill=kill)
    assert has_kept_its_key(app)


@BOTH
async def test_a_second_equal_call_does_not_get_the_key_that_has_moved(app, kill):
    await interrupt(app, CHARGE)
    app.hangs.add("charge")
    await app.deploy(f"{INSERTED}\n{CHARGE}")
    await app.deploy(f"{INSERTED}\n{CHARGE}", kill=kill)
    assert (app.is_done, len(app.keys["charge"])) == (True, 2)


@BOTH
async def test_a_renamed_step_gets_the_key_once_it_is_accepted(app, kill):
    await interrupt(app, CHARGE)
    await app.deploy(f"await ctx.step(bill)\n{WAIT}", "async def bill():\n    await effect('charge')", kill=kill)
    await app.answer("accept")
    await app.wake()
    assert has_kept_its_key(app)


@BOTH
@pytest.mark.parametrize("code", [f"ctx.uuid()\n{CHARGE}", "await ctx.gather(ctx.step(charge))", "raise KeyError"])
async def test_a_run_that_stopped_continues_with_the_old_code(app, kill, code):
    await interrupt(app, CHARGE)
    await app.deploy(code, kill=kill)
    assert (app.request.payload["reason"], app.done) == ("mismatch", ["charge"])
    await app.deploy(CHARGE)
    assert has_kept_its_key(app)


async def test_a_call_that_has_both_moved_and_changed_asks(app):
    await interrupt(app, CHARGE)
    await app.deploy("await ctx.step(screen)\nawait ctx.step(charge, 6)")
    assert (app.request.payload["reason"], app.done) == ("uncertain", ["charge", "screen"])


async def test_after_a_kill_the_advised_patch_frees_the_run(app):
    await interrupt(app, CHARGE)
    await app.deploy(INSERTED, kill=True)
    assert "ctx.patched" in app.request.prompt
    await app.deploy(PATCHED)
    assert has_kept_its_key(app)


async def test_a_kill_right_after_a_wait_asks(app):
    await app.deploy(WAIT + CHARGE)
    await app.start()
    app.hangs.add("charge")
    await app.wake()
    await app.deploy(WAIT + INSERTED, kill=True)
    assert app.request.payload["interrupted"] is True


async def test_a_kill_that_the_run_has_survived_does_not_count(app):
    await interrupt(app, f"{CHARGE}\n{WAIT}")
    await app.deploy(f"{CHARGE}\n{WAIT}", kill=True)
    await app.deploy(f"{CHARGE}\n{WAIT}await ctx.step(screen)")
    await app.wake()
    assert app.is_done


@pytest.mark.parametrize("code", [INSERTED, PATCHED])
@pytest.mark.parametrize("end", ["cancel", "timeout"])
async def test_the_retry_of_a_run_that_was_cut_off_keeps_the_key(app, code, end):
    await interrupt(app, CHARGE, options="timeout=60")
    await (app.runs[0].cancel() if end == "cancel" else app.client.clock.advance(61))
    await app.runs[0].wait()
    await app.deploy(code)
    await app.retry()
    assert has_kept_its_key(app)


async def test_a_hosted_step_keeps_its_key(app):
    await interrupt(app, HOSTED)
    await app.deploy(f"if ctx.patched('screen'):\n    await ctx.step(screen)\n{HOSTED}")
    assert has_kept_its_key(app)


@BOTH
@pytest.mark.parametrize("code", [CHARGE, HOSTED])
async def test_a_step_that_is_interrupted_in_a_retry_keeps_its_key(app, kill, code):
    app.fails.add("charge")
    await app.deploy(code)
    await app.start()
    app.hangs.add("charge")
    await app.retry()
    await app.deploy(code, kill=kill)
    assert has_kept_its_key(app)


@pytest.mark.parametrize(("code", "stops"), [(CHARGE, False), (PATCHED, False), (INSERTED, True), (HOSTED, True)])
async def test_the_check_says_what_a_kill_would_stop(app, code, stops):
    await interrupt(app, CHARGE)
    app.load(code)
    assert [(one.problem, one.stops_if_killed) for one in await app.check()] == [(None, stops)]


LAMBDA = "await ctx.step(lambda: effect('charge'))"


@pytest.mark.parametrize(
    ("old", "inserted"), [(CHARGE, "await ctx.step(charge, 1)"), (LAMBDA, LAMBDA.replace("charge", "screen"))]
)
async def test_an_inserted_call_with_the_same_name_is_not_offered_the_key(app, old, inserted):
    await interrupt(app, old)
    await app.deploy(f"{inserted}\n{old}")
    assert ("accept" in app.request.payload, app.done) == (False, ["charge"])


@pytest.mark.parametrize("new", ["ctx.step(charge), ctx.step(screen))", f"ctx.step(screen))\n{CHARGE}"])
async def test_rearranged_parallel_steps_stop_the_run(app, new):
    await app.deploy("await ctx.gather(ctx.step(screen), ctx.step(charge))")
    app.hangs |= {"screen", "charge"}
    await app.start()
    await app.deploy(f"await ctx.gather({new}")
    assert (app.request.payload["reason"], len(app.done)) == ("mismatch", 2)


async def test_the_key_follows_the_call_back_in_a_rollback(app):
    await interrupt(app, CHARGE)
    app.hangs.add("screen")
    await app.deploy(INSERTED)
    await app.deploy(CHARGE)
    assert has_kept_its_key(app)


async def test_a_retry_asks_before_it_executes_the_step_with_other_arguments(app):
    await interrupt(app, CHARGE)
    await app.runs[0].cancel()
    await app.deploy("await ctx.step(charge, 6)")
    await app.retry()
    await app.answer("retry")
    assert app.is_done


async def test_a_retry_remembers_the_kill(app):
    await interrupt(app, CHARGE)
    await app.deploy(INSERTED, kill=True)
    await app.runs[0].cancel(graceful=False)
    await app.deploy(PATCHED)
    await app.retry()
    assert has_kept_its_key(app)


async def test_unchanged_code_that_passes_other_arguments_gets_a_warning(app):
    await interrupt(app, VARYING)
    await app.deploy(VARYING)
    assert any("not deterministic" in line.message for line in await app.runs[0].read_logs())


async def test_the_doubt_after_a_kill_makes_no_patch_true(app):
    moved = "if {}ctx.patched('moved'):\n    await ctx.step(screen)\n"
    await interrupt(app, INSERTED)
    await app.deploy(moved.format("") + moved.format("not ") + f"{CHARGE}\nreturn ctx.patched('moved')", kill=True)
    await app.answer("accept")
    assert await app.runs[0].result is False


async def test_the_steps_of_a_map_keep_their_keys_under_a_lower_concurrency(app):
    body = "await ctx.map(effect, list('abcd'), max_concurrency={})"
    await app.deploy(body.format(3))
    app.hangs |= set("abc")
    await app.start()
    await app.deploy(body.format(1))
    assert has_kept_its_key(app)
