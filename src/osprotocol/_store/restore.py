"""Restored backups. The original may have advanced, so runs that would continue on their own wait for a person."""

from __future__ import annotations

import logging
from pathlib import Path

from osprotocol._clock import to_iso
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode

MARK = "backup"
"""The setting that marks a database as a backup, until its unfinished runs have been held."""
REASON = "restored"
"""The reason in the payload of the attention request."""
OFF = "this database is a restored backup"
"""The reason why its webhooks are disabled: the original may still be delivering to them."""
_AT_ONCE = 500

_log = logging.getLogger("osprotocol")


def marker_for(source: Path | str, now: int) -> str:
    """Return the value of the setting `MARK` for a new backup."""
    return encode({"of": str(source), "at": now, "held": 0, "after": 0})


def hold_unfinished_runs(transaction: Transaction) -> bool:
    """Open attention requests for a batch of the runs that were active at the backup. False when none is left.

    Runs that wait for a person, or for an instant in the future, are not held.
    """
    rows = transaction.rows("find_setting", MARK)
    if not rows:
        return False
    marker = decode(scalar(rows))
    keys = [key for (key,) in transaction.rows("under_way", marker["after"], marker["at"], transaction.now, _AT_ONCE)]
    marker["held"] += sum(_hold(transaction, key, marker["of"], marker["at"]) for key in keys)
    if keys:
        marker["after"] = keys[-1]
        transaction.execute("put_setting", MARK, encode(marker))
        return True
    transaction.execute("forget_setting", MARK)
    _log.warning(
        "this database is a backup of %s, made %s; %d runs were unfinished then and await attention: "
        "'osp inbox --kind attention' lists them, 'osp resume --restored' continues all of them",
        marker["of"], to_iso(marker["at"]), marker["held"],
    )  # fmt: skip
    return False


def _hold(transaction: Transaction, key: int, source: str, at: int) -> bool:
    prompt = (
        f"This database is a backup of {source}, made {to_iso(at)}. This run was unfinished then, and its next steps "
        f"may already have run. Answer 'retry' to continue the run, or cancel it."
    )
    payload = encode({"reason": REASON, "backupOf": source, "backupAt": to_iso(at)})
    seen = shown_digest(prompt, payload)
    command = c.OpenRequest(None, transaction.next_request_key(), "attention", None, prompt, payload, seen)
    return transaction.try_apply(key, command)
