"""The files of recorded SQL dumps: their names, and their compression. Read one with ``xz -dc FILE``."""

import lzma
from pathlib import Path

from tests.releases.catalog import RECORDED, read_recorded

SUFFIX = ".sql.xz"


def path_of(release: str, store: str, started_by: str | None = None) -> Path:
    """Return the dump in which a release stored its own runs, or the runs of the earlier release `started_by`."""
    return RECORDED / release / "databases" / f"{store}-{started_by or release}{SUFFIX}"


def name_of(dump: Path) -> str:
    """Return the name of a dump without its suffixes, such as ``sqlite-62416b8``."""
    return dump.name.removesuffix(SUFFIX)


def read(dump: Path) -> str:
    """Return the SQL of a dump. It may also be a plain ``.sql`` file, such as a copy that a test has edited."""
    data = read_recorded(dump)
    if dump.name.endswith(SUFFIX):
        data = lzma.decompress(data)
    return data.decode("utf-8")


def write(dump: Path, sql: str) -> None:
    """Compress SQL into a dump. The file has no name or time in it, so equal texts give equal bytes."""
    dump.write_bytes(lzma.compress(sql.encode("utf-8"), preset=6))
