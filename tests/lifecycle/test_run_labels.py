"""`RunLabels` keeps the released spelling of ``runs.labels``, and no other code knows it."""

import re
from pathlib import Path

import pytest

import osprotocol
from osprotocol._lifecycle.labels import RunLabels

SOURCE = Path(osprotocol.__file__).parent
STORED = '{"city":"Köln","shop":"x","=":"shop=city","":"Order tea","=queue":"mail"}'


def test_new_labels_have_the_released_spelling():
    user = {"city": "Köln", "shop": "x"}
    labels = RunLabels.of(user, inherited=["shop", "city", "shop"], title="Order tea", declared_queue="mail")
    assert labels.format() == STORED


def test_each_fact_is_a_field():
    labels = RunLabels.parse(STORED)
    assert labels.user == labels.inherited == {"city": "Köln", "shop": "x"}
    assert (labels.title, labels.declared_queue) == ("Order tea", "mail")


def test_inherited_labels_come_first_and_yield_to_own_values():
    own = RunLabels.of({"own": "1", "shop": "y"}, title="Pack")
    assert own.inheriting({"shop": "x"}).format() == '{"shop":"y","own":"1","":"Pack","=":"shop"}'


def test_a_run_passes_on_what_it_inherits_and_what_it_adds():
    own = RunLabels.of({"own": "1", "private": "2"}, inherited=["own"])
    assert own.inheriting({"shop": "x"}).inherited == {"shop": "x", "own": "1"}


def test_an_entry_of_a_later_release_is_kept_and_hidden():
    labels = RunLabels.parse('{"=later":"1"}').with_user({"shop": "x"})
    assert (labels.format(), labels.user) == ('{"=later":"1","shop":"x"}', {"shop": "x"})


@pytest.mark.parametrize("text", ['{"":"Or', "[]", None])
def test_damaged_labels_can_count_as_none(text):
    labels = RunLabels.parse_or_empty(text)
    assert (labels.user, labels.inherited, labels.title, labels.declared_queue) == ({}, {}, None, None)


def modules_with(pattern):
    paths = (path for path in SOURCE.rglob("*.py") if re.search(pattern, path.read_text(encoding="utf-8")))
    return {path.relative_to(SOURCE).as_posix() for path in paths}


def test_only_the_codec_spells_the_reserved_names():
    assert modules_with(r"""["']=queue|labels(\[|\.get\()"=?"|labels import .*\b_[A-Z]""") == {"_lifecycle/labels.py"}


def test_no_code_decodes_the_column_past_the_codec():
    assert modules_with(r"(?<!RunLabels\()\b(decode|decode_or|loads)\([\w.]*labels\b") == set()
