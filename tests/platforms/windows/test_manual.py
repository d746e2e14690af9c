"""The README, the tutorial and the Django page, followed as the installation page says for PowerShell."""

import re

import httpx2
import pytest

from tests.docs.blocks import README, blocks_of, check_output
from tests.docs.tutorial import Reader
from tests.files import ROOT


@pytest.mark.parametrize("block", README, ids=str)
def test_a_program_of_the_readme_runs(desktop, block):
    desktop.write("program.py", block.code)
    check_output(desktop.run("python", "program.py").stdout, block)


def test_the_first_example_asks_in_the_console(desktop):
    desktop.write("publish.py", README[0].code)
    window = desktop.open("osp", "run", "publish.py:publish", "Tokyo", is_interactive=True)
    window.type("y\r", after="Approve?")
    assert window.exit_code() == 0
    assert window.output.startswith("Ten things about Tokyo\n")


def test_a_script_runs_a_workflow(desktop):
    assert (
        desktop.run("python", "-c", "import flows, osprotocol; print(osprotocol.run(flows.echo, 'a'))").stdout == "a\n"
    )


class WindowsReader(Reader):
    """Has a second window for what the tutorial runs in the background."""

    def __init__(self, desktop):
        super().__init__(desktop.folder)
        self._desktop, self._background, self._run_id = desktop, None, ""

    async def type(self, line, code):
        match line.partition("#")[0].replace("$RUN", self._run_id).replace("serve", "serve --port 0").split():
            case [*command, "&"]:
                self._background = self._desktop.open(*command)
                self._background.expect("Ctrl-C")
            case ["kill", "-9", _]:
                self._background.kill()
            case ["kill", *_]:
                self._background.press_ctrl_c()
                assert self._background.exit_code() == 0
            case ["RUN=$(osp", *arguments, last]:
                self._run_id = self._desktop.osp(*arguments, last.removesuffix(")"))
            case ["grep", *words, file]:
                wanted = " ".join(words).strip('"')
                return "".join(found for found in self._desktop.read(file).splitlines(True) if wanted in found)
            case command:
                return self._desktop.run(*command, code=code).stdout
        return ""

    async def click(self, labels):
        """There is no browser: open the link, and approve in the terminal."""
        if "Approve" in labels:
            await self.eventually(lambda: self.type("osp approve $RUN", 0))
            return
        link = self._background.expect(r"http\S+/sign-in\S+")[0]
        async with httpx2.AsyncClient(trust_env=False, timeout=None) as browser:
            assert labels[0] in (await browser.get(link)).text


async def test_the_tutorial_works_from_top_to_bottom(desktop):
    await WindowsReader(desktop).read()


DJANGO_TEST = """
import osprotocol
from django.test import TransactionTestCase
from shop.tasks import add_user

class Shop(TransactionTestCase):
    def test_start(self):
        assert osprotocol.start(add_user, "bo")
"""
DJANGO_TASKS = """
from django.contrib.auth.models import User
from osprotocol import task

@task
def add_user(name: str) -> int:
    return User.objects.create(username=name).pk
"""


def test_a_django_project_runs_a_task_and_its_tests(desktop):
    settings = blocks_of(ROOT / "docs/django.md")[0].code + "INSTALLED_APPS += ['shop']\n"
    desktop.run("python", "-m", "django", "startproject", "shop", ".")
    desktop.write("shop/settings.py", desktop.read("shop/settings.py") + settings)
    desktop.write("shop/tasks.py", DJANGO_TASKS)
    desktop.write("shop/tests.py", DJANGO_TEST)
    desktop.run("python", "manage.py", "migrate")
    desktop.open("python", "manage.py", "osp", "worker", "--reload").expect("Ctrl-C")
    code = "from shop.tasks import add_user; print(add_user.delay('ann').result())"
    assert desktop.run("python", "manage.py", "shell", "-v0", "-c", code).stdout == "1\n"
    assert re.search(r"Ran 1 test .*\n\nOK\n", desktop.run("python", "manage.py", "test").stderr)
