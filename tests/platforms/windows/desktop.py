"""A project folder on Windows, with the commands and console windows of a person who works in it."""

import contextlib
import ctypes
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import threading
from pathlib import Path

from tests.patience import PATIENCE_S

HERE = Path(__file__).parent
PROGRAMS = {
    "osp": [str(Path(sysconfig.get_path("scripts"), "osp.exe"))],
    "python": [sys.executable],
    "pytest": [sys.executable, "-m", "pytest"],
}
IS_WINE = sys.platform == "win32" and hasattr(ctypes.windll.ntdll, "wine_get_version")


class Window:
    """A command in a console of its own. With `is_interactive`, its standard error is the console too."""

    def __init__(self, command, folder, *, is_interactive=False):
        self.output = ""
        self._changed, self._has_ended = threading.Condition(), False
        self._console = subprocess.Popen(
            [sys.executable, HERE / "console.py", json.dumps([command, is_interactive])],
            cwd=folder, creationflags=subprocess.CREATE_NO_WINDOW, text=True, errors="replace",
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self):
        for line in self._console.stdout:
            with self._changed:
                self.output += line
                self._changed.notify_all()
        with self._changed:
            self._has_ended = True
            self._changed.notify_all()

    def expect(self, pattern):
        """Wait until the output matches, and return the match."""
        with self._changed:
            self._changed.wait_for(lambda: self._has_ended or re.search(pattern, self.output, re.DOTALL), PATIENCE_S)
        found = re.search(pattern, self.output, re.DOTALL)
        assert found, f"no {pattern!r} in:\n{self.output}"
        return found

    def type(self, keys, *, after=""):
        """Type as soon as the screen shows some text."""
        print(json.dumps([after, keys]), file=self._console.stdin, flush=True)

    def press_ctrl_c(self, *, after=""):
        self.type("\x03", after=after)

    def exit_code(self):
        return int(self.expect(r"\[exit code (\d+)\]")[1])

    def kill(self):
        """End all of its processes, as the Task Manager does."""
        self._console.stdin.close()
        self._reader.join(PATIENCE_S)
        assert self._has_ended, "a process still has its output open"
        self._console.stdout.close()
        self._console.wait(PATIENCE_S)


class Desktop(contextlib.ExitStack):
    """Leaving it closes its windows."""

    def __init__(self, folder):
        super().__init__()
        self.folder, self.database = folder, folder / ".osp" / "runs.db"
        shutil.copy(HERE / "flows.py", folder)

    def write(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")

    def read(self, name):
        return (self.folder / name).read_text(encoding="utf-8")

    def run(self, program, *arguments, code=0, **variables):
        """Run a command with its output in pipes, which have the legacy code page."""
        done = subprocess.run(
            [*PROGRAMS[program], *arguments],
            cwd=self.folder, env=os.environ | variables, input="", capture_output=True, text=True, timeout=PATIENCE_S,
        )  # fmt: skip
        assert done.returncode == code, done.stdout + done.stderr
        return done

    def osp(self, *arguments, **options):
        return self.run("osp", *arguments, **options).stdout.strip()

    def open(self, program, *arguments, **options):
        window = Window([*PROGRAMS[program], *map(str, arguments)], self.folder, **options)
        self.callback(window.kill)
        return window
