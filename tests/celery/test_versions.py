"""The versions of Celery that the bridge accepts are those that the tests run."""

import tomllib
from importlib.metadata import version

import pytest
from packaging.requirements import Requirement

from tests.celery.conftest import once_in_ci, sqlite_only
from tests.celery.site import SenderError
from tests.celery.versions import PINS_BY_VERSION, VERSIONS, version_of_slice
from tests.files import ROOT
from tests.gate.rotation import SLICES

CHECK = """
    from unittest.mock import patch
    from osprotocol.celery._requirements import check_celery

    with patch("celery.VERSION", (*map(int, version.split(".")), 0)):
        check_celery()
"""


@once_in_ci
def test_the_sender_and_the_worker_run_the_chosen_version(site, celery_version):
    pins = PINS_BY_VERSION.get(celery_version) or {"celery": version("celery")}
    assert pins["celery"].startswith(f"{celery_version}.")
    assert site.evaluate("versions(names)", names=[*pins]) == pins
    assert site.call("versions", [*pins]) == pins


def test_the_versions_take_turns_from_slice_to_slice():
    assert tuple(map(version_of_slice, range(len(VERSIONS)))) == VERSIONS


def test_the_tests_of_a_slice_meet_every_version_in_later_rounds():
    assert {version_of_slice(3 + SLICES * rounds) for rounds in range(len(VERSIONS))} == set(VERSIONS)


def test_the_extra_allows_exactly_the_tested_versions():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    [extra] = map(Requirement, project["optional-dependencies"]["celery"])
    assert tuple(extra.specifier.filter(f"5.{minor}" for minor in range(20))) == VERSIONS


@sqlite_only
def test_every_tested_version_is_accepted(site):
    for tested in VERSIONS:
        site.evaluate(CHECK, version=tested)


@sqlite_only
@pytest.mark.parametrize("untested", ["5.3", "5.8", "6.4"])
def test_another_version_is_rejected_with_the_range_to_install(site, untested):
    with pytest.raises(SenderError, match=r"ImportError: .*install 'celery>=5\.4,<5\.8'"):
        site.evaluate(CHECK, version=untested)
