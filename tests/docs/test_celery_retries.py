"""Each row of the guide's table of retries does what Celery does."""

import itertools
import random
import re
from contextlib import suppress
from pathlib import Path

import celery
import pytest

from osprotocol import Retry, RetryLater, current_step, task
from osprotocol.errors import RunFailedError

pytestmark = pytest.mark.slow

GUIDE = (Path(__file__).parents[2] / "docs" / "port-from-celery.md").read_text(encoding="utf-8")
SECTION = GUIDE.split("## Replace autoretry_for and self.retry")[1].split("\n#")[0]
ROWS = re.findall(r"^\| (`.*) \| (.*) \|$", SECTION, re.MULTILINE)
NAMES = {"Retry": Retry, "RetryLater": RetryLater, "current_step": current_step, "random": random}
assert ROWS


def read(cell, error):
    """Return the options in a cell, and a function that fails with the error and handles `OSError` as the cell says."""
    spans = re.findall("`(.*?)`", cell)
    handler = spans.pop(0) if spans[0].startswith("raise") else None

    def fail(self=None):
        if handler and error is OSError:
            exec(handler, NAMES | {"self": self})
        raise error

    return eval(f"dict({', '.join(spans)})", dict(NAMES)), fail


def delays_of_celery(cell, error):
    (options, fail), delays = read(cell, error), []

    class Recording(celery.Task):
        def on_retry(self, exc, task_id, args, kwargs, einfo):
            delays.append(einfo.exception.exc.when)

    with celery.Celery(set_as_current=False, broker="memory://", fixups=[]) as app:
        assert app.task(bind=True, base=Recording, shared=False, **options)(fail).apply().failed()
    return delays


def our_delays(osp, cell, error):
    (options, fail), moments = read(cell, error), []

    @task(name="docs.celery_retries", **options)
    def ported():
        moments.append(osp.clock.moment)
        fail()

    with suppress(RunFailedError):
        ported.delay().result()
    return [(after - before).total_seconds() for before, after in itertools.pairwise(moments)]


@pytest.mark.parametrize(("theirs", "ours"), ROWS, ids=[row[0] for row in ROWS])
def test_a_row_retries_the_same_errors_with_the_same_delays(osp, theirs, ours):
    assert our_delays(osp, ours, OSError) == delays_of_celery(theirs, OSError) != []
    assert our_delays(osp, ours, KeyError) == delays_of_celery(theirs, KeyError)


def test_the_recipe_for_jitter_draws_the_delays_of_celery(osp, monkeypatch):
    monkeypatch.setattr("celery.utils.time.random", random.Random(1))
    monkeypatch.setitem(NAMES, "random", random.Random(1))
    ours = re.search(r"`raise RetryLater\(random.*`", SECTION)[0] + "`retry=7`"
    theirs = "`autoretry_for=(OSError,), max_retries=7, retry_backoff=30`"
    assert our_delays(osp, ours, OSError) == delays_of_celery(theirs, OSError)
