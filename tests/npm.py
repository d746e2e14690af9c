"""Programs from the npm registry that tests need. `python -m tests.npm PACKAGE@VERSION` installs one in `.agents`."""

import asyncio
import os
import shutil
import sys
from pathlib import Path

FOLDER = Path(__file__).resolve().parent.parent / ".agents"
NODE = "node"


async def run(*command: object, folder: Path = FOLDER, own: dict[str, str] | None = None) -> tuple[int, str]:
    """Run a program; gives its exit code and what it printed."""
    process = await asyncio.create_subprocess_exec(
        *map(str, command),
        cwd=folder,
        env={**os.environ, "HOME": str(folder), **(own or {})},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    printed, _ = await process.communicate()
    return process.returncode or 0, printed.decode("utf-8", "replace")


async def install(*packages: str) -> None:
    """Have packages, each given with its version."""
    if not (shutil.which(NODE) and shutil.which("npm")):
        sys.exit("these tests need Node.js 26 and npm; install them, and put them on PATH")
    FOLDER.mkdir(exist_ok=True)
    noted = FOLDER / "installed"
    installed = set(noted.read_text(encoding="utf-8").split()) if noted.exists() else set[str]()
    if installed.issuperset(packages):
        return
    # The home folder stays: npm's own settings are there.
    home = {"HOME": os.environ.get("HOME", str(FOLDER))}
    code, said = await run("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", *packages, own=home)
    if code:
        sys.exit(f"npm cannot install {' and '.join(packages)}:\n{said}")
    noted.write_text("\n".join(sorted(installed | set(packages))), encoding="utf-8")


if __name__ == "__main__":
    asyncio.run(install(*sys.argv[1:]))
