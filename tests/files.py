"""The project's own files, without those that editors, systems and tools leave beside them. Needs no git."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TOP_DOCUMENTS = ("ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "DESIGN.md", "README.md", "STORAGE-FORMAT.md")
HOME_PATH = re.compile(r"(?<![\w./~}])/(?:root|home|Users|work|mnt|opt)/[\w.-]+")
"""A path that exists only on somebody's own machine."""
_GENERATED_FOLDERS = ("__pycache__", "node_modules")


def own_files(folder: Path, pattern: str) -> list[Path]:
    """Return the files that match a glob pattern, sorted, without hidden and generated ones."""
    return sorted(path for path in folder.glob(pattern) if path.is_file() and not _is_stray(path.relative_to(folder)))


def documents() -> list[Path]:
    """Return the pages of the manual."""
    return [*(ROOT / name for name in TOP_DOCUMENTS), *own_files(ROOT / "docs", "**/*.md")]


def _is_stray(path: Path) -> bool:
    return any(part.startswith(".") or part in _GENERATED_FOLDERS for part in path.parts)
