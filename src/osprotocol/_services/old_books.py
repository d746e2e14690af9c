"""Old releases only: `Books`, the form of `Services` that older programs pass to `serving` and `create_app`.

`Books` had every method on one object, such as ``books.add_user``. `Services` groups them by attribute, such as
``services.users.add``, and this module calls each such attribute a *part*. `_compat/moved.py` redirects imports of
``_engine.books`` here.
"""

from collections.abc import Callable
from typing import Any, Final

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._services.services import Services

METHODS_BY_PART: Final = {
    "users": {
        "users": "all", "find_user": "find", "password_hash_of": "password_hash_of", "add_user": "add",
        "change_user": "change", "set_away": "set_away",
    },
    "tokens": {"tokens": "all", "find_token": "find", "add_token": "add", "revoke_token": "revoke"},
    "sessions": {"open_session": "open", "find_session": "find", "touch_session": "touch", "close_session": "close"},
    "links": {
        "open_link": "create_sign_in", "use_link": "redeem_sign_in", "open_answer_link": "create_answer",
        "find_answer_link": "find_answer",
    },
    "sso": {"name_with": "find_user_name", "admit": "sign_in"},
    "slack_accounts": {
        "slack_accounts": "confirmed", "person_in_slack": "find_user", "open_slack_link": "create_code",
        "is_slack_link": "is_valid_code", "confirm_slack": "confirm",
    },
    "open_requests": {
        "seat": "voter_slot", "obstacles": "obstacles", "request_problems": "problems", "waiting_for": "waiting_for",
        "with_stranded": "with_stranded",
    },
    "reassignment": {"reassign": "reassign"},
    "audit_log": {"note": "record", "audit": "entries", "audit_head": "head", "verify_audit": "verify"},
    "idempotency": {"find_reply": "find_response", "keep_reply": "store_response"},
    "settings": {"setting": "get", "set_setting": "set"},
    "diagnostics": {"decisions": "decision_statistics", "deadlocks": "deadlocks"},
    "webhooks": {
        "webhooks": "all", "find_webhook": "find", "webhook_info": "info", "set_webhook": "set",
        "rotate_webhook": "rotate_secret", "switch_webhook_off": "switch_off", "switch_webhook_on": "switch_on",
        "replay_webhook": "replay", "delete_webhook": "delete",
    },
    "receivers": {"receivers": "all", "find_receiver": "find", "set_receiver": "set", "delete_receiver": "delete"},
    "addresses": {
        "set_channels": "set_channels", "check_addresses": "check", "reach": "get", "everybodys_reach": "all",
        "set_reach": "set", "unreached_approvers": "unreached_approvers", "unknown_approvers": "unknown_approvers",
        "unreached": "unreached",
    },
    "devices": {"devices": "of_user", "add_device": "add", "remove_device": "remove"},
}  # fmt: skip
"""For each part of `Services`, a mapping from the old name of each method to its name on the part."""


class _CallablePart:
    """A part that has the name of an old method, so that both `books.users()` and `books.users.all()` work."""

    def __init__(self, part: object, old_method: Callable[..., Any]) -> None:
        self._part, self._old_method = part, old_method

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self._old_method(*arguments, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._part, name)


class Books(Services):
    """The services of an engine, with the methods of every part also available under their old names."""

    def __init__(self, engine: EmbeddedEngine) -> None:
        super().__init__(engine.database)
        for part_name, methods in METHODS_BY_PART.items():
            part = getattr(self, part_name)
            for old_name, name in methods.items():
                method = getattr(part, name)
                setattr(self, old_name, _CallablePart(part, method) if old_name == part_name else method)
