"""Read models: functions that turn stored rows into snapshots, lists, event streams and statistics.

Nothing here writes to the database. Most functions take a `Reader`, which runs named SQL queries; the queries are in
`_store/sql/` and in the `sql` folder of each store. Four of its methods recur. `rows_for_display` tolerates damaged
values, so that one bad row does not hide the others. `fetch`, `prefetch` and `read_all` combine queries into few round
trips on PostgreSQL, and later calls of the same queries use the fetched rows.

The *wire form* of an object is its public model in `osprotocol.protocol`. A *key* is the primary key of a row, which
users never see. Instants given as integers are microseconds since 1970 UTC.
"""
