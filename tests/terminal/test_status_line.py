"""The line of the progress bar shares the terminal with the program's own output."""

# ruff: noqa: T201 - printing is what is tested

import io
import logging
import sys

import pytest

from osprotocol import Context, testing, workflow
from osprotocol._foundation.platform import system
from osprotocol._terminal.status_line import StatusLine


class Screen(io.StringIO):
    def isatty(self):
        return True

    def fileno(self):
        return 2

    @property
    def lines(self):
        return [line.rpartition("\r\x1b[2K")[2] for line in self.getvalue().split("\n")]


@pytest.fixture
def terminal(monkeypatch):
    """Opens a line that shows "bar". pytest replaces the streams between a fixture and its test."""
    monkeypatch.setattr(system, "is_background_job", lambda descriptor: False)
    monkeypatch.setattr(system, "hides_typed_line", lambda descriptor: False)
    screen = Screen()

    def attach(*names):
        for name in names or ("stdout", "stderr"):
            monkeypatch.setattr(sys, name, screen)
        return screen, StatusLine()

    return attach


def test_printed_text_stays_text_above_the_line(terminal):
    screen, line = terminal()
    with line.opened():
        line.set("bar")
        print("[/red]", "x" * 500, flush=True)
        assert screen.lines == [f"[/red] {'x' * 500}", "bar"]


def test_a_handler_that_has_kept_the_stream_prints_above_the_line(terminal):
    screen, line = terminal()
    handler = logging.StreamHandler()
    with line.opened():
        line.set("bar")
        handler.handle(logging.makeLogRecord({"msg": "logged"}))
        assert screen.lines == ["logged", "bar"]


def test_an_open_line_is_not_overwritten(terminal):
    screen, line = terminal()
    with line.opened():
        line.set("bar")
        print("working...", end="", flush=True)
        line.set("bar 2")
        print(" done")
        assert screen.lines == ["working... done", "bar 2"]


def test_code_that_takes_the_descriptor_has_the_terminal_until_it_is_reclaimed(terminal):
    screen, line = terminal()
    with line.opened():
        line.set("bar")
        sys.stdout.fileno()
        line.set("bar 2")
        assert screen.lines == [""]
        line.reclaim()
        line.set("bar 3")
        assert screen.lines == ["bar 3"]


async def test_a_step_that_takes_the_descriptor_has_the_terminal_until_it_ends(terminal):
    screen, line = terminal()

    async def prompt():
        sys.stdout.fileno()
        line.reclaim()
        line.set("bar")
        return screen.lines

    @workflow
    async def prompting(ctx: Context):
        return await ctx.step(prompt)

    with line.opened():
        async with testing.connect() as client:
            assert await (await client.start(prompting)).result == [""]
        line.set("bar 2")
        assert screen.lines == ["bar 2"]


@pytest.mark.parametrize("reason", ["is_background_job", "hides_typed_line"])
def test_the_prompt_of_another_program_is_not_overwritten(terminal, monkeypatch, reason):
    screen, line = terminal()
    monkeypatch.setattr(system, reason, lambda descriptor: True)
    with line.opened():
        line.set("bar")
    assert screen.getvalue() == ""


def test_a_redirected_stream_is_left_alone(terminal, capsys):
    screen, line = terminal("stderr")
    with line.opened():
        line.set("bar")
        print("data")
        assert (screen.lines, capsys.readouterr().out) == (["bar"], "data\n")


def test_nothing_remains_afterwards(terminal):
    screen, line = terminal()
    with line.opened():
        line.set("bar")
    assert (screen.lines, vars(screen)) == ([""], {})
