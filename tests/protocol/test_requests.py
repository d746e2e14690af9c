"""A request that was read through a client is a value like any other."""

import copy
import pickle
from datetime import UTC, datetime
from typing import Any, cast

import pytest

from osprotocol import Request
from osprotocol._client.responder import Responder
from osprotocol.errors import ApprovalRejectedError, NoClientError
from osprotocol.protocol.request import Approval


def asked() -> Request:
    return Request(
        id="2h8k1r-5",
        run_id="2h8k1r",
        workflow="publish",
        kind="approval",
        status="open",
        prompt="Publish?",
        digest="0" * 64,
        opened_at=datetime(2026, 1, 1, tzinfo=UTC),
    )


def bound() -> Request:
    return Responder(cast(Any, None), "2h8k1r").bind(asked())


def test_where_a_request_was_read_makes_no_difference() -> None:
    """It equals the same request from elsewhere, and has the same form on the wire."""
    assert bound() == asked() == bound()
    assert bound().to_wire() == asked().to_wire()


def test_a_request_is_pickled_without_its_client() -> None:
    """And copied with it."""
    assert pickle.loads(pickle.dumps(bound())) == asked()
    assert copy.deepcopy(bound())._responder is not None


async def test_a_request_that_no_client_read_takes_no_answer() -> None:
    """It says so."""
    with pytest.raises(NoClientError, match="2h8k1r-5 was not read with a client"):
        await pickle.loads(pickle.dumps(bound())).approve()


@pytest.mark.parametrize("outcome", ["approved", "expired"])
def test_a_granted_approval_is_true(outcome):
    assert Approval(approved=True, outcome=outcome, timestamp=datetime.now(UTC))


@pytest.mark.parametrize("outcome", ["rejected", "expired"])
def test_a_truth_test_of_a_denial_raises(outcome):
    with pytest.raises(ApprovalRejectedError, match=outcome):
        bool(Approval(approved=False, outcome=outcome, timestamp=datetime.now(UTC)))
