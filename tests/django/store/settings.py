import json
import os
from pathlib import Path

import django

FOLDER = Path(os.environ["STORE_FOLDER"])
TASKS_PACKAGE = "django.tasks" if django.VERSION >= (6,) else "django_tasks"

INSTALLED_APPS = ["osprotocol.django", "tests.django.store"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": FOLDER / "app.db", "CONN_MAX_AGE": None}}
TASKS = {
    "default": {"BACKEND": "osprotocol.django.Backend", "QUEUES": ["default", "mail"]},
    "immediate": {"BACKEND": f"{TASKS_PACKAGE}.backends.immediate.ImmediateBackend", "QUEUES": ["default", "mail"]},
}
OSP_URL = FOLDER / "runs.db"

for name, value in json.loads(os.environ["STORE_SETTINGS"]).items():
    if value is None:
        del globals()[name]
    else:
        globals()[name] = value
