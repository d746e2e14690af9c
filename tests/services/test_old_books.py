"""`Books`, with which programs of earlier releases start a server."""

from pathlib import Path
from typing import Any

from osprotocol import connect
from osprotocol._services.old_books import Books
from osprotocol.server.serve import serving
from osprotocol.server.settings import ServerSettings
from tests.services.opening import engine_of

OLD_METHODS = """
add_device add_token add_user admit audit audit_head change_user check_addresses close_session confirm_slack deadlocks
decisions delete_receiver delete_webhook devices everybodys_reach find_answer_link find_receiver find_reply find_session
find_token find_user find_webhook is_slack_link keep_reply name_with note obstacles open_answer_link open_link
open_session open_slack_link password_hash_of person_in_slack reach reassign receivers remove_device replay_webhook
request_problems revoke_token rotate_webhook seat set_away set_channels set_reach set_receiver set_setting set_webhook
setting slack_accounts switch_webhook_off switch_webhook_on tokens touch_session unknown_approvers unreached
unreached_approvers use_link users verify_audit waiting_for webhook_info webhooks with_stranded
"""


async def test_books_have_their_old_methods_and_start_a_server(tmp_path: Path) -> None:
    async with connect(tmp_path / "runs.db", durability="off") as client:
        books: Any = Books(engine_of(client))
        assert [name for name in OLD_METHODS.split() if not callable(getattr(books, name, None))] == []
        ann = await books.add_user("ann", ["admin"], by="root")
        assert await books.users() == await books.users.all() == [ann]
        async with serving(client=client, books=books, settings=ServerSettings(port=0)) as settings:
            assert await books.setting("address") == f"http://127.0.0.1:{settings.port}"
