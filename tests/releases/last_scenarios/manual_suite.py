"""The last release's manual as tests. `python -m tests.releases.last_scenarios` gives this file to pytest."""

import pytest

from tests.files import ROOT
from tests.releases.last_scenarios import exceptions, manual, reference
from tests.releases.last_scenarios.selection import gate_slice, known_changes

EXAMPLES = manual.examples()
EXCEPTIONS = exceptions.read("examples")


def selected_examples():
    if (number := gate_slice()) is None:
        return EXAMPLES
    changed = known_changes()
    return [example for example in EXAMPLES if example.is_in_slice(number, EXCEPTIONS, changed)]


@pytest.mark.parametrize(
    "example", [exceptions.parameter_of(one, one.id, EXCEPTIONS.get(one.id)) for one in selected_examples()]
)
def test_an_example_of_the_last_manual_works(example, tmp_path):
    example.check(tmp_path)


def test_each_exception_names_an_example_and_quotes_the_changelog():
    assert exceptions.problems_of(EXCEPTIONS, [one.id for one in EXAMPLES], exceptions.changelog()) == []


def test_the_reference_has_lost_only_the_names_that_the_changelog_explains():
    released, listed = reference.names_in(manual.folder() / "docs"), exceptions.read("reference")
    assert sorted(released - reference.names_in(ROOT / "docs")) == sorted(listed)
    assert exceptions.problems_of(listed, released, exceptions.changelog()) == []
