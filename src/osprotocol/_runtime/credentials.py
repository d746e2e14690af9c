"""Tells the changes with which a client renews its credentials from changes to data."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol._values.state.readings import public_in
from osprotocol._values.state.snapshots import Difference

_NAME = re.compile(
    r"(?i)(^_*|(access|api|auth|bearer|refresh)[_-]?)token$|(api[_-]?key|authorization|jwt|password|secret)$"
)
"""Narrower than what is redacted: a `page_token` is data."""
_LIFETIME = re.compile(r"(?i)auth|deadline|exp(ir|$)|issued|logged|refresh|renew|signed|token|ttl|until|valid")
"""Replayed without its credential, such an attribute would keep the client from getting a new one."""
_TOKEN_CHARACTERS = 16
"""A shorter `token` is more likely a word or a currency."""


def without_renewals(differences: list[Difference], may_be_client: Callable[[Any], bool]) -> list[Difference]:
    """Leave out new credentials, with their expiry and the private attributes of their client."""
    clients, omitted = set[tuple[int, str]](), set[tuple[int, str]]()
    for one in differences:
        # A credential is in an attribute of its client, or in what that holds, such as its headers.
        client = next((node for node in one.node.lineage[:0:-1][:2] if may_be_client(node.holder)), None)
        if client is None or not isinstance(one.after, dict):
            continue
        for key in one.keys:
            if _has_credential(key, one.after.get(key) or one.before.get(key)):
                is_own = client is one.node and one.part == "attributes"
                clients.add((id(client.holder), "attributes"))
                omitted |= set() if is_own else {(id(one.node.holder), one.part)}
    kept = []
    for one in differences:
        if (place := (id(one.node.holder), one.part)) not in omitted:
            rest = _without_renewal(one) if place in clients else one
            kept += [rest] if rest is one or rest.keys else []
    return kept


def _without_renewal(change: Difference) -> Difference:
    before, after = public_in(change.before), public_in(change.after)
    secret = {name for one in (before, after) for name, value in one.items() if _has_credential(name, value)}

    def data_in(attributes: dict[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in attributes.items() if name not in secret and not _LIFETIME.search(name)}

    return change._replace(before=data_in(before), after=data_in(after))


def _has_credential(name: Any, value: Any) -> bool:
    inner = attributes_of(value) if kind_of(value) in ("object", "record") else value if type(value) is dict else {}
    texts = ((str(key), one) for key, one in ((name, value), *inner.items()) if type(one) in (str, bytes))
    return any(_NAME.search(key) and (key != "token" or len(one) >= _TOKEN_CHARACTERS) for key, one in texts)
