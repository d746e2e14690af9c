"""The HTTP server: the API, live event streams and the web console. Needs the extra ``server``.

`app.py` builds the ASGI application around one client, and `serve.py` runs it.
"""

from osprotocol._foundation.extras import require_extra

require_extra("server", "osprotocol.server")
