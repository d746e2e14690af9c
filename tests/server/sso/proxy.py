"""A server behind a reverse proxy that signs people in, and the headers of one person."""

from osprotocol.server.settings import ProxySettings, ServerSettings

PROXY = "10.0.0.7"
ANN = {"Remote-User": "ann", "Remote-Groups": "finance, dev"}
RULES = (("approver", "finance"), ("viewer", None))


def behind(*sources: str, groups: str | None = "Remote-Groups") -> ServerSettings:
    return ServerSettings(proxy=ProxySettings("Remote-User", groups, sources or (PROXY,)), group_roles=RULES)
