"""The server: the HTTP API, live events and the console over one client. Needs the extra ``server``."""

from osprotocol._foundation.extras import require_extra

require_extra("server", "osprotocol.server")
