"""The recorded programs as a user has ported them to a version of osprotocol, with the edits in its ``ports.toml``."""

import atexit
import shutil
import tempfile
import tomllib
from functools import cache
from pathlib import Path

PROGRAMS = Path(__file__).with_name("programs")
FILE = Path("tests", "releases", "ports.toml")


def write_programs(checkout: Path, folder: Path) -> None:
    """Write the package ``programs`` into a folder, ported to the code in `checkout`."""
    package = shutil.copytree(PROGRAMS, folder / PROGRAMS.name, ignore=shutil.ignore_patterns("__pycache__"))
    if not (checkout / FILE).exists():  # up to 0.6.0, every release ran the originals
        return
    for port in tomllib.loads((checkout / FILE).read_text(encoding="utf-8"))["port"]:
        file = package / f"{port['module'].replace('.', '/')}.py"
        source = file.read_text(encoding="utf-8")
        for edit in port["edits"]:
            if (count := source.count(edit["old"])) != 1:
                raise ValueError(f"{FILE}: {port['module']} has {edit['old']!r} {count} times, and must have it once")
            source = source.replace(edit["old"], edit["new"])
        file.write_text(source, encoding="utf-8", newline="\n")


@cache
def folder_for(checkout: Path) -> Path:
    """The working directory in which the code in `checkout` finds its ``programs``."""
    if (checkout / PROGRAMS.name).is_dir():  # the copy in which a release is being recorded
        return checkout
    folder = tempfile.TemporaryDirectory(prefix="osp-programs-")
    atexit.register(folder.cleanup)
    write_programs(checkout, Path(folder.name))
    return Path(folder.name)
