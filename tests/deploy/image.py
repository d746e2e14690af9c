"""`Image`: executes a Dockerfile without a container engine. It needs Linux and root.

A copy-on-write view of this machine stands in for the base image, with a new environment of this Python. It is mounted
in a namespace of its own, so nothing changes outside the folder that it is given. Commands run in it as the image's
user and as process 1, on this machine's network.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

_MOUNT = """
set -e
mount -t tmpfs image "$0" && cd "$0" && mkdir upper work root
mount -t overlay image -o lowerdir=/,upperdir=upper,workdir=work root
mount --rbind /dev root/dev && mount -t proc proc root/proc && mount -t tmpfs tmp root/tmp
mkdir -p "root$1" && mount --bind -o ro "$1" "root$1"
for file in resolv.conf hosts; do rm -f root/etc/$file; cat /etc/$file > root/etc/$file; done
echo mounted && cat
"""
_PYTHON = Path(sys.base_prefix, "bin", "python3")
_BASE = "/srv/base-image"
_INDEX_SETTINGS = ("PIP_", "SSL_", "REQUESTS_CA_", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")


def instructions(dockerfile):
    lines = dockerfile.read_text().replace("\\\n", " ").splitlines()
    return [tuple(line.split(None, 1)) for line in lines if line.strip() and not line.startswith("#")]


class Image:
    def __init__(self, folder):
        self._folder = folder
        self.user, self.directory, self.command = "0:0", "/", []
        self.variables = {"PATH": f"{_BASE}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}

    def __enter__(self):
        words = ["unshare", "--mount", "sh", "-c", _MOUNT, self._folder, sys.base_prefix]
        self._holder = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not self._holder.stdout.readline():
            self.__exit__()
            raise PermissionError("cannot mount an overlay in a new namespace")
        self.root = Path(f"/proc/{self._holder.pid}/root{self._folder}/root")
        for folder in Path(sys.base_prefix).parents:  # in the base image, every user can run Python
            inside = self.path(folder)
            inside.chmod(inside.stat().st_mode | 0o055)
        with self.path("/etc/login.defs").open("a") as settings:
            settings.write("\nHOME_MODE 0700\n")  # as since Debian 13
        self.run(_PYTHON, "-m", "venv", _BASE)
        return self

    def __exit__(self, *exception):
        self._holder.communicate()

    def path(self, inside):
        return self.root / str(Path(self.directory, inside)).lstrip("/")

    def build(self, dockerfile, context, constraints):
        shutil.copy(constraints, self.path("/srv/constraints.txt"))
        index = {name: value for name, value in os.environ.items() if name.upper().startswith(_INDEX_SETTINGS)}
        for name, argument in instructions(dockerfile):
            match name:
                case "FROM" | "EXPOSE":
                    pass
                case "COPY":
                    self._copy(context, *shlex.split(argument))
                case "RUN":
                    self.run("sh", "-c", argument, **index | {"PIP_CONSTRAINT": "/srv/constraints.txt"})
                case "WORKDIR":
                    self.path(argument).mkdir(parents=True, exist_ok=True)
                    self.directory = argument
                case "USER":
                    self.user = argument
                case "VOLUME":  # Docker creates a missing folder as root
                    self.path(argument).mkdir(parents=True, exist_ok=True)
                case "ENV":
                    self.variables |= dict(one.split("=", 1) for one in shlex.split(argument))
                case "CMD":
                    self.command = json.loads(argument)
                case _:
                    raise NotImplementedError(f"{name} {argument}")

    def _copy(self, context, *paths):
        *sources, target = paths
        for source in sources:
            if (context / source).is_dir():
                shutil.copytree(context / source, self.path(target), ignore=shutil.ignore_patterns("__pycache__"))
            else:
                self.path(target).mkdir(parents=True, exist_ok=True)
                shutil.copy(context / source, self.path(target))

    def start(self, *command, **variables):
        """Starts a container; `stop` ends it."""
        user, _, group = self.user.partition(":")
        home = {"HOME": "/root" if user == "0" else self.directory}
        namespaces = ["nsenter", f"--target={self._holder.pid}", "--mount", "unshare", "--pid", "--kill-child"]
        inside = ["--mount-proc", f"--root={self._folder}/root", f"--wd={self.directory}"]
        as_user = ["setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", "--pdeathsig=keep"]
        return subprocess.Popen(
            [*namespaces, *inside, *as_user, *command],
            env=self.variables | home | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *command, stdin="", **variables):
        """Runs a container to its end, and returns its output."""
        container = self.start(*command, **variables)
        output, _ = container.communicate(stdin)
        assert container.returncode == 0, f"{command}: {output}"
        return output


def stop(container, number):
    """Sends a signal to process 1 of a container, and returns its exit code."""
    for child in Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().split():
        os.kill(int(child), number)
    container.communicate()
    return container.returncode
