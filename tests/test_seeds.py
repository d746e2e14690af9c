"""The hash seed and the order of the tests come from the commit, unless they are given."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]

pytestmark = pytest.mark.slow


def output_of(*command, folder=ROOT, **variables):
    inherited = {name: value for name, value in os.environ.items() if name not in ("PYTHONHASHSEED", "MAKEFLAGS")}
    return subprocess.check_output(command, cwd=folder, env=inherited | variables, text=True).strip()


@pytest.fixture
def archive(tmp_path):
    """The Makefile without a commit, and a pytest that only prints its hash seed."""
    (tmp_path / "tests").mkdir()
    for name in ("Makefile", "tests/seed.sh"):
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "pytest").write_text("#!/bin/sh\necho $PYTHONHASHSEED\n")
    (tmp_path / "pytest").chmod(0o755)
    output_of("git", "init", "-q", folder=tmp_path)
    return tmp_path


def hash_seed_of(target, folder, **variables):
    return int(output_of("make", "-s", "-o", "lint", "-o", "setup", "BIN=.", target, folder=folder, **variables))


@pytest.mark.parametrize("target", ["test", "test-slow"])
def test_the_hash_seed_comes_from_the_commit(archive, target):
    author = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    output_of("git", *author, "commit", "--allow-empty", "-m", "Begin", folder=archive)
    assert hash_seed_of(target, archive) == int(output_of("git", "rev-parse", "HEAD", folder=archive)[:8], 16)


def test_without_a_commit_the_hash_seed_is_fixed(archive):
    assert hash_seed_of("test", archive) == 1


def test_a_given_hash_seed_is_kept(archive):
    assert hash_seed_of("test", archive, PYTHONHASHSEED="0") == 0


def header(*options, **variables):
    return output_of(sys.executable, "-m", "pytest", "--co", "-m", "slow", __file__, *options, **variables)


def test_the_order_comes_from_the_commit():
    assert f"--randomly-seed={output_of('sh', 'tests/seed.sh')}\n" in header()


def test_given_seeds_are_printed():
    assert {"--randomly-seed=7", "PYTHONHASHSEED=5,"} <= set(header("--randomly-seed=7", PYTHONHASHSEED="5").split())
