"""Celery's tasks as runs: what people see of them, and what they can do with them."""

import base64
import os
import signal

import httpx2
import pytest

from tests.celery.conftest import bridge_only, sqlite_only
from tests.celery.controls import run_of
from tests.patience import PATIENCE_S
from tests.processes.waiting import until_it
from tests.served import Served

CODE = """
import osprotocol

@app.task(bind=True)
def fail_once(self):
    if is_first_try(self):
        raise ValueError("out of stock")
    return "delivered"

@app.task(bind=True)
def hold_and_fail(self):
    _hold(self)
    raise ValueError("out of stock")

@osprotocol.task
async def send_from_the_loop() -> str:
    return add.delay(2, 3).id
"""


async def page_of(client, run, role="admin"):
    async with Served(client) as served, httpx2.AsyncClient(trust_env=False) as http:
        headers = {"Authorization": f"Bearer {(await served.token_of(role, (role,))).secret}"}
        return (await http.get(f"{served.url}/runs/{run.id}?tab=values", headers=headers)).raise_for_status().text


@bridge_only
async def test_a_failed_run_has_the_name_error_and_traceback_of_its_task(site):
    async with site.client() as client:
        found = (await run_of(client, site.send("fail"))).snapshot
    assert (found.title, found.error.type, found.error.message) == ("shop.fail", "ValueError", "out of stock")
    assert "in fail" in found.error.traceback


@sqlite_only
async def test_the_console_shows_the_arguments_and_links_the_retries(site):
    site.result(id := site.send("flaky", 1, kwargs={"countdown": 0.01234}))
    async with site.client() as client:
        page = await page_of(client, await run_of(client, id))
        tries = (await client.runs(label=f"celery-id={id}")).items
    assert "0.01234" in page
    assert f"/runs?label=celery-id%3D{id}" in page
    assert [one.labels.get("celery-retry") for one in tries] == ["1", None]


@sqlite_only
async def test_a_retry_hides_the_arguments_that_its_first_try_hid(site):
    site.result(id := site.send("flaky", 1, kwargs={"countdown": 0.01234}, kwargsrepr="withheld"))
    async with site.client() as client:
        page = await page_of(client, await run_of(client, id))
    assert ("withheld" in page, "0.01234" in page) == (True, False)


@sqlite_only
async def test_a_viewer_does_not_get_the_encoded_arguments(site):
    async with site.client() as client:
        run = await run_of(client, site.send("fail", "4111111111111111", argsrepr="(card)"))
        encoded = base64.b64encode(b'[["411111111').decode()
        assert [encoded in await page_of(client, run, role) for role in ("admin", "viewer")] == [True, False]


@bridge_only
async def test_a_person_retries_a_failed_run(shared_site):
    site = shared_site(code=CODE)
    async with site.client() as client:
        again = await (await run_of(client, id := site.send("fail_once"))).retry()
        await again.wait(PATIENCE_S)
    assert (again.status, site.result(id), site.tries(id)) == ("completed", "delivered", 2)


@bridge_only
def test_a_native_task_runs_beside_celerys_and_sends_one(shared_site):
    site = shared_site(code=CODE)
    assert site.result(site.evaluate("send_from_the_loop.delay().result()")) == 5


@bridge_only
@pytest.mark.parametrize("has_begun", [False, True])
async def test_a_cancel_reaches_the_result_and_the_signal(site, has_begun):
    id = site.hold() if has_begun else site.send("echo", countdown=3_600)
    async with site.client() as client:
        await (await run_of(client, id, ended=False)).cancel()
    site.noted("task_revoked", id)
    assert site.outcome(id).state == "REVOKED"


@bridge_only
async def test_a_cancelled_task_runs_when_a_person_retries_it_and_confirms(site):
    id = site.hold()
    async with site.client() as client:
        await (run := await run_of(client, id, ended=False)).cancel()
        site.noted("task_revoked", id)
        site.release(id)
        again = await run.retry()
        assert await again.attend(lambda request: request.respond("retry")) == "completed"
    assert site.result(id) == "released"


@bridge_only
async def test_the_run_of_an_expired_task_is_cancelled(site):
    async with site.client() as client:
        run = await run_of(client, site.send("echo", expires=0))
    assert (run.status, run.snapshot.cancel_reason) == ("cancelled", "expired")


@bridge_only
async def test_a_send_that_kombu_repeats_after_its_commit_is_one_run(site):
    id = site.evaluate("""
        from unittest.mock import patch
        from osprotocol import BlockingClient, errors

        real, calls = BlockingClient.start, []

        def start(*args):
            calls.append(args)
            real(*args)
            if len(calls) == 1:
                raise errors.StoreError("runs", "the answer was lost")

        with patch.object(BlockingClient, "start", start):
            id = echo.delay().id
        assert len(calls) == 2
        id
    """)
    async with site.client() as client:
        assert len((await client.runs(label=f"celery-id={id}")).items) == 1


@sqlite_only
async def test_a_task_that_fails_during_a_shutdown_has_failed(new_site):
    site = new_site(code=CODE)
    worker = site.start()
    id = site.hold("hold_and_fail")
    worker.signal()
    site.noted("worker_shutting_down")
    site.release()
    worker.wait()
    site.start()
    async with site.client() as client:
        assert ((await run_of(client, id)).status, site.tries(id)) == ("failed", 1)


@bridge_only
def test_a_late_task_is_redelivered_after_celerys_worker_has_died(new_site):
    site = new_site(
        code="""
        @signals.task_prerun.connect
        def note_delivery(task_id, task, **_):
            note("delivery", task_id, again=task.request.delivery_info["redelivered"])
        """
    )
    worker = site.start()
    id = site.hold("hold_late")
    worker.must_live = False
    os.kill(site.noted("worker_init").pid, signal.SIGKILL)
    assert worker.wait() == 1
    site.release()
    site.start()
    site.result(id)
    assert [one.again for one in site.notes("delivery", id)] == [False, True]


@sqlite_only
async def test_a_run_is_deleted_after_result_expires(new_site):
    site = new_site(result_expires=1)
    site.start()
    site.noted("on_success", site.send("echo"))
    async with site.client() as client:

        async def is_gone():
            return not (await client.runs(workflow="shop.echo")).items

        await until_it(is_gone)


@sqlite_only
async def test_a_deploy_deletes_the_schedule_of_a_removed_entry(new_site):
    site = new_site(
        code="""
        names = ["kept"] if (FOLDER / "deployed").exists() else ["kept", "removed"]
        app.conf.beat_schedule = {name: {"task": "shop.echo", "schedule": 3600} for name in names}
        """
    )
    site.start().stop()
    async with site.client() as client:

        async def has_only_one():
            return [one.name for one in await client.schedules()] == ["beat.shop.kept"]

        assert not await has_only_one()
        (site.folder / "deployed").touch()
        site.start()
        await until_it(has_only_one)


@bridge_only
async def test_the_value_for_a_skipped_task_continues_its_chain(new_site):
    site = new_site()
    worker = site.start()
    last = site.send("hold.s() | add.s(2)")
    first = site.noted("holding").id
    worker.kill()
    site.start()
    async with site.client() as client:
        run = await run_of(client, first, ended=False)
        await run.attend(lambda request: request.respond({"action": "skip", "value": 40}))
    assert (site.result(first), site.result(last), len(site.notes("holding"))) == (40, 42, 1)


@bridge_only
def test_no_task_begins_once_its_revoke_has_returned(site):
    last = site.send("hold.s().set(task_id='first-link') | echo.s()")
    site.noted("holding", "first-link")
    site.evaluate("app.control.revoke(id); (FOLDER / 'release-first-link').touch()", id=last)
    site.noted("task_revoked", last)
    assert site.tries(last) == 0


@sqlite_only
def test_a_chain_outlasts_an_outage_at_the_first_send_of_its_process(new_site):
    site = new_site(
        code="""
        @signals.worker_process_init.connect
        def lose_database(**_):
            from osprotocol import BlockingClient, errors

            def start(*args, real=BlockingClient.start):
                BlockingClient.start = real
                raise errors.StoreError("runs", "cannot connect")

            BlockingClient.start = start
        """,
        task_publish_retry=False,
    )
    site.start()
    assert site.call("add.s(1, 2) | add.s(3)") == 6


@sqlite_only
@pytest.mark.parametrize(("began_at", "begins"), [(0, False), (1, True)], ids=["the same worker", "a newer one"])
def test_only_a_newer_worker_takes_a_throttled_task_before_its_turn(site, began_at, begins):
    code = """
        from osprotocol.celery._tasks import Throttle

        hourly = Throttle(1 / 3600, 0)
        first, second = hourly.postpone(0, {}), hourly.postpone(0, {})
        first, second["turn"], Throttle(1 / 3600, began_at).postpone(second["seconds"], second) is None
    """
    assert site.evaluate(code, began_at=began_at) == (None, 3600, begins)
