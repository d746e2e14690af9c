"""Huey on a SQLite file that syncs every commit, with its consumer's defaults."""

from huey import SqliteHuey

from tasks.body import URL, body

PACKAGE = "huey"
WORKER = ["-m", "huey.bin.huey_consumer", f"{__name__}.app", "--quiet"]

app = SqliteHuey(filename=URL, fsync=True, timeout=60)
job = app.task(name="job")(body)


def client():
    return job, lambda result: result.get(blocking=True)
