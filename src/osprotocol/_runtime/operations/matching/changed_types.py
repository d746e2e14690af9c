"""Stops a run whose stored value still fits its type, but would mean something else after a deploy."""

from __future__ import annotations

from typing import Any

from osprotocol._runtime.calls.compare import AcceptAs, Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.events import RENAME
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.ignored_fields import Rename, renamed_fields, renamed_keys
from osprotocol._values.serialization.provenance import Provenance, provenance_of


def check_type(
    attempt: Attempt, key: str, codec: Codec[Any], data: str | bytes, value: Any, receiver: Provenance | None = None
) -> None:
    """Compare the type that has loaded a `value` with the one that wrote its `data`, or first received it.

    Raises:
        Unwind: a union has lost the value's class, or a field was renamed and nobody has accepted that.
    """
    members, written = codec.prepare().members, receiver or provenance_of(data)
    if written.checksum == members.checksum:
        return
    may_guess = written.checksum and (written.rivals or members.rivals)
    for name in members.tag(decode(data), written) if may_guess else ():
        if receiver is None or name in written.keys_by_class:  # else it was only ever the sender's class
            text = f"The stored {codec.what} has a {name}, which its type no longer names"
            remedy = f"Keep a class {name} in the union; if you renamed it, add: class {name}(NewName): pass"
            attempt.stop_for_mismatch(Difference(key, f"a {name}", f"a type without {name}", text, {}, remedy=remedy))
            raise Unwind
    for rename in renamed_fields(codec, data, value, written, is_received=receiver is not None):
        difference = _difference(key, codec.what, rename)
        if not rename.is_proven:
            attempt.claim.warn_once(f"{difference.text}. {difference.remedy}")
        elif difference.accept not in attempt.history.accepts.renames:
            attempt.stop_for_mismatch(difference)
            raise Unwind


def warn_of_renamed_keys(attempt: Attempt, key: str, codec: Codec[Any], data: str | bytes, value: Any) -> None:
    """Warn if a TypedDict in a result has lost a key, and lacks an optional one."""
    for rename in renamed_keys(codec, data, value):
        difference = _difference(key, codec.what, rename, "be missing")
        attempt.claim.warn_once(f"{difference.text}. {difference.remedy}")


def _difference(key: str, what: str, rename: Rename, effect: str = "take its default") -> Difference:
    old, new = ", ".join(rename.lost), ", ".join(rename.keys_by_defaulted)
    is_clear = len(rename.lost) == len(rename.keys_by_defaulted) == 1
    former = rename.lost[0] if is_clear else "ITS OLD NAME"
    lines = "; ".join(
        f"{name}: Annotated[..., Field(validation_alias=AliasChoices({', '.join(map(encode, [*keys, former]))}))]"
        for name, keys in rename.keys_by_defaulted.items()
    )
    text = f"The stored {what} has {old}, which {rename.owner} no longer reads, and {new} would {effect}"
    remedy = f"If you renamed a field of {rename.owner}, declare it as {lines}"
    recorded, asked = f"a {rename.owner} with {old}", f"a {rename.owner} with {new}"
    problems = [{"path": f"{rename.path}.{name}", "message": "is not a field of its type"} for name in rename.lost]
    accept = AcceptAs(RENAME, digest(f"{recorded} {asked}".encode()))
    return Difference(key, recorded, asked, text, {"problems": problems}, accept, remedy=remedy)
