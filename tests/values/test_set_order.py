"""A set that becomes a sequence or text is sorted. `{8, 1}` iterates as 8, 1 with every hash seed."""

import json
import subprocess
import sys
from collections import defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Annotated, Any

import pytest
from pydantic import BaseModel, BeforeValidator, InstanceOf, PlainSerializer

from osprotocol import ApprovalConfig, testing, workflow
from osprotocol._definition.parameters import Parameters
from osprotocol._values.identity.sets import in_order, with_sorted_sets
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_undeclared, dump_untyped
from osprotocol.errors import IdempotencyConflictError, InvalidValueError
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout


class Mail(BaseModel):
    to: list[int] = []
    tags: set[int] = set()


@dataclass(frozen=True)
class Pair:
    ids: frozenset[int]


@workflow(name="set_order.listed")
async def listed(ctx, ids: list[int]) -> list[int]:
    return ids


def test_members_that_cannot_be_compared_have_an_order():
    members = [2, 10.5, "a", (1, "a"), ("a", 1), date(2020, 1, 1), frozenset({8, 1}), None, Pair(frozenset({3}))]
    assert in_order(set(members)) == members


def test_a_validator_may_add_to_a_set_that_becomes_a_list():
    def with_zero(ids):
        if isinstance(ids, set):
            ids.add(0)
        return list(ids)

    assert Codec(Annotated[list[int], BeforeValidator(with_zero)], "value").dump({8, 1})[1] == [0, 1, 8]


def test_a_serializer_may_make_another_set_of_the_same_class():
    kind = Annotated[set[int], PlainSerializer(lambda ids: list(type(ids)(ids)))]
    assert Codec(kind, "input", is_input=True).dump({8, 1})[0] == b"[1,8]"


def test_a_key_is_printed_with_its_sets_in_order():
    key = "a", {8, 1}, set(), Pair(frozenset([8, 1]))
    assert str(with_sorted_sets(key)) == "('a', {1, 8}, set(), Pair(ids=frozenset({1, 8})))"


@pytest.mark.parametrize(
    ("kind", "value", "expected"),
    [
        (list[int], {8, 1}, [1, 8]),
        (tuple[int, ...], frozenset([8, 1]), (1, 8)),
        (deque[int], {8, 1}, deque([1, 8])),
        (Iterable[int], {8, 1}, [1, 8]),
        (list[list[int]], {frozenset([8, 1]), frozenset([0])}, [[0], [1, 8]]),
        (dict[str, list[int]], defaultdict(set, a={8, 1}), defaultdict(set, a=[1, 8])),
        (Mail, {"to": {8, 1}}, Mail(to=[1, 8])),
        (tuple[InstanceOf[set], InstanceOf[frozenset]], ({8, 1}, frozenset([1])), ({8, 1}, frozenset([1]))),
        (tuple[set, frozenset], ({8, 1}, frozenset([8, 1])), ({8, 1}, frozenset([8, 1]))),
    ],
)
def test_a_set_for_a_sequence_is_sorted(kind, value, expected):
    back = Codec(kind, "result").dump(value, lambda *loss: pytest.fail(str(loss)))[1]
    assert (back, type(back)) == (expected, type(expected))


@pytest.mark.parametrize(("kind", "value"), [(set[int], [8, 1]), (Mail, Mail(tags={8, 1})), (Pair, {"ids": {8, 1}})])
def test_a_declared_set_is_sorted_in_an_input(kind, value):
    assert b"[1,8]" in Parameters("flow", {"value": kind}, {}).dump((value,), {})


@pytest.mark.parametrize("role", ["message", "answer", "reply", "editable", "shown"])
def test_a_set_without_a_declared_type_is_sorted(role):
    assert json.loads(dump_untyped([{8, 1}, Mail(tags={8, 1})], "value", role)) == [[1, 8], {"to": [], "tags": [1, 8]}]


def test_the_members_of_a_sorted_reply_keep_their_classes():
    members = [1, 8, "a", "b", date(2020, 1, 1)]
    assert Codec(Any, "reply").load(dump_undeclared(set(members), "reply", "reply")) == members


def test_a_value_with_a_set_that_contains_itself_is_rejected():
    value = [{8, 1}]
    value += [value, value]
    with pytest.raises(InvalidValueError):
        Codec(list[list[int]], "result").dump(value)


def test_sets_of_people_make_the_same_rules_as_sorted_lists():
    one, other = (ApprovalConfig(approvers=kind("abcdef"), not_by=kind([*"uvwxyz", None])) for kind in (set, list))
    assert one.to_wire() == other.to_wire()


async def test_the_order_of_a_list_still_counts_under_a_key():
    async with testing.connect():
        await listed.with_options(key="k").start({8, 1})
        with pytest.raises(IdempotencyConflictError):
            await listed.with_options(key="k").start([8, 1])


def problems(folder, checkout, seed, *words):
    command = [sys.executable, "-P", Path(__file__).with_name("set_program.py"), *words]
    environment = {**environment_of(checkout), "PYTHONHASHSEED": seed}
    return json.loads(subprocess.check_output(command, cwd=folder, env=environment, timeout=PATIENCE_S))


@pytest.mark.slow
def test_runs_and_keys_hold_under_another_hash_seed(tmp_path):
    problems(tmp_path, ROOT, "1", "start")
    assert problems(tmp_path, ROOT, "3", "continue") == []


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "subjects"), [("1", ()), ("3", ("approval", "limit"))])
def test_what_a_release_stored_unsorted_still_matches(tmp_path, seed, subjects):
    if not is_in_history("f22270a5"):
        pytest.skip("this checkout lacks f22270a5")
    problems(tmp_path, shared_checkout("f22270a5"), "1", "start", *subjects)
    assert problems(tmp_path, ROOT, seed, "continue", *subjects) == []
