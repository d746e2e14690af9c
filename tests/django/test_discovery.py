"""A `tasks.py` that cannot be imported during Django's setup."""

import json

import pytest

from tests.django.store import python

pytestmark = pytest.mark.slow

SETTINGS = {"INSTALLED_APPS": ["osprotocol.django", "mall", "tests.django.store"], "ROOT_URLCONF": "mall.urls"}
FILES = {
    "__init__": "",
    "urls": "from mall import types\nurlpatterns = []",
    "types": "class Product: ...\nfrom mall.filters import Filter",
    "filters": "from mall.types import Product\nclass Filter: ...",
    "holder": "from mall.tasks import Early",
    "shared": """
import django.dispatch, osprotocol
calls, first, signal = [], {}, django.dispatch.Signal()
def noting(text):
    return lambda *args, **kwargs: calls.append(text)
osprotocol.on_start(noting("other hook"))
signal.connect(noting("other receiver"), weak=False)
""",
    "tasks": """
import osprotocol
from mall.shared import calls, first, noting, signal
class Early: ...
import mall.holder
osprotocol.on_start(noting("hook"))
signal.connect(lambda **_: calls.append("receiver"), weak=False)
first.setdefault("task", lambda: Filter.__name__)
@osprotocol.around_step
def _(step):
    calls.append("around")
    yield
@osprotocol.lifespan
def pool():
    calls.append("lifespan")
    yield
@osprotocol.task
def early():
    return Filter.__name__
from mall.filters import Filter
""",
}
SITE = """
import django, json, sys, osprotocol
django.setup()
facts = {"at setup": [name in sys.modules for name in ("mall.tasks", "mall.urls", "tests.django.store.tasks")]}
from mall.shared import calls, first, signal
osprotocol.task(name="other", queue="other")(lambda: None).delay()
facts["start"] = calls.copy()
calls.clear()
from mall import holder, tasks
osprotocol.run(tasks.early)
signal.send(None)
print(json.dumps(facts | {"calls": calls, "same": holder.Early is tasks.Early, "first": first["task"]()}))
"""


def run(folder, *arguments, **files):
    (folder / "mall").mkdir()
    for name, text in (FILES | files).items():
        (folder / "mall" / f"{name}.py").write_text(text)
    return python(folder, *arguments, **SETTINGS)


@pytest.fixture(scope="module")
def facts(tmp_path_factory):
    done = run(tmp_path_factory.mktemp("site"), "-c", SITE)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_setup_still_imports_the_other_apps_and_not_the_urlconf(facts):
    assert facts["at setup"] == [False, False, True]


def test_the_first_start_has_its_hooks(facts):
    assert facts["start"] == ["other hook", "hook"]


def test_everything_is_registered_once(facts):
    assert sorted(facts["calls"]) == ["around", "hook", "lifespan", "other hook", "other receiver", "receiver"]


def test_no_module_keeps_a_class_of_the_failed_import(facts):
    assert facts["same"]


def test_a_function_that_a_registry_has_kept_finds_its_globals(facts):
    assert facts["first"] == "Filter"


def test_a_command_and_a_step_process_import_it(tmp_path):
    tasks = "import mall.filters, osprotocol\n@osprotocol.task(process=True)\ndef late(): return 7"
    done = run(tmp_path, "-m", "django", "osp", "run", "late", tasks=tasks)
    assert done.stdout == "7\n", done.stderr


@pytest.mark.parametrize(("command", "fails"), [("check", False), ("osp worker --skip-checks", True)])
def test_a_command_reports_a_broken_module(tmp_path, command, fails):
    done = run(tmp_path, "-m", "django", *command.split(), tasks="import no_such_module")
    assert (bool(done.returncode), "no_such_module" in done.stderr, "Traceback" in done.stderr) == (fails, True, False)


def test_a_broken_module_fails_every_start_and_worker(tmp_path):
    program = """
import asyncio, django, osprotocol
django.setup()
other = osprotocol.task(name="other")(lambda: None)
for call in (other.delay, other.delay, lambda: asyncio.run(osprotocol.connect().open())):
    try:
        call()
    except SyntaxError:
        print("raised")
"""
    assert run(tmp_path, "-c", program, tasks="def (").stdout == "raised\n" * 3
