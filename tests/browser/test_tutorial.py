"""The tutorial, followed from top to bottom with one shell, an editor and a browser."""

import asyncio
import contextlib
import os
import re
import signal
import subprocess

from tests.browser.desk import PATIENCE_MS
from tests.docs.test_blocks import ROOT, TUTORIAL, blocks_of, check_output
from tests.docs.test_terminals import environment
from tests.patience import PATIENCE_S

LINES = (ROOT / TUTORIAL).read_text(encoding="utf-8").splitlines()
READ_ONLY = ("osp show", "osp inbox")
"""Commands that a reader repeats until the worker has caught up."""


async def eventually(check):
    deadline = asyncio.get_running_loop().time() + PATIENCE_S
    while asyncio.get_running_loop().time() < deadline:
        with contextlib.suppress(AssertionError):
            return await check()
        await asyncio.sleep(0.05)
    return await check()


class Reader:
    def __init__(self, shell, folder, page):
        self._shell, self._folder, self._page = shell, folder, page

    async def follow(self, block):
        if block.language == "python":
            (self._folder / block.mark.removeprefix("file: ")).write_text(block.code, encoding="utf-8")
        elif block.language == "diff":
            self._edit(self._folder / "shop.py", block.code.splitlines(keepends=True))
        elif block.code.startswith(READ_ONLY):
            await eventually(lambda: self._type(block))
        else:
            await self._type(block)

    async def click(self, labels):
        if self._page.url == "about:blank":
            await self._page.goto(await eventually(self._sign_in_link))
        for label in labels:
            name = re.compile(rf"{re.escape(label)}(?![\w…])")
            link, button = (self._page.get_by_role(role, name=name) for role in ("link", "button"))
            await link.or_(button).first.click()

    async def _sign_in_link(self):
        found = re.search(r"http\S+/sign-in\S+", (self._folder / "background.log").read_text(encoding="utf-8"))
        assert found
        return found[0]

    def _edit(self, path, diff):
        old, new = ("".join(line[1:] for line in diff if line[0] != left_out) for left_out in "+-")
        text = path.read_text(encoding="utf-8")
        assert text.count(old) == 1
        path.write_text(text.replace(old, new), encoding="utf-8")

    async def _type(self, block):
        output = ""
        for line in block.code.splitlines():
            command = re.sub(" &$", " >>background.log &", line.replace("osp serve", "osp serve --port 0"))
            self._shell.stdin.write(f"{{ {command}\n}} </dev/null; echo exit code $?\n")
            while not (printed := await asyncio.to_thread(self._shell.stdout.readline)).startswith("exit code"):
                assert printed, "the shell ended"
                output += printed
            assert printed == f"exit code {int(block.mark == 'fails')}\n", f"{block}: {line}\n{output}"
        check_output(output, block)


@contextlib.contextmanager
def open_shell(folder):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
    with subprocess.Popen(["bash"], cwd=folder, env=environment(), start_new_session=True, **pipes) as shell:
        try:
            yield shell
        finally:
            os.killpg(shell.pid, signal.SIGKILL)


async def test_the_tutorial_works_from_top_to_bottom(browser, tmp_path):
    installation, *blocks = blocks_of(ROOT / TUTORIAL)
    async with await browser.new_context() as context:
        context.set_default_timeout(PATIENCE_MS)
        with open_shell(tmp_path) as shell:
            reader = Reader(shell, tmp_path, await context.new_page())
            for previous, block in zip([installation, *blocks], blocks, strict=False):
                if labels := re.findall(r"\*\*(.+?)\*\*", " ".join(LINES[previous.line : block.line])):
                    await reader.click(labels)
                await reader.follow(block)
    charges = (tmp_path / "charges.txt").read_text(encoding="utf-8")
    assert sorted(re.findall(r"order (\d)", charges)) == list("2345678")
