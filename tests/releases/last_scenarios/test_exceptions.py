"""An exception quotes one entry of the changelog, under the version that is not yet released."""

import pytest

from tests.releases.last_scenarios import exceptions

CHANGELOG = """# Changelog

## [0.7.0] - unreleased

### What you must do

- **A denial cancels the run.** Test
  `approved` instead.
- The run sleeps on.

## [0.6.0] - 2027-01-09

- Steps have limits.
"""


def problems_with(quote, changelog=CHANGELOG, name="pays"):
    return exceptions.problems_of({name: quote}, ["pays"], changelog)


@pytest.mark.parametrize("quote", ["A denial cancels the run", "Test `approved` instead"])
def test_a_part_of_one_entry_is_a_quote(quote):
    assert problems_with(quote) == []


@pytest.mark.parametrize(
    ("quote", "count"), [("Steps have limits", 0), ("What you must do", 0), ("It paid.", 0), ("", 0), ("run", 2)]
)
def test_any_other_text_is_rejected(quote, count):
    assert problems_with(quote) == [
        f"the exception pays must quote one unreleased entry of CHANGELOG.md, and quotes {count}"
    ]


def test_no_exception_outlasts_its_release():
    assert problems_with("A denial cancels the run", CHANGELOG.replace("unreleased", "2027-02-01")) != []


def test_an_exception_names_something():
    assert problems_with("The run sleeps on", name="gone") == ["the exception gone names nothing of the last release"]


def test_an_entry_outside_the_tables_is_rejected(tmp_path):
    (file := tmp_path / "exceptions.toml").write_text('pays = "A denial cancels the run"')
    with pytest.raises(ValueError, match="pays outside the tables"):
        exceptions.read("scenarios", file)


@pytest.mark.parametrize("kind", exceptions.KINDS)
def test_the_changelog_has_every_listed_quote(kind):
    """The stage checks this too, but only where git has the last release."""
    listed = exceptions.read(kind)
    assert exceptions.problems_of(listed, listed, exceptions.changelog()) == []
