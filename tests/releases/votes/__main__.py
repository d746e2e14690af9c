"""Write the dumps. This needs the git history."""

import subprocess
import sys
import tempfile
from pathlib import Path

from tests.releases.catalog import RELEASES, check_out, environment_of
from tests.releases.databases import dump_sqlite, osp

FOLDER = Path(__file__).parent

for release in RELEASES[:2]:
    with tempfile.TemporaryDirectory(prefix="release-") as temporary:
        checkout = check_out(release, Path(temporary))
        database, is_first = str(checkout / "runs.db"), release == RELEASES[0]
        account = () if is_first else ("--account", "ann@example.org")
        osp(checkout, "--db", database, "user", "add", "ann", "--role", "approver", *account)
        osp(checkout, "--db", database, "user", "add", "b\ufffcob", "--role", "approver")
        (checkout / "program.py").write_bytes((FOLDER / "program.py").read_bytes())
        command = [sys.executable, "program.py", database, "first" if is_first else "second"]
        subprocess.run(command, cwd=checkout, env=environment_of(checkout), check=True)
        (FOLDER / f"sqlite-{release}.sql").write_text(dump_sqlite(database), encoding="utf-8")
