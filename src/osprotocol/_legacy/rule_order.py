"""Reconstructs the order in which releases up to 0.3.0 digested the sets in a request's rules.

The *rules* of an approval are a tuple of its options, such as its timeout and approvers, and their digest is part of
the request's fingerprint. If the user passes names as a set, this release sorts them. The earlier releases took the
set's iteration order, which can differ between processes. To recognize their records, the caller tries each order that
`rule_orderings` yields.

For example, ``approvers={"bo", "al"}`` is in the rules as ``["al", "bo"]``, and an old digest may have
``["bo", "al"]``.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import Event, RequestState
from osprotocol._values.json import decode
from osprotocol.protocol.approval import ApprovalConfig


def rule_orderings(
    rules: tuple[Any, ...], config: ApprovalConfig | None, opened: Event | None, query_rows: Callable[..., list[Any]]
) -> Iterator[tuple[Any, ...]]:
    """Yield the rules in each order that a recorded digest may have used.

    The rules come first as they are. If the user passed a set, they follow in this process's iteration order, and then
    in the order of the stored request.

    Args:
        rules: the rules of the current call, with their sets sorted.
        config: the options of the approval; None for other requests.
        opened: the event that opened the recorded request, if there is one.
        query_rows: runs a named query with its parameters, and returns the rows. It is called only for the last order.
    """
    yield rules
    # `_order_by_set` has the iteration order of each option that was passed as a set, by the option's name.
    if config is None or not config._order_by_set:
        return
    yield _reordered(rules, config._order_by_set)
    if opened is None:
        return
    request_id = decode(opened.value)["requestId"]
    for row in query_rows("request_by_id", (request_id,)):  # There is at most one.
        stored_request = RequestState._make(row)
        # The stored request has the names in the order of the release that opened it. The approvers and channels are
        # columns of their own, and the other options are in the column `rules`.
        order_by_column = {"approvers": decode(stored_request.approvers), "channels": decode(stored_request.channels)}
        yield _reordered(rules, order_by_column | parse_rules(stored_request.rules)._asdict())


def _reordered(rules: tuple[Any, ...], order_by_name: Mapping[str, Sequence[Any]]) -> tuple[Any, ...]:
    """Return the rules with each list of names put in the order that `order_by_name` has for its option."""
    return tuple(_reordered_rule(rule, ("approvers", "channels"), order_by_name) for rule in rules)


def _reordered_rule(rule: Any, option_names: Sequence[str], order_by_name: Mapping[str, Sequence[Any]]) -> Any:
    """Return one rule with its names reordered; the rule itself if it has no names, or no order fits.

    The options `not_by` and `escalate_to` are entries of a dict. The approvers and channels are bare lists, which do
    not say which option they are. So a list takes the order of the first of `option_names` that has all its members.
    """
    if isinstance(rule, dict):
        names = rule.keys() & {"not_by", "escalate_to"}
        return rule | {name: _reordered_rule(rule[name], (name,), order_by_name) for name in names}
    if not isinstance(rule, list | tuple):
        return rule
    for name in option_names:
        ordered = [member for member in order_by_name.get(name, ()) if member in rule]
        if len(ordered) == len(rule):
            return type(rule)(ordered)
    return rule
