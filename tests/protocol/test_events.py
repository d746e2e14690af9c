"""The samples of events, from which the documents are made, are whole."""

from typing import get_args

import pytest

from osprotocol.protocol.events import Event, EventType
from tests.protocol.event_samples import AT, RUN, SAMPLES, check_event

TYPES = [type for samples in SAMPLES.values() for type in samples]


def test_every_type_of_event_has_one_sample() -> None:
    """A new type gets its words."""
    assert sorted(TYPES) == sorted(get_args(EventType))


@pytest.mark.parametrize("type", TYPES)
def test_a_sample_is_an_event_and_says_what_its_data_is(type: EventType) -> None:
    """It has the form of the wire, and no field without words."""
    sample = next(samples[type] for samples in SAMPLES.values() if type in samples)
    wire = {"runId": RUN, "number": 7, "cursor": 41, "at": AT, "type": type, **sample.wire}
    check_event(Event.model_validate(wire))


def test_an_event_that_has_more_to_tell_is_found() -> None:
    """The check that the conformance suite makes can fail."""
    wire = {"runId": RUN, "number": 7, "cursor": 41, "at": AT, "type": "run.paused", "data": {"mood": "bad"}}
    with pytest.raises(AssertionError, match="mood"):
        check_event(Event.model_validate(wire))
