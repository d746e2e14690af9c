"""Django's settings for a site that names them. On PostgreSQL, Django and the runs share a database."""

import os
from urllib.parse import urlsplit

_url = urlsplit(os.environ.get("OSP_URL", ""))

SECRET_KEY = "for tests"
INSTALLED_APPS = ["osprotocol.django"] if _url.path and "WITHOUT_APP" not in os.environ else []
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db"}}
if _url.scheme == "postgresql":
    _address = {"HOST": _url.hostname, "PORT": _url.port, "USER": _url.username, "NAME": _url.path[1:]}
    DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **_address}}
