"""Only None lets anyone answer, in Python. In JSON, an empty list does."""

import copy
import dataclasses

import pytest

from osprotocol import ApprovalConfig
from osprotocol._runtime.calls.describe import Arguments
from osprotocol.agents import Ask
from osprotocol.errors import InvalidOptionError


@pytest.mark.parametrize("nobody", [[], (), set(), iter([]), {}.keys()])
def test_an_empty_collection_raises(nobody):
    with pytest.raises(InvalidOptionError, match=r"approvers.*empty.*None"):
        ApprovalConfig(approvers=nobody)


def test_an_empty_list_in_a_dict_raises():
    with pytest.raises(InvalidOptionError, match="empty"):
        Ask({"approvers": []})


def test_json_has_an_empty_list_for_anyone():
    config = ApprovalConfig(approvers=None)
    assert (config.to_wire()["approvers"], ApprovalConfig.from_json('{"approvers": []}')) == ([], config)


@pytest.mark.parametrize("config", [ApprovalConfig(), ApprovalConfig.from_json("{}"), copy.deepcopy(ApprovalConfig())])
def test_a_config_for_anyone_can_be_changed(config):
    assert dataclasses.replace(config, required_approvals=2) == ApprovalConfig(required_approvals=2)


def test_a_config_for_anyone_has_the_digest_of_the_last_release():
    assert Arguments((ApprovalConfig(required_approvals=2),), {}).digest == "4ae04aec6259321e"
