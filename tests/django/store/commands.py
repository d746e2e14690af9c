"""Calls `manage.py osp` and the system checks, and prints what they said."""

import io
import json
import os
import sys
from pathlib import Path

import django
from django.conf import settings
from django.core import checks
from django.core.management import CommandError, call_command
from django.test import override_settings
from sqlalchemy import make_url

django.setup()


def osp(*arguments):
    output, errors = io.StringIO(), io.StringIO()
    try:
        call_command("osp", *arguments, stdout=output, stderr=errors)
    except CommandError as error:
        return [error.returncode, errors.getvalue()]
    return [0, output.getvalue()]


def problems(deploy=False, **changed):
    with override_settings(**changed):
        return [one.msg for one in checks.run_checks(tags=["osprotocol"], include_deployment_checks=deploy)]


def check_ids(**changed):
    with override_settings(**changed):
        return [one.id for one in checks.run_checks()]


facts = {
    "sqlite": [check_ids(), check_ids(OSP_THREADS=1)],
    "run": osp("run", "greet", "Ann"),
    "run task": osp("run", "tests.django.store.tasks.add", '{"args": [1, 2]}'),
    "run file": osp("run", f"{Path(__file__).parent / 'workflows.py'}:greet", "Bo"),
    "misspelled": osp("run", "gret"),
    "workflows": [json.loads(line)["name"] for line in osp("workflows", "--json")[1].splitlines()],
    "check": osp("check"),
    "checks": {
        "right": problems(deploy=True),
        **{name: problems(**{name: "x"}) for name in ("OSP_ULR", "OSPROTOCOL_URL", "OSP_WORKERS")},
        "scheme": problems(OSP_URL="mysql://127.0.0.1/runs"),
        "object": problems(deploy=True, OSP_URL=make_url("postgresql+psycopg://app:secret@127.0.0.1/runs")),
        "type": problems(OSP_URL=5),
        "same file": problems(OSP_URL=settings.DATABASES["default"]["NAME"]),
        "token": problems(OSP_TOKEN="secret"),
        "threads": problems(OSP_THREADS="4"),
        "relative": problems(deploy=True, OSP_URL="runs.db"),
    },
}
with override_settings(OSP_URL="other.db"):
    facts["override"] = [os.environ["OSP_URL"]]
with override_settings(OSP_URL=make_url("postgresql+asyncpg://app:secret@127.0.0.1/runs")):
    facts["url object"] = os.environ["OSP_URL"]
facts["override"].append(Path(os.environ["OSP_URL"]).name)
sys.stdout.write(json.dumps(facts))
