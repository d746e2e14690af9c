"""An application with its own queues, routes, serializer and log format."""

from uuid import uuid4

import pytest

from tests.celery.conftest import once_in_ci

CODE = """
    from kombu import Exchange, Queue

    media, news = Exchange("media"), Exchange("news", type="topic")
    app.conf.task_queues = [
        Queue("main"),
        Queue("mail", routing_key="mail"),
        Queue("Bulk mail:EU/1", routing_key="bulk"),
        Queue("video", media, routing_key="media.video"),
        Queue("sport", news, routing_key="sport.#"),
    ]

    def greet(signal, **_):
        mark.delay(signal.name)

    for sent_at_start in (signals.worker_init, signals.worker_process_init, signals.worker_ready):
        sent_at_start.connect(greet)

    @app.task(bind=True)
    def mail_receipt(self, retries=0):
        if self.request.retries < retries:
            raise self.retry(countdown=0)
        return self.request.delivery_info["routing_key"]
"""
SETTINGS = {
    "task_default_queue": "main",
    "task_routes": {"shop.mail_*": {"queue": "mail"}},
    "task_serializer": "pickle",
    "accept_content": ["pickle", "json"],
    "task_compression": "gzip",
    "task_acks_late": True,
    "task_reject_on_worker_lost": True,
    "task_annotations": {"shop.hold_tidily": {"soft_time_limit": 1}},
    "worker_disable_rate_limits": True,
    "worker_task_log_format": "<%(task_id)s> %(message)s",
}


@pytest.fixture
def site(shared_site):
    return shared_site(code=CODE, **SETTINGS)


@pytest.mark.parametrize(
    ("options", "routing_key"),
    [
        ({}, "main"),
        ({"queue": "mail"}, "mail"),
        ({"queue": "Bulk mail:EU/1"}, "Bulk mail:EU/1"),
        ({"exchange": "media", "routing_key": "media.video"}, "media.video"),
        ({"queue": "sport", "routing_key": "sport.chess"}, "sport.chess"),
    ],
    ids=["default", "named", "odd-name", "direct", "topic"],
)
def test_the_worker_takes_from_all_declared_queues(site, options, routing_key):
    assert site.call("context", **options)["delivery_info"]["routing_key"] == routing_key


def test_a_route_chooses_the_queue(site):
    assert site.call("mail_receipt") == "mail"


def test_a_retry_stays_in_the_queue_of_its_call(site):
    assert site.call("mail_receipt", 1, queue="video") == "video"


def test_a_worker_takes_only_from_the_queues_that_it_is_given(new_site):
    site = new_site(code=CODE, **SETTINGS)
    main, mail, extra = [site.send("whereabouts", queue=queue) for queue in ("main", "mail", "extra")]
    worker = site.start(queues=["mail", "extra"])
    assert [site.result(id)["worker"] for id in (mail, extra)] == [worker.main_pid] * 2
    assert site.start().main_pid == site.result(main)["worker"]


def test_the_worker_leaves_an_undeclared_queue_alone(site):
    id = site.send("echo", queue="elsewhere")
    site.call("echo.s() | echo.s()")
    assert site.tries(id) == 0


def test_only_the_worker_decodes_a_pickle(site):
    label = str(uuid4())
    id = site.evaluate("unwrap.delay(Parcel(label)).id", label=label)
    assert site.result(id) == label
    assert {note.pid for note in site.notes("unpickled", label)} <= {
        site.worker.main_pid,
        site.noted("task_prerun", id).pid,
    }


def test_a_pickle_keeps_types_that_json_loses(site):
    assert site.call("show", {1: (2, {3})}) == "{1: (2, {3})}"


def test_a_pickle_that_cannot_be_decoded_does_not_stop_the_worker(site):
    code = """
        import shop
        shop.Novel = type("Novel", (), {"__module__": "shop"})
        show.delay(shop.Novel()).id
    """
    site.evaluate(code)
    site.logged("Can't decode message body")
    assert site.call("echo", 1) == 1


@once_in_ci
def test_the_setting_for_lost_workers_runs_a_task_again(site):
    assert site.call("die") == "survived"


@pytest.mark.parametrize("signal", ["worker_init", "worker_process_init", "worker_ready"])
def test_a_worker_sends_a_task_while_it_starts(site, signal):
    site.noted("mark", signal)


def test_an_annotation_sets_a_limit(site):
    assert site.call("hold_tidily") == "cleaned up"


def test_rate_limits_are_switched_off(site):
    assert [site.call("hourly") for _ in range(3)] == [None] * 3


def test_the_log_has_the_applications_format(site):
    site.logged(f"<{site.send('speak', 'this')}> logged this")
