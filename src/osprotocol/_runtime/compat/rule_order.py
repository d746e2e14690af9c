"""The rules of a request with their sets unsorted, as the releases up to 0.3.0 recorded them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import Event, RequestState
from osprotocol._values.json import decode
from osprotocol.protocol.approval import ApprovalConfig


def orders_of(
    rules: tuple[Any, ...], config: ApprovalConfig | None, opened: Event | None, rows: Callable[..., list[Any]]
) -> Iterator[tuple[Any, ...]]:
    """Yield the rules as they are, then in the order of their sets here, then in that of the stored request."""
    yield rules
    if config is None or not config._order_by_set:
        return
    yield _arranged(rules, config._order_by_set)
    found = rows("request_by_id", (decode(opened.value)["requestId"],)) if opened else ()
    for one in map(RequestState._make, found):
        lists = {"approvers": decode(one.approvers), "channels": decode(one.channels)}
        yield _arranged(rules, lists | parse_rules(one.rules)._asdict())


def _arranged(rules: tuple[Any, ...], order_by_name: Mapping[str, Sequence[Any]]) -> tuple[Any, ...]:
    def arrange(rule: Any, names: Sequence[str] = ("approvers", "channels")) -> Any:
        if isinstance(rule, dict):
            return rule | {name: arrange(rule[name], (name,)) for name in rule.keys() & {"not_by", "escalate_to"}}
        for name in names if isinstance(rule, list | tuple) else ():
            if len(known := [one for one in order_by_name.get(name, ()) if one in rule]) == len(rule):
                return type(rule)(known)
        return rule

    return tuple(map(arrange, rules))
