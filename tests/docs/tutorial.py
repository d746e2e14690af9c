"""Someone who follows the tutorial from top to bottom. A subclass has the terminal and the browser."""

import asyncio
import contextlib
import re
from abc import ABC, abstractmethod
from itertools import pairwise

from tests.docs.blocks import TUTORIAL, blocks_of, check_output
from tests.files import ROOT
from tests.patience import PATIENCE_S

LINES = (ROOT / TUTORIAL).read_text(encoding="utf-8").splitlines()
READ_ONLY = ("osp show", "osp inbox")
"""Commands that a reader repeats until the worker has caught up."""


class Reader(ABC):
    def __init__(self, folder):
        self.folder = folder

    @abstractmethod
    async def type(self, line, code):
        """Run a command that has to exit with this code, and return its output."""

    @abstractmethod
    async def click(self, labels):
        """Click links and buttons of the console."""

    async def read(self):
        """Follow all blocks after the installation. In the end, each order must have been charged once."""
        for previous, block in pairwise(blocks_of(ROOT / TUTORIAL)):
            if labels := re.findall(r"\*\*(.+?)\*\*", " ".join(LINES[previous.line : block.line])):
                await self.click(labels)
            await self._follow(block)
        charges = (self.folder / "charges.txt").read_text(encoding="utf-8")
        assert sorted(re.findall(r"order (\d)", charges)) == list("2345678"), charges

    async def eventually(self, check):
        deadline = asyncio.get_running_loop().time() + PATIENCE_S
        while asyncio.get_running_loop().time() < deadline:
            with contextlib.suppress(AssertionError):
                return await check()
            await asyncio.sleep(0.05)
        return await check()

    async def _follow(self, block):
        if block.language == "python":
            (self.folder / block.mark.removeprefix("file: ")).write_text(block.code, encoding="utf-8")
        elif block.language == "diff":
            self._edit(self.folder / "shop.py", block.code.splitlines(keepends=True))
        elif block.code.startswith(READ_ONLY):
            await self.eventually(lambda: self._type_all(block))
        else:
            await self._type_all(block)

    def _edit(self, path, diff):
        old, new = ("".join(line[1:] for line in diff if line[0] != left_out) for left_out in "+-")
        text = path.read_text(encoding="utf-8")
        assert text.count(old) == 1
        path.write_text(text.replace(old, new), encoding="utf-8")

    async def _type_all(self, block):
        code = int(block.mark == "fails")
        check_output("".join([await self.type(line, code) for line in block.code.splitlines()]), block)
