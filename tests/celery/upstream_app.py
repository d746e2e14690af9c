"""The application of the worker for Celery's own tests, and the pytest plugin that gives the tests its settings."""

import json
import os
from contextlib import nullcontext

from celery.contrib.testing import worker
from celery.contrib.testing.app import DEFAULT_TEST_CONFIG, TestApp
from celery.contrib.testing.manager import Manager
from t.integration.tasks import ClassBasedAutoRetryTask

DEFAULT_TEST_CONFIG.update(
    json.loads(os.environ["TEST_SETTINGS"]),
    broker_url=os.environ["TEST_BROKER"],
    result_backend=os.environ["TEST_BACKEND"],
    result_extended=True,
    task_create_missing_queues=False,
)
app = TestApp(enable_logging=True, set_as_current=True)
app.set_default()
app.register_task(ClassBasedAutoRetryTask)


def pytest_configure() -> None:
    """The tests start no worker, and do not ask after each test whether it is idle, which takes a second."""
    worker.start_worker = lambda *_, **__: nullcontext()
    Manager.wait_until_idle = lambda _: None
