"""Tells the changes with which a client renews its credentials from changes to data."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from osprotocol._values.kinds import attributes_of, kind_of
from osprotocol._values.snapshots import Difference, public_in

_NAME = re.compile(
    r"(?i)(^_*|(access|api|auth|bearer|refresh)[_-]?)token$|(api[_-]?key|authorization|jwt|password|secret)$"
)
"""Narrower than what is redacted: a `page_token` is data."""
_TOKEN_CHARACTERS = 16
"""A shorter `token` is more likely a word or a currency."""


def without_renewals(differences: list[Difference], may_be_client: Callable[[Any], bool]) -> list[Difference]:
    """Leave out new credentials, and the attributes of their client that changed with them, such as their expiry.

    If a credential is in a private attribute, the public ones stay.
    """
    clients, omitted = set[tuple[int, str]](), set[tuple[int, str]]()
    for one in differences:
        # A credential is in an attribute of its client, or in what that holds, such as its headers.
        client = next((node for node in one.node.lineage[:0:-1][:2] if may_be_client(node.holder)), None)
        if client is None or not isinstance(one.after, dict):
            continue
        for key in one.keys:
            if _has_credential(key, one.after.get(key) or one.before.get(key)):
                is_own = client is one.node and one.part == "attributes"
                is_private = str(f".{key}" if is_own else one.node.step).startswith("._")
                (clients if is_private else omitted).add((id(client.holder), "attributes"))
                omitted |= set() if is_own else {(id(one.node.holder), one.part)}
    kept = []
    for one in differences:
        if (place := (id(one.node.holder), one.part)) not in omitted:
            rest = one._replace(before=public_in(one.before), after=public_in(one.after)) if place in clients else one
            kept += [rest] if rest is one or rest.keys else []
    return kept


def _has_credential(name: Any, value: Any) -> bool:
    inner = attributes_of(value) if kind_of(value) in ("object", "record") else value if type(value) is dict else {}
    texts = ((str(key), one) for key, one in ((name, value), *inner.items()) if type(one) in (str, bytes))
    return any(_NAME.search(key) and (key != "token" or len(one) >= _TOKEN_CHARACTERS) for key, one in texts)
