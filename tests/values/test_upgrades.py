"""A call stays the same call on another Python, with other libraries, and wherever its packages are installed."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from runpy import run_path

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

from osprotocol import testing
from osprotocol._introspection.lambdas import lambdas_in
from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.stored.fingerprints import Fingerprint, IdentityDigests
from osprotocol._values.tagged.class_names import class_named
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout
from tests.values.bank import (
    WORLD,
    _fresh_world,  # noqa: F401 - a fixture
    behind_a_failure,
    outcome,
    question,
    transfer,
)

pytestmark = pytest.mark.slow


def unusual(folder, checkout, *words):
    """The runs of the program that did not simply complete without an effect."""
    command = [sys.executable, "-P", Path(__file__).with_name("upgraded_program.py"), *words]
    output = subprocess.check_output(command, cwd=folder, env=environment_of(checkout), timeout=PATIENCE_S)
    return {name: seen for name, seen in json.loads(output).items() if seen != ["completed"]}


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    if not is_in_history("762eaf45"):
        pytest.skip("this checkout lacks 762eaf45")
    folder = tmp_path_factory.mktemp("runs")
    unusual(folder, shared_checkout("762eaf45"), "start", "site-packages", "2")
    return folder


def test_runs_continue_after_pandas_is_upgraded_and_a_package_is_installed(tmp_path):
    unusual(tmp_path, ROOT, "start", "libs", "2")
    assert unusual(tmp_path, ROOT, "continue", "site-packages", "3") == {}


def test_runs_of_a_release_continue_with_the_same_libraries(released, tmp_path):
    assert unusual(shutil.copytree(released, tmp_path / "runs"), ROOT, "continue", "libs", "2") == {}


def test_only_a_retry_asks_about_a_frame_that_a_release_saw_in_other_storage(released, tmp_path):
    seen = unusual(shutil.copytree(released, tmp_path / "runs"), ROOT, "continue", "site-packages", "3")
    assert seen == {f"fails: {call}": ["asks"] for call in ("frame", "frame in a closure", "hosted frame")}


@pytest.mark.parametrize("gap", [None, np.nan])
def test_a_frame_matches_the_digest_that_a_release_gave_it_under_pandas_2(gap):
    def frame(text, dtype, unit):
        cells = pd.DataFrame({0: pd.Series([text, gap], dtype=dtype), 1: TIMES.as_unit(unit)})
        return (cells.set_axis(pd.Index(["name", "at"], dtype=dtype), axis=1),)

    recorded = Fingerprint(Arguments(frame("a", object, "ns"), {}).old.raw.digest, identity=IdentityDigests())
    assert [Arguments(frame(one, "str", "us"), {}).differing(recorded) is None for one in "ab"] == [True, False]


TIMES = pd.to_datetime(["2026-01-01 12:00:00.5", None])
ALIKE = {
    "strings": [pd.Series(["a", None], dtype=one) for one in (object, "string[python]", "string[pyarrow]")],
    "bare strings": [np.array(["a"]), np.array(["a"], "U9"), np.array(["a"], object), pd.array(["a"], "string")],
    "integers": [pd.Series([1, 2], dtype=one) for one in ("int64", "Int64", "int64[pyarrow]", object)],
    "gaps": [pd.Series([1.5, None], dtype=one) for one in ("float64", "Float64", object)],
    "instants": [TIMES.as_unit(one) for one in ("ms", "us", "ns")],
    "zoned instants": [TIMES.tz_localize("Asia/Tokyo").as_unit(one) for one in ("us", "ns")],
    "durations": [(TIMES - TIMES[0]).as_unit(one) for one in ("s", "ns")],
    "index": [pd.RangeIndex(2), pd.Index([0, 1])],
    "categories": [pd.Series(["a"], dtype=one).astype("category") for one in (object, "string")],
    "numpy instant": [np.datetime64("2026-01-01T12:00", one) for one in ("m", "us", "ns")],
    "polars": [pl.Series([1_000], dtype=pl.Datetime("us")), pl.Series([1], dtype=pl.Datetime("ms"))],
    "arrow": [pa.array(["a"]), pa.array(["a"], pa.large_string()), pa.chunked_array([["a"]])],
}


@pytest.mark.parametrize("values", ALIKE.values(), ids=ALIKE)
def test_the_storage_of_cells_is_no_difference(values):
    read = [Arguments((one,), {}) for one in values]
    assert len({(one.digest, *one.content.type_lines) for one in read}) == 1


def test_other_cells_are_a_difference():
    cells = [[1], [1.0], [True], ["1"], [None], [1, None], [None, 1], TIMES, TIMES + pd.Timedelta(1, "ns")]
    cells += [TIMES.tz_localize(zone) for zone in ("UTC", "Europe/London", "Asia/Tokyo")]
    assert len({Arguments((pd.Series(one),), {}).digest for one in cells}) == len(cells)


@pytest.mark.parametrize("column", [pd.Series, pl.Series, pa.array], ids=["pandas", "polars", "arrow"])
def test_the_width_of_numbers_is_a_difference(column):
    """It decides where arithmetic overflows."""
    assert len({Arguments((column(np.array([1], one)),), {}).digest for one in ("i1", "i8")}) == 2


def test_an_array_of_numbers_keeps_its_released_digest():
    assert not Arguments((np.arange(3),), {}).is_version_dependent


def test_a_path_that_python_3_13_has_stored_is_read():
    assert class_named("pathlib._local.Path") is Path


async def test_a_lambda_that_was_reformatted_and_moved_is_reused(tmp_path):
    texts = {
        1: "def make():\n    return lambda: transfer([x for x in 'b'][0])",
        2: 'def other():\n    return [lambda: transfer(\n  [y for y in "b"][0],\n) for _ in "a"][0]\nmake = other',
    }

    def call(version):
        (file := tmp_path / f"{version}.py").write_text(texts[version])
        exec(compile(texts[version], file, "exec"), names := {"transfer": transfer})
        return (names["make"](),)

    assert (await outcome(behind_a_failure(call)), WORLD.paid) == ("b", ["b", "a"])


async def test_a_person_is_asked_about_another_lambda_without_source():
    async with testing.connect() as client:
        _, request = await question(client, behind_a_failure(lambda n: (eval(f"lambda: transfer('{n}')"),)))
    assert (request.payload["reason"], WORLD.paid) == ("uncertain", ["1", "a"])


def test_a_file_that_has_changed_is_not_the_source_of_a_lambda(tmp_path):
    (file := tmp_path / "steps.py").write_text("pay = lambda: 'a'")
    code = run_path(str(file))["pay"].__code__
    file.write_text("pay = lambda: 'b'")
    assert code not in lambdas_in(str(file))
