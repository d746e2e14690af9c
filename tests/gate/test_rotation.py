"""The slice's number and the changed files, in a repository of their own."""

import shutil
import subprocess

import pytest

from tests.gate.rotation import FILE, NoHistoryError, advance, changed_files, current_slice

pytestmark = pytest.mark.slow


def commit(root, *names):
    for name in names:
        (root / name).write_text(name)
    settings = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    for command in (["init"], ["add", "."], ["commit", "-m", "Change"]):
        subprocess.run(["git", *settings, *command], cwd=root, check=True, capture_output=True)


@pytest.fixture
def root(tmp_path):
    (tmp_path / FILE).parent.mkdir(parents=True)
    (tmp_path / FILE).write_text('number = 7\nsince = "earlier"\n')
    commit(tmp_path, "test_old.py", "test_edited.py")
    advance("HEAD", tmp_path)
    return tmp_path


def test_the_number_rises_once_for_the_same_beginning(root):
    assert advance("HEAD", root).number == 8


def test_another_commit_keeps_the_slice(root):
    commit(root, "test_new.py")
    assert current_slice(root).number == 8


def test_all_changes_of_the_issue_count_whether_committed_or_not(root):
    commit(root, "test_first.py")
    commit(root, "test_größe.py")
    (root / "test_edited.py").write_text("edited")
    (root / "test_untracked.py").touch()
    assert changed_files(root) == {FILE, "test_first.py", "test_größe.py", "test_edited.py", "test_untracked.py"}


def test_the_next_issue_begins_without_the_changes_of_the_last(root):
    commit(root, "test_new.py")
    advance("HEAD", root)
    assert changed_files(root) == {FILE}


def test_an_unknown_commit_leaves_the_slice_as_it_is(root):
    with pytest.raises(NoHistoryError, match="the commit mian"):
        advance("mian", root)
    assert current_slice(root).number == 8


def test_without_git_the_changes_are_unknown(root):
    shutil.rmtree(root / ".git")
    with pytest.raises(NoHistoryError):
        changed_files(root)
