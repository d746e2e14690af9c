"""Filters the renewal of a client's credentials out of the changes that a step has made to shared state.

An API client in an agent's `deps` may refresh its access token during a step. Recording that change would put a secret
in the journal, and a replay would restore a stale token. So `shared_state.py` passes its differences through
`without_renewals`.

Credentials are recognized by name: ``access_token`` is one, and ``page_token`` is not. A missed credential is recorded
like other data. Data that is mistaken for a credential is not restored on replay, and the run's log warns of that.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol._values.state.shallow_copies import public_attributes
from osprotocol._values.state.snapshots import Difference

_CREDENTIAL_NAME = re.compile(
    r"(?i)(^_*|(access|api|auth|bearer|refresh)[_-]?)token$|(api[_-]?key|authorization|jwt|password|secret)$"
)
"""Matches the names of credentials. It is narrower than the pattern for redaction, because a `page_token` is data."""
_LIFETIME_NAME = re.compile(r"(?i)auth|deadline|exp(ir|$)|issued|logged|refresh|renew|signed|token|ttl|until|valid")
"""Matches the names of attributes that describe a credential's validity, such as ``expires_at``.

If a replay restored such an attribute without its credential, the client would not fetch a new one.
"""
_MIN_TOKEN_CHARACTERS = 16
"""The minimum length of a credential that is named just ``token``. A shorter value is likely a word or a currency."""


def without_renewals(differences: list[Difference], may_be_client: Callable[[Any], bool]) -> list[Difference]:
    """Return the differences without changed credentials, their expiry, and the private attributes of their clients.

    Args:
        differences: the changes between two snapshots. Those that need no filtering are returned as the same objects.
        may_be_client: returns whether an object may be an API client. Only credentials in such objects are filtered.
    """
    # A location is the id of an object together with its changed part, "attributes" or "items". A client's own
    # attributes are filtered one by one. The change of a container that holds its credential is omitted entirely.
    client_locations, omitted_locations = set[tuple[int, str]](), set[tuple[int, str]]()
    for difference in differences:
        # A credential is in an attribute of its client, or in something that the client holds, such as its headers. So
        # the candidates are the changed object and its parent, in that order, but never the root.
        client = next((node for node in difference.node.lineage[:0:-1][:2] if may_be_client(node.holder)), None)
        if client is None or not isinstance(difference.after, dict):
            continue
        for key in difference.keys:
            if _has_credential(key, difference.after.get(key) or difference.before.get(key)):
                is_client_attribute = client is difference.node and difference.part == "attributes"
                client_locations.add((id(client.holder), "attributes"))
                omitted_locations |= set() if is_client_attribute else {(id(difference.node.holder), difference.part)}
    remaining = []
    for difference in differences:
        if (location := (id(difference.node.holder), difference.part)) not in omitted_locations:
            filtered = _without_credential_attributes(difference) if location in client_locations else difference
            remaining += [filtered] if filtered is difference or filtered.keys else []
    return remaining


def _without_credential_attributes(change: Difference) -> Difference:
    """Return a change of a client's attributes without the private ones, the credentials and their lifetimes."""
    before, after = public_attributes(change.before), public_attributes(change.after)
    secret_names = {
        name for attributes in (before, after) for name, value in attributes.items() if _has_credential(name, value)
    }

    def data_in(attributes: dict[str, Any]) -> dict[str, Any]:
        return {
            name: value
            for name, value in attributes.items()
            if name not in secret_names and not _LIFETIME_NAME.search(name)
        }

    return change._replace(before=data_in(before), after=data_in(after))


def _has_credential(name: Any, value: Any) -> bool:
    """Return whether a named value is a credential, or is an object or dict that directly contains one."""
    members = attributes_of(value) if kind_of(value) in ("object", "record") else value if type(value) is dict else {}
    texts = ((str(key), member) for key, member in ((name, value), *members.items()) if type(member) in (str, bytes))
    return any(
        _CREDENTIAL_NAME.search(key) and (key != "token" or len(text) >= _MIN_TOKEN_CHARACTERS) for key, text in texts
    )
