"""A sender is told when its tasks do not go where it may think."""

import pytest

from tests.celery.conftest import sqlite_only

pytestmark = sqlite_only

LISTEN = """
import logging.handlers

heard = logging.handlers.BufferingHandler(100)
logging.getLogger("osprotocol").addHandler(heard)
"""


def warnings_of(site, code):
    return site.evaluate(f"{LISTEN}\n{code}\n[record.getMessage() for record in heard.buffer]")


@pytest.mark.parametrize("url", [None, "unused"])
def test_an_ordinary_sender_is_not_warned(new_site, url):
    assert warnings_of(new_site(broker_url=url), "echo.delay()") == []


@pytest.mark.parametrize(
    ("options", "send"),
    [
        ({"broker_url": "memory://"}, "echo.delay()"),
        ({"environment": {"CELERY_BROKER_URL": "memory://"}}, "echo.delay()"),
        ({}, "echo.apply_async(connection=app.connection_for_write('memory://ann:hunter2@other'))"),
    ],
    ids=["setting", "variable", "connection"],
)
def test_an_ignored_broker_url_is_named_once_without_its_password(new_site, options, send):
    [warning] = warnings_of(new_site(**options), f"{send}; {send}")
    assert ("URL memory://" in warning, "hunter2" in warning) == (True, False)


@pytest.mark.parametrize(
    "send",
    [
        "app.conf.update(broker_url=url, broker_transport=None); echo.delay()",
        "echo.apply_async(connection=app.connection_for_write(url, transport='redis'))",
    ],
    ids=["setting", "connection"],
)
def test_the_remedy_sends_to_that_broker(new_site, send):
    site = new_site()
    assert site.evaluate(f"{send}; import redis; redis.from_url(url).llen('celery')", url=site.redis_url) == 1


def test_a_sender_without_a_database_url_is_warned(new_site):
    [warning] = warnings_of(new_site(), "del os.environ['OSP_URL']; echo.delay()")
    assert "OSP_URL is not set" in warning


def test_a_worker_names_a_second_application_that_has_kept_its_broker(new_site):
    site = new_site(code="second = Celery('mailer', broker='memory://', set_as_current=False)", broker_url="unused")
    assert "the application 'mailer' sends its tasks to a broker" in site.start().log
