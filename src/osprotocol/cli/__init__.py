"""The entry point of the terminal command `osp`.

`main` prepares the exit of the process, and then calls `invoke` in `app.py`, which executes the command line. The
commands themselves are in `commands/`. This module imports very little, so that Ctrl-C during the slow imports ends
`osp` without a traceback.
"""

import atexit
import sys
from collections.abc import Sequence
from typing import NoReturn

from osprotocol._foundation.exit import process_exit
from osprotocol.cli._collector import gc_paused, skip_gc_at_exit

_INTERRUPTED_EXIT_CODE = 130
_HELP_AND_VERSION_COMMAND_LINES: tuple[list[str], ...] = ([], ["--help"], ["-h"], ["--version"])
"""The command lines that only print the help or the version, and can therefore take a shortcut at exit."""


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Run `osp` with these arguments, by default the process's own, and exit with its code."""
    if arguments is None:  # With explicit arguments, the process belongs to another program, such as a test.
        run_as_main_program(sys.argv[1:])
    _invoke_and_exit(arguments)


def run_as_main_program(arguments: Sequence[str]) -> NoReturn:
    """Run `osp` as the main program of this process, and exit with the command's code.

    This sets `process_exit.is_ours`, which allows the rest of the library to change process-wide settings and to end
    the process by force. `manage.py osp` calls this function too.
    """
    process_exit.is_ours = True
    # `atexit` calls its functions in reverse order. This one is registered before any user code is imported, so it runs
    # after the user's exit handlers.
    atexit.register(process_exit.finish)
    if list(arguments) in _HELP_AND_VERSION_COMMAND_LINES:
        atexit.register(skip_gc_at_exit)
    _invoke_and_exit(arguments)


def _invoke_and_exit(arguments: Sequence[str]) -> NoReturn:
    try:
        with gc_paused():
            from osprotocol.cli.app import invoke

        code = invoke(list(arguments))
    except KeyboardInterrupt:
        code = _INTERRUPTED_EXIT_CODE  # Ctrl-C came during the imports, so there is nothing to clean up or report.
    process_exit.code = code
    raise SystemExit(code)
