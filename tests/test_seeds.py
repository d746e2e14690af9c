"""The hash seed and the order of the tests come from the slice's number, unless they are given."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.files import ROOT
from tests.gate.rotation import FILE, current_slice

pytestmark = pytest.mark.slow


def output_of(*command, folder=ROOT, **variables):
    inherited = {name: value for name, value in os.environ.items() if name not in ("PYTHONHASHSEED", "MAKEFLAGS")}
    return subprocess.check_output(command, cwd=folder, env=inherited | variables, text=True).strip()


@pytest.fixture
def archive(tmp_path):
    """The Makefile without git, and a pytest that only prints its hash seed."""
    shutil.copy(ROOT / "Makefile", tmp_path)
    (tmp_path / FILE).parent.mkdir(parents=True)
    (tmp_path / FILE).write_text('number = 42\nsince = "a2245f52"\n')
    (tmp_path / "pytest").write_text("#!/bin/sh\necho $PYTHONHASHSEED\n")
    (tmp_path / "pytest").chmod(0o755)
    return tmp_path


def hash_seed_of(target, folder, **variables):
    return int(output_of("make", "-s", "-o", "lint", "-o", "setup", "BIN=.", target, folder=folder, **variables))


@pytest.mark.parametrize("target", ["test", "test-slow"])
def test_the_hash_seed_is_the_number_of_the_slice(archive, target):
    assert hash_seed_of(target, archive) == 42


def test_a_given_hash_seed_is_kept(archive):
    assert hash_seed_of("test", archive, PYTHONHASHSEED="0") == 0


def header(*options, **variables):
    return output_of(sys.executable, "-m", "pytest", "--co", __file__, *options, **variables)


def test_the_order_comes_from_the_slice():
    assert f"--randomly-seed={current_slice().number}\n" in header()


def test_given_seeds_are_printed():
    assert {"--randomly-seed=7", "PYTHONHASHSEED=5,"} <= set(header("--randomly-seed=7", PYTHONHASHSEED="5").split())
