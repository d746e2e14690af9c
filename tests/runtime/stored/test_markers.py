from typing import get_args

import pytest

from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.stored import markers as m
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from tests.runtime.rig import events_of

MARKERS = {
    "osprotocol cleanup": m.Cleanup(),
    "osprotocol finishing": m.FinishingStep(),
    "osprotocol stopped during": m.StoppedDuring(),
    "osprotocol stopped before": m.StoppedBefore(),
    "osprotocol escaping": m.EscapingFailure(),
    "osprotocol reactions": m.PossibleReactions(),
    "osprotocol resolved": m.ResolvedClauses(),
    "osprotocol draws": m.CountedGeneratedValues(),
    "osprotocol unread": m.UnreadAnswer(),
    "osprotocol rejection": m.QuestionedRejection(),
    "osprotocol denied": m.RaisedDenial(),
    "osprotocol returns 7k@2027-01-01T00:00:00+00:00": m.UnreadDenial("7k@2027-01-01T00:00:00+00:00"),
    "osprotocol first step": m.FirstStep(),
    "osprotocol checkpoints import orders": m.SavesCheckpoints("import orders"),
    "osprotocol declined fee": m.DeclinedPatch("fee"),
    "osprotocol old fee": m.OldCode("fee"),
    "osprotocol job @k,a b,t,n,b,1,,,2": m.HostedJob(IdenticalCall("k", "a b", "t", "n", "b", "1", "", "", "2")),
    "osprotocol swap 2 4.1.1": m.PositionSwap(2, "4.1.1"),
    "osprotocol agents 1f0c": m.AdapterPath("1f0c"),
    "osprotocol verdict 1f0c 1": m.ToolVerdict("1f0c", 1),
    "osprotocol call 1f0c": m.ToolCallRecord("1f0c"),
    "osprotocol call 1f0c 3": m.ToolCallRecord("1f0c", 3),
    "osprotocol discarded 3": m.DiscardedSaga(3),
    "osprotocol offered 1": m.OfferedSaga(1),
    "osprotocol abandoned": m.AbandonedSaga(),
    "osprotocol undone": m.UndoneCall(),
    "osprotocol repeats 2.1.2": m.RepeatedCall("2.1.2"),
}


def history_with(*names, at="1"):
    return read_journal(events_of(*(("patch.taken", at, name, None, None) for name in names)))


@pytest.mark.parametrize("name", MARKERS)
def test_a_marker_has_its_stored_name(name):
    assert (MARKERS[name].name, m.parse_marker(name)) == (name, MARKERS[name])


def test_every_marker_has_a_sample():
    assert set(map(type, MARKERS.values())) == set(get_args(m.Marker))


@pytest.mark.parametrize("name", ["cleanup", "osprotocol", "osprotocol later", "osprotocol swap x 1", "osprotocol job"])
def test_another_name_is_no_known_marker(name):
    assert m.parse_marker(name) is None


def test_the_patches_of_a_history_are_only_the_users():
    assert list(history_with("fee", "osprotocol later", *MARKERS).patches) == [("1", "fee")]


def test_an_unknown_marker_is_kept_for_a_retry():
    assert history_with("osprotocol later").markers.stored == {("1", "osprotocol later"): None}


def test_a_cleanup_is_what_follows_its_marker_or_is_inside_that_operation():
    markers = history_with(m.Cleanup.name, at="1.1.2").markers
    positions = "1.1.1", "1.1.2", "1.1.2.1.1", "1.1.3", "1.2.3", "2"
    assert list(filter(markers.is_cleanup, positions)) == ["1.1.2.1.1", "1.1.3"]
