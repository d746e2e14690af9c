"""The terminal: the command `osp`."""

from __future__ import annotations

import atexit
import sys
from collections.abc import Sequence
from typing import NoReturn

from osprotocol._foundation.exit import process_exit
from osprotocol.cli._collector import collector_paused, skip_last_collections

_INTERRUPTED = 130
_ONLY_PRINTING: tuple[list[str], ...] = ([], ["--help"], ["-h"], ["--version"])


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Run `osp` with these arguments, by default the process's own, and exit with its code."""
    if arguments is None:  # else this process is another program's, such as a test's
        own_process(sys.argv[1:])
    _exit_with(arguments)


def own_process(arguments: Sequence[str]) -> NoReturn:
    """Run `osp` as the program of this process, which it ends."""
    process_exit.is_ours = True
    atexit.register(process_exit.finish)  # before any target is imported, so that it is called last
    if list(arguments) in _ONLY_PRINTING:
        atexit.register(skip_last_collections)
    _exit_with(arguments)


def _exit_with(arguments: Sequence[str]) -> NoReturn:
    try:
        with collector_paused():
            from osprotocol.cli.app import invoke

        code = invoke(list(arguments))
    except KeyboardInterrupt:
        code = _INTERRUPTED  # Ctrl-C while it still imports: there is nothing to tidy or to tell
    process_exit.code = code
    raise SystemExit(code)
