"""`Services`: everything that a server keeps in the database besides runs.

Routes, console pages and terminal commands reach users, tokens, webhooks and the like through this one object. Checking
the caller's permissions is their job. The background jobs are not part of it; `server/serve.py` starts those.
"""

from osprotocol._foundation.ids import Ids
from osprotocol._services.accounts.links import Links
from osprotocol._services.accounts.open_requests import OpenRequests
from osprotocol._services.accounts.reassignment import Reassigner
from osprotocol._services.accounts.sessions import Sessions
from osprotocol._services.accounts.slack import SlackAccounts
from osprotocol._services.accounts.sso import SsoAccounts
from osprotocol._services.accounts.tokens import Tokens
from osprotocol._services.accounts.users import Users
from osprotocol._services.audit_log import AuditLog
from osprotocol._services.diagnostics import Diagnostics
from osprotocol._services.idempotency import IdempotencyKeys
from osprotocol._services.notifications.addresses import Addresses
from osprotocol._services.notifications.devices import Devices
from osprotocol._services.settings import Settings
from osprotocol._services.webhooks.endpoints import WebhookEndpoints
from osprotocol._services.webhooks.receivers import Receivers
from osprotocol._store.database import Database


class Services:
    """The services of one database. A read returns what is committed; a write is durable when it returns.

    Example:
        >>> services = Services(engine.database)  # doctest: +SKIP
        >>> await services.users.add("ann", ["approver"], by="root")  # doctest: +SKIP
    """

    def __init__(self, database: Database) -> None:
        # Tests seed `database.ids`, so secrets get their own source: they must never be reproducible.
        secret_ids = Ids()
        self.database = database
        self.clock = database.clock
        self.users = Users(database, secret_ids)
        self.tokens = Tokens(database, secret_ids)
        self.sessions = Sessions(database, secret_ids)
        self.links = Links(database, secret_ids)
        self.sso = SsoAccounts(database)
        self.slack_accounts = SlackAccounts(database, secret_ids)
        self.open_requests = OpenRequests(database)
        self.reassignment = Reassigner(database, self.open_requests)
        self.audit_log = AuditLog(database, self.users)
        self.idempotency = IdempotencyKeys(database)
        self.settings = Settings(database)
        self.diagnostics = Diagnostics(database)
        self.webhooks = WebhookEndpoints(database, secret_ids)
        self.receivers = Receivers(database)
        self.addresses = Addresses(database)
        self.devices = Devices(database)
