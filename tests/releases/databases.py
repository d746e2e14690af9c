"""Databases that a release wrote by running `programs`, as compressed SQL dumps in its folder ``databases``.

``sqlite-REV.sql.xz`` and ``postgres-REV.sql.xz`` hold the runs that release REV started. If REV is an earlier release,
this one has upgraded or moved REV's file; see `upgrades`. The ``.json`` beside a release's own dump, its manifest,
names the runs, and has the results and effects with which REV itself finished them. From 0.3.0 on, it also has the
calls of `programs.bank` with their idempotency keys: `payments_before` the dump, and `payments` after it.
"""

import contextlib
import hashlib
import json
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import apsw

from tests.releases import dumps, ports
from tests.releases.catalog import RECORDED, RELEASES, environment_of, read_recorded, require_recordings

_SCHEMA = "recorded_release"
_PATIENCE_S = 600


def recorded(store: str = "*", started_by: str = "*") -> list[Path]:
    """The recorded databases of all releases."""
    require_recordings()
    pattern = f"databases/{store}-{started_by}{dumps.SUFFIX}"
    return [dump for release in RELEASES for dump in sorted((RECORDED / release).glob(pattern))]


def manifest_of(dump: Path) -> dict:
    """Return the manifest of a dump. An upgraded or moved database shares that of the SQLite file it came from."""
    started_by = dumps.name_of(dump).partition("-")[2]
    if started_by and started_by != dump.parents[1].name:
        dump = dumps.path_of(started_by, "sqlite")
    return json.loads(read_recorded(_manifest_path(dump)))


def _manifest_path(dump: Path) -> Path:
    return dump.with_name(f"{dumps.name_of(dump)}.json")


def wrongly_keyed(manifest: dict, finished: dict) -> list[str]:
    """The payments that were repeated with another idempotency key, or that got the key of another payment."""
    payments = {(name, key) for name, key in (*manifest.get("payments_before", ()), *finished["payments"])}
    names, keys = Counter(name for name, _ in payments), Counter(key for _, key in payments)
    return sorted({name for name, key in payments if names[name] > 1 or keys[key] > 1})


def checksum_of(module: str) -> str:
    return hashlib.sha256((ports.PROGRAMS / f"{module.replace('.', '/')}.py").read_bytes()).hexdigest()


def load_sqlite(dump: Path, path: Path) -> str:
    """Create a file from a dump, and return its URL."""
    path.touch(mode=0o600)
    with contextlib.closing(apsw.Connection(str(path))) as connection:
        connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL").fetchall()
        with connection:
            connection.execute(dumps.read(dump))
    return str(path)


def load_upgraded(dump: Path, path: Path, checkout: Path) -> str:
    """Create a file from a dump, let the release in `checkout` upgrade it, and return its URL."""
    url = load_sqlite(dump, path)
    osp(checkout, "list", "--db", url)
    return url


def load_postgres(dump: Path, server_url: str, schema: str) -> str:
    """Create a schema from a dump, and return its URL."""
    import psycopg

    with psycopg.connect(server_url) as connection:
        connection.execute(dumps.read(dump).replace(_SCHEMA, schema))
    return f"{server_url}?schema={schema}"


def finish(checkout: Path, url: str, manifest: dict, **variables: str) -> dict:
    """Finish the runs with the code of a checkout, and return their `results`, `effects` and `payments`."""
    folder, stored = ports.folder_for(checkout), json.dumps(manifest)
    return json.loads(_python(checkout, folder, "-m", "programs", url, input=stored, PHASE="after", **variables))


@contextlib.contextmanager
def scratch_copy(checkout: Path) -> Iterator[Path]:
    """A folder for `store`. Stored tracebacks name source files, and should not name the maintainer's folders."""
    with tempfile.TemporaryDirectory(prefix="release-") as temporary:
        scratch = Path(temporary)
        shutil.copytree(checkout / "src", scratch / "src", ignore=shutil.ignore_patterns("__pycache__"))
        ports.write_programs(checkout, scratch)
        (scratch / "python").symlink_to(sys.base_prefix)
        (scratch / "site-packages").symlink_to(sysconfig.get_path("purelib"))
        yield scratch


def store(scratch: Path, url: str, *modules: str, **variables: str) -> dict:
    """Start the runs of these modules, or of the usual ones, and return the manifest so far."""
    variables |= {"PYTHONHOME": f"{scratch}/python", "PYTHONPATH": f"{scratch}/src:{scratch}/site-packages"}
    manifest = json.loads(_python(scratch, scratch, "-m", "programs", url, *modules, PHASE="before", **variables))
    return manifest | {"modules": {module: checksum_of(module) for module in manifest["modules"]}}


def record(checkout: Path, folder: Path) -> None:
    """Write the databases of the release in `checkout` into its folder, which is named after its revision.

    These are its own runs on each engine, and the first release's file after its upgrade. The tests on Windows need
    that file, because only the first release's program runs there.
    """
    from tests.lab import golden

    release, target = folder.name, folder / "databases"
    target.mkdir(parents=True, exist_ok=True)
    with scratch_copy(checkout) as scratch:
        _record_own(scratch, str(scratch / "runs.db"), dump_sqlite, target / f"sqlite-{release}{dumps.SUFFIX}")
        if release != RELEASES[0]:  # the first release had nothing to upgrade, and no PostgreSQL
            oldest = dumps.path_of(RELEASES[0], "sqlite")
            dumps.write(target / oldest.name, dump_sqlite(load_upgraded(oldest, scratch / "oldest.db", scratch)))
            with empty_postgres() as url:
                _record_own(scratch, url, dump_postgres, target / f"postgres-{release}{dumps.SUFFIX}")
    golden.record(checkout, folder)


@contextlib.contextmanager
def empty_postgres() -> Iterator[str]:
    """The URL of a schema for `dump_postgres`, on a server of its own."""
    from tests.postgres.server import Server

    with Server(_postgres_binaries()) as server:
        yield f"{server.url}?schema={_SCHEMA}"


def _postgres_binaries() -> Path:
    from tests.postgres.server import find_binaries

    binaries = find_binaries()
    if binaries is None:
        raise RuntimeError("recording a release needs PostgreSQL; install it, or set OSP_POSTGRES_BIN")
    return binaries


def _record_own(scratch: Path, url: str, dump_of, dump: Path) -> None:
    manifest = store(scratch, url)
    text = dump_of(url)
    manifest |= finish(scratch, url, manifest)
    require_finished(manifest["results"])
    write(dump, text, manifest)


def require_finished(result_by_name: dict) -> None:
    for name, result in result_by_name.items():
        parts = [
            one for one in (result if isinstance(result, list) else ()) if isinstance(one, dict) and "requests" in one
        ]
        if any(isinstance(one, dict) and one.get("status") != "cancelled" for one in (result, *parts)):
            raise RuntimeError(f"the release cannot finish its own scenario {name!r}: {result}")


def write(dump: Path, text: str, manifest: dict) -> None:
    dumps.write(dump, text)
    _manifest_path(dump).write_text(json.dumps(manifest, indent=1) + "\n", encoding="utf-8")


def dump_sqlite(path: str) -> str:
    with contextlib.closing(apsw.Connection(path)) as connection:
        lines = [f"PRAGMA {name} = {connection.pragma(name)};" for name in ("application_id", "user_version")]
        # Triggers come after the rows, which already include what the triggers wrote.
        objects = "SELECT type, name, sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY type <> 'table', rowid"
        for kind, name, sql in connection.execute(objects).fetchall():
            lines.append(f"{sql};")
            for row in connection.execute(f"SELECT * FROM {name}") if kind == "table" else ():
                lines.append(f"INSERT INTO {name} VALUES ({','.join(map(apsw.format_sql_value, row))});")
    return "\n".join(lines) + "\n"


def dump_postgres(url: str) -> str:
    options = ["--no-owner", "--rows-per-insert=1000", "-n", _SCHEMA]
    command = [_postgres_binaries() / "pg_dump", *options, url.partition("?")[0]]
    lines = subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout.split("\n")
    unportable = ("--", "\\restrict", "\\unrestrict", "SET transaction_timeout")
    return "".join(f"{line}\n" for line in lines if line and not line.startswith(unportable))


def osp(checkout: Path, *arguments: str, folder: Path | None = None) -> str:
    return _python(checkout, folder or checkout, "-c", "from osprotocol.cli import main; main()", *arguments)


def _python(checkout: Path, folder: Path, *arguments: str, input: str = "", **variables: str) -> str:
    environment = environment_of(checkout) | variables
    command = [sys.executable, *arguments]
    done = subprocess.run(
        command, cwd=folder, env=environment, input=input, capture_output=True, text=True, timeout=_PATIENCE_S
    )
    if done.returncode:
        raise RuntimeError(f"{' '.join(arguments)} exited with {done.returncode}:\n{done.stderr}")
    return done.stdout
