"""A Django project with two databases, in SQLite or on the server ``SHOP_POSTGRES``."""

import os
from urllib.parse import urlsplit

_SERVER = urlsplit(os.environ["SHOP_POSTGRES"])
_POSTGRES = {"ENGINE": "django.db.backends.postgresql", "HOST": _SERVER.hostname, "PORT": _SERVER.port}

SECRET_KEY = "tests"
INSTALLED_APPS = ["osprotocol.django", "tests.blocking.shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
ROOT_URLCONF = "tests.blocking.shop.views"
OSP_URL = os.path.join(os.environ["SHOP_FOLDER"], "real.db")
DATABASES = {
    alias: _POSTGRES | {"USER": _SERVER.username, "NAME": f"shop_{alias}_{os.getpid()}"}
    if _SERVER.hostname
    else {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    for alias in ("default", "other")
}
DATABASES["default"]["ATOMIC_REQUESTS"] = True
