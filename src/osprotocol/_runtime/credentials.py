"""Filters the renewal of a client's credentials out of the changes that a step has made to shared state.

An API client in an agent's `deps` may refresh its access token during a step. Recording that change would put a secret
in the journal, and a replay would restore a stale token. So `shared_state.py` passes its differences through
`without_renewals`.

Credentials are recognized by name: ``access_token`` is one, and ``page_token`` is not. A missed credential is recorded
like other data. Data that is mistaken for a credential is not restored on replay, and the run's log warns of that.

A `Difference` (`_values/state/snapshots.py`) is the change of one *holder*: a container or object inside the shared
state. Its `part` says whether the holder's attributes or its items have changed, `before` and `after` have that part's
content, and `keys` lists the changed names. Its `node` has the holder, and the path to it from the shared object.

For example, a step changes three attributes of `deps.client`. The changes of `access_token` and `expires_at` are
removed, and that of `request_count` stays.
"""

import re
from collections.abc import Callable
from typing import Any

from osprotocol._values.inspection.kinds import attributes_of, kind_of
from osprotocol._values.state.shallow_copies import public_attributes
from osprotocol._values.state.snapshots import Difference, Node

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
    # A location is the id of a holder together with its changed part. A client's own attributes are filtered one by
    # one. The change of a container that holds its credential is omitted entirely.
    client_locations: set[tuple[int, str]] = set()
    omitted_locations: set[tuple[int, str]] = set()
    for difference in differences:
        client = _client_around(difference.node, may_be_client)
        if client is None or not _changes_credential(difference):
            continue
        client_locations.add((id(client.holder), "attributes"))
        is_client_attribute = client is difference.node and difference.part == "attributes"
        if not is_client_attribute:
            omitted_locations.add((id(difference.node.holder), difference.part))

    # Now filter. A difference is dropped if none of its changed keys is left.
    remaining = []
    for difference in differences:
        location = (id(difference.node.holder), difference.part)
        if location in omitted_locations:
            continue
        if location not in client_locations:
            remaining.append(difference)
        elif (filtered := _without_credential_attributes(difference)).keys:
            remaining.append(filtered)
    return remaining


def _client_around(changed: Node, may_be_client: Callable[[Any], bool]) -> Node | None:
    """Return the possible client that a changed holder is, or is directly inside; None if there is none.

    A credential is in an attribute of its client, or in something that the client holds, such as its headers. The
    shared object itself never counts as a client.
    """
    below_root = changed.lineage[1:]  # The lineage leads from the shared object down to the holder.
    innermost_first: list[Node] = below_root[::-1]
    for node in innermost_first[:2]:  # the holder, and then its parent
        if may_be_client(node.holder):
            return node
    return None


def _changes_credential(difference: Difference) -> bool:
    """Return whether a changed key or attribute has a credential, or had one before it was emptied or removed."""
    if not isinstance(difference.after, dict):
        return False  # The members of a list or a set have no names.
    return any(_has_credential(key, difference.after.get(key) or difference.before.get(key)) for key in difference.keys)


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
    if kind_of(value) in ("object", "record"):  # A record is an instance with declared fields, such as a dataclass.
        members = attributes_of(value)
    elif type(value) is dict:
        members = value
    else:
        members = {}
    named_values = ((name, value), *members.items())
    return any(_is_credential(str(key), member) for key, member in named_values if type(member) in (str, bytes))


def _is_credential(name: str, text: str | bytes) -> bool:
    if name == "token":
        return len(text) >= _MIN_TOKEN_CHARACTERS
    return _CREDENTIAL_NAME.search(name) is not None
