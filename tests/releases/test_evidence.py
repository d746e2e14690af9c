"""`make add-release` says which published results are older than the previous release."""

import subprocess

import pytest

from tests.lab.guarantees import HARNESSES
from tests.releases.evidence import published, warnings_about


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    folder = tmp_path_factory.mktemp("repository")
    git = ["git", "-C", folder, "-c", "user.name=Test", "-c", "user.email=test@example.org"]
    subprocess.run([*git, "init", "-q"], check=True)
    for name in ("before", "release", "after"):
        subprocess.run([*git, "commit", "-q", "--allow-empty", "--no-gpg-sign", "-m", name], check=True)
        subprocess.run([*git, "branch", name], check=True)
    return folder


@pytest.mark.parametrize("commit", ["before", "0123abcd", None])
def test_a_result_of_an_earlier_or_unknown_commit_is_named_with_its_command(repository, commit):
    [warning] = warnings_about([("soak", commit, "make lab"), ("fuzz", "after", "make lab")], "release", repository)
    assert warning.endswith("results of soak are older than the release release. Run `make lab`.")


@pytest.mark.parametrize("commit", ["release", "after"])
def test_a_result_since_the_release_is_current(repository, commit):
    assert warnings_about([("soak", commit, "make lab")], "release", repository) == []


def test_the_results_of_lab_chaos_and_benchmarks_are_found():
    assert {name for name, _, _ in published()} >= {*HARNESSES, "chaos", "tasks", "sqlite"}


def test_every_published_result_names_its_commit():
    assert [name for name, commit, _ in published() if not commit] == []
