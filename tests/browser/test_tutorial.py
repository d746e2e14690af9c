"""The tutorial, followed from top to bottom with one shell, an editor and a browser."""

import asyncio
import contextlib
import os
import re
import signal
import subprocess

from tests.browser.desk import PATIENCE_MS
from tests.docs.terminals import environment
from tests.docs.tutorial import Reader


class BashReader(Reader):
    def __init__(self, shell, folder, page):
        super().__init__(folder)
        self._shell, self._page = shell, page

    async def click(self, labels):
        if self._page.url == "about:blank":
            await self._page.goto(await self.eventually(self._sign_in_link))
        for label in labels:
            name = re.compile(rf"{re.escape(label)}(?![\w…])")
            link, button = (self._page.get_by_role(role, name=name) for role in ("link", "button"))
            await link.or_(button).first.click()

    async def _sign_in_link(self):
        found = re.search(r"http\S+/sign-in\S+", (self.folder / "background.log").read_text(encoding="utf-8"))
        assert found
        return found[0]

    async def type(self, line, code):
        output = ""
        command = re.sub(" &$", " >>background.log &", line.replace("osp serve", "osp serve --port 0"))
        self._shell.stdin.write(f"{{ {command}\n}} </dev/null; echo exit code $?\n")
        while not (printed := await asyncio.to_thread(self._shell.stdout.readline)).startswith("exit code"):
            assert printed, "the shell ended"
            output += printed
        assert printed == f"exit code {code}\n", f"{line}\n{output}"
        return output


@contextlib.contextmanager
def open_shell(folder):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
    with subprocess.Popen(["bash"], cwd=folder, env=environment(), start_new_session=True, **pipes) as shell:
        try:
            yield shell
        finally:
            os.killpg(shell.pid, signal.SIGKILL)


async def test_the_tutorial_works_from_top_to_bottom(browser, tmp_path):
    async with await browser.new_context() as context:
        context.set_default_timeout(PATIENCE_MS)
        with open_shell(tmp_path) as shell:
            await BashReader(shell, tmp_path, await context.new_page()).read()
