"""The waiting, interrupted, failed and cancelling tasks that the bridge of a release stored."""

import pytest

from tests.celery.conftest import bridge_only
from tests.releases import celery_runs, databases
from tests.releases.catalog import ROOT
from tests.releases.conftest import url  # noqa: F401 - a fixture


@pytest.fixture(params=celery_runs.FOLDER_BY_RELEASE)
def dump(request, broker):
    return celery_runs.FOLDER_BY_RELEASE[request.param] / f"{broker}.sql.xz"


@bridge_only
def test_stored_tasks_finish_as_they_do_with_their_release(url, dump):  # noqa: F811
    manifest = databases.manifest_of(dump)
    finished = celery_runs.finish(ROOT, url, manifest)
    assert finished["results"] == manifest["results"]
    assert finished["effects"] == manifest["effects"]
