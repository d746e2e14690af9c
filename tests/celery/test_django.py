"""Sending inside Django's `atomic()`."""

from uuid import uuid4

import pytest

from tests.celery.conftest import bridge_only, sqlite_only

CODE = """
    import django
    from django.db import connection, transaction

    def checkout(send, *, is_rolled_back):
        django.setup()
        with transaction.atomic():
            connection.cursor().execute("SELECT 1")
            send()
            transaction.set_rollback(is_rolled_back)

    @app.task(bind=True)
    def charge(self):
        with transaction.atomic():
            if not self.request.retries:
                raise self.retry(countdown=0)
        return "charged"

    @app.task(bind=True)
    def delegate(self):
        with transaction.atomic():
            return self.replace(add.s(1, 2))
"""
DJANGO = {"code": CODE, "environment": {"DJANGO_SETTINGS_MODULE": "django_settings"}}
SEND = "checkout(lambda: echo.apply_async([1], task_id=id), is_rolled_back=is_rolled_back)"


@pytest.fixture
def site(shared_site):
    return shared_site(**DJANGO)


@pytest.fixture
def atomic_site(shared_site):
    return shared_site(**DJANGO, broker_transport_options={"atomic": True})


def test_a_task_runs_before_the_transaction_that_sent_it_ends(site):
    code = "got = []; checkout(lambda: got.append(echo.delay(1).get()), is_rolled_back=False); got"
    assert site.evaluate(code) == [1]


def test_a_task_runs_although_its_transaction_is_rolled_back(site):
    site.evaluate(SEND, id=(id := str(uuid4())), is_rolled_back=True)
    assert site.result(id) == 1


def test_a_task_is_sent_on_commit(site):
    code = "checkout(lambda: transaction.on_commit(mark.s(label).delay), is_rolled_back=False)"
    site.evaluate(code, label=(label := str(uuid4())))
    site.noted("mark", label)


def test_a_retry_inside_a_transaction_is_not_rolled_back(site):
    assert site.call("charge") == "charged"


@bridge_only
def test_with_the_option_only_a_committed_task_runs(atomic_site):
    discarded, committed = str(uuid4()), str(uuid4())
    atomic_site.evaluate(SEND, id=discarded, is_rolled_back=True)
    atomic_site.evaluate(SEND, id=committed, is_rolled_back=False)
    assert (atomic_site.result(committed), atomic_site.notes("task_received", discarded)) == (1, [])


@sqlite_only
async def test_the_option_works_without_our_django_app(new_site):
    environment = DJANGO["environment"] | {"WITHOUT_APP": "1"}
    site = new_site(code=CODE, environment=environment, broker_transport_options={"atomic": True})
    site.evaluate(SEND, id="discarded", is_rolled_back=True)
    site.evaluate(SEND, id="committed", is_rolled_back=False)
    async with site.client() as client:
        assert [run.labels["celery-id"] async for run in client.runs()] == ["committed"]


@bridge_only
@pytest.mark.parametrize(("task", "result"), [("charge", "charged"), ("delegate", 3)], ids=["retry", "replace"])
def test_with_the_option_a_task_that_continues_itself_is_not_rolled_back(atomic_site, task, result):
    assert atomic_site.call(task) == result


@bridge_only
def test_with_the_option_a_ping_inside_a_transaction_is_answered(atomic_site):
    code = """
        replies = []
        checkout(lambda: replies.extend(app.control.ping(timeout=100, limit=1)), is_rolled_back=True)
        replies
    """
    assert atomic_site.evaluate(code)
