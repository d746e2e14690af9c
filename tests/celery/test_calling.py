"""Sending a task: its arguments, its options and its result."""

import time
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID, uuid4

import pytest

from tests.celery.site import SenderError

VALUES = {
    "nan": [float("nan"), float("inf"), -0.0],
    "bytes": b"\x00\xff",
    "decimal": Decimal("1.10"),
    "nul": {"a\x00": "b\x00"},
    "surrogate": "a\udc80",
    "unicode": "żółć 🎉",
    "huge-integer": 10**40,
    "uuid": UUID(int=7),
    "datetime": datetime(2030, 1, 2, tzinfo=UTC),
    "tag-like": {"$type": "bytes", "$ref": 1},
}


def test_get_returns_the_result(site):
    assert site.evaluate("add.delay(1, y=2).get()") == 3


def test_get_raises_the_error_of_the_task(site):
    with pytest.raises(SenderError, match="ValueError: out of stock"):
        site.evaluate("fail.delay().get()")


def test_a_failure_is_stored_with_its_traceback_and_not_retried(site):
    id = site.send("fail")
    assert 'raise ValueError("out of stock")' in site.outcome(id).traceback
    site.call("echo")
    assert site.tries(id) == 1


def test_a_task_is_sent_by_name(site):
    assert site.evaluate("app.send_task('shop.add', (1, 2)).get()") == 3


def test_an_application_without_the_tasks_sends_by_name(site):
    code = "Celery(set_as_current=False, config_source=SETTINGS).send_task('shop.add', (1, 2)).id"
    assert site.result(site.evaluate(code)) == 3


@pytest.mark.parametrize("name", ["shop.gone", "Old task: żółć/" + "x" * 300], ids=["plain", "odd"])
def test_an_unknown_task_fails_as_not_registered(site, name):
    id = site.evaluate("app.send_task(name).id", name=name)
    assert site.outcome(id).error == "NotRegistered"
    assert site.noted("task_unknown", id).name == name


def test_wrong_arguments_sent_by_name_fail_in_the_worker(site):
    assert site.outcome(site.evaluate("app.send_task('shop.add', (1,)).id")).error == "TypeError"


def test_a_task_sees_its_request(site):
    id = site.send("context", 1, kwargs={"b": 2}, headers={"tenant": "north"}, time_limit=900, soft_time_limit=800)
    request = site.result(id)
    expected = {"id": id, "root_id": id, "correlation_id": id, "parent_id": None, "args": [1], "kwargs": {"b": 2}}
    expected |= {"retries": 0, "is_eager": False, "called_directly": False, "timelimit": [900, 800], "tenant": "north"}
    assert {name: request[name] for name in expected} == expected
    assert request["delivery_info"]["routing_key"] == "celery"
    assert not request["delivery_info"]["redelivered"]


def test_a_task_sent_by_a_task_knows_its_parent(site):
    parent = site.send("send_context")
    request = site.result(site.result(parent))
    assert (request["parent_id"], request["root_id"]) == (parent, parent)


def test_a_task_may_not_wait_for_another(site):
    assert site.outcome(site.send("wait_for_another")).error == "RuntimeError"


def test_the_sender_chooses_any_id(site):
    id = f"Order 7/ż={uuid4()}" + "x" * 300
    assert site.call("context", task_id=id)["id"] == id


def test_an_id_that_is_sent_twice_runs_twice(site):
    id = site.hold()
    site.send("hold", task_id=id)
    site.noted("holding", id, times=2)


def test_an_ignored_result_is_not_stored(site):
    id = site.send("echo", ignore_result=True)
    site.noted("task_postrun", id)
    assert site.stored(id).state == "PENDING"


def test_a_tracked_task_is_reported_as_started(site):
    assert site.stored(site.hold("hold_tracked")).state == "STARTED"


def test_a_task_reports_its_progress(site):
    stored = site.stored(site.hold(kwargs={"progress": {"done": 3}}))
    assert (stored.state, stored.value) == ("PROGRESS", {"done": 3})


@pytest.mark.parametrize("value", VALUES.values(), ids=VALUES)
def test_a_value_arrives_unchanged(site, value):
    assert site.call("show", value) == ascii(value)


def test_a_large_argument_and_result_arrive(site):
    assert site.evaluate("text = os.urandom(2_000_000).hex(); echo.delay(text).get() == text")


def test_odd_text_in_headers_arrives(site):
    odd = "a\x00\udc80"
    assert site.call("context", headers={"odd": odd}, argsrepr=odd)["odd"] == odd


def test_headers_take_the_types_that_arguments_take(site):
    assert site.call("context", headers={"price": Decimal("1.10")})["price"] == "Decimal('1.10')"


def test_a_value_that_json_cannot_hold_raises_in_the_sender(site):
    with pytest.raises(SenderError, match="EncodeError"):
        site.evaluate("echo.delay(object())")


@pytest.mark.parametrize("compression", ["zlib", "bzip2"])
def test_a_compressed_message_arrives(site, compression):
    assert site.call("echo", "ab" * 500, compression=compression) == "ab" * 500


def test_a_result_that_json_cannot_hold_fails_the_task(site):
    assert site.outcome(site.send("return_parcel")).error == "EncodeError"


def test_a_pickle_is_refused_by_default(site):
    label = str(uuid4())
    id = site.send(f"unwrap.s(Parcel({label!r}))", serializer="pickle")
    site.logged("Refusing to deserialize untrusted content")
    site.call("echo")
    assert (site.notes("unpickled", label), site.tries(id)) == ([], 0)


def test_a_countdown_delays_the_task(site):
    sent_at = time.time()
    assert site.noted("task_prerun", site.send("echo", countdown=0.5)).at >= sent_at + 0.49


def test_an_eta_in_another_zone_delays_the_task(site):
    eta = datetime.now(timezone(timedelta(hours=9))) + timedelta(seconds=0.5)
    assert site.noted("task_prerun", site.send("echo", eta=eta)).at >= eta.timestamp() - 0.01


def test_an_eta_in_the_past_runs_now(site):
    assert site.call("echo", 1, eta=datetime(2001, 1, 1, tzinfo=UTC)) == 1


def test_delayed_tasks_do_not_hold_up_others(site):
    delayed = [site.send("echo", countdown=86_400) for _ in range(20)]
    assert site.call("echo", 1) == 1
    assert not any(map(site.tries, delayed))


def test_a_task_runs_before_it_expires(site):
    assert site.call("echo", 1, expires=3600) == 1


@pytest.mark.parametrize("options", [{"expires": -1}, {"expires": 0.2, "countdown": 0.4}], ids=["sent", "delayed"])
def test_an_expired_task_is_revoked(site, options):
    id = site.send("echo", **options)
    assert site.noted("task_revoked", id).expired
    assert (site.outcome(id).state, site.tries(id)) == ("REVOKED", 0)


def test_a_task_expires_while_the_pool_is_full(site):
    site.hold(), site.hold()
    expires = datetime.now(UTC) + timedelta(seconds=0.3)
    id = site.send("echo", expires=expires)
    site.until(lambda: datetime.now(UTC) > expires)
    site.release()
    assert site.outcome(id).state == "REVOKED"


def test_a_task_is_sent_from_a_running_event_loop(site):
    code = """
        import asyncio
        async def view():
            return add.delay(1, 2).id
        asyncio.run(view())
    """
    assert site.result(site.evaluate(code)) == 3


def test_tasks_are_sent_from_many_threads(site):
    code = """
        from concurrent.futures import ThreadPoolExecutor
        with ThreadPoolExecutor(12) as pool:
            ids = list(pool.map(lambda number: echo.delay(number).id, range(24)))
        ids
    """
    assert [site.result(id) for id in site.evaluate(code)] == list(range(24))


def test_a_task_is_sent_from_a_forked_process_that_exits_at_once(site):
    code = """
        echo.delay()
        if not (child := os.fork()):
            try:
                add.apply_async((1, 2), task_id=id)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
    """
    site.evaluate(code, id=(id := str(uuid4())))
    assert (site.result(id), site.call("echo", 1)) == (3, 1)


def test_a_task_is_sent_over_a_connection_that_was_checked(site):
    code = """
        with app.connection_for_write() as connection:
            connection.ensure_connection(max_retries=1)
            id = add.apply_async((1, 2), connection=connection).id
        id
    """
    assert site.result(site.evaluate(code)) == 3


def test_the_celery_command_sends_a_task(site):
    command = site.celery("call", "shop.add", "--args=[1, 2]")
    assert command.wait() == 0, command.log
    assert site.result(command.log.split()[-1]) == 3
