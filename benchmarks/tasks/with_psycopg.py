"""The floor: plain psycopg, one thread on each side, three synced commits, and the result in a notification."""

import psycopg

from tasks.body import URL, body

PACKAGE = "psycopg"
WORKER = ["-m", __name__]

INSTALL = """
CREATE TABLE jobs (id bigserial PRIMARY KEY, state int DEFAULT 0, input int, is_awaited bool, result int);
CREATE INDEX ON jobs (id) WHERE state = 0;
LISTEN done
"""
ENQUEUE = "INSERT INTO jobs (input, is_awaited) VALUES (%s, %s) RETURNING pg_notify('ready', '')"
CLAIM = """
UPDATE jobs SET state = 1 WHERE id = (SELECT id FROM jobs WHERE state = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
RETURNING id, input, is_awaited
"""
FINISH = "UPDATE jobs SET state = 2, result = %s WHERE id = %s"
REPLY = f"{FINISH} RETURNING pg_notify('done', result::text)"

database = psycopg.connect(URL, autocommit=True)


def work() -> None:
    database.execute("SET enable_seqscan = off; SET enable_bitmapscan = off; LISTEN ready")
    while True:
        while row := database.execute(CLAIM).fetchone():
            key, number, is_awaited = row
            database.execute(REPLY if is_awaited else FINISH, (body(number), key))
        list(database.notifies(stop_after=1))


def result_of(_handle: object) -> int:
    (notification,) = database.notifies(stop_after=1)
    return int(notification.payload)


def client():
    database.execute(INSTALL)
    return lambda number: database.execute(ENQUEUE, (number, number < 0)), result_of  # single tasks are negative


if __name__ == "__main__":
    work()
