"""`StoreCounters`: lets the engine find out whether something has happened to the database since it last checked.

The store notices commits, deletions and failovers on several threads. It only counts them, and code on the event loop
reacts when it sees that a count has changed.
"""


class StoreCounters:
    """Counters that only grow. Nothing resets them, not even a rollback or a failover.

    An observer keeps the value that it saw last, and compares. Only the difference from that value has a meaning: one
    increment may stand for many commits or deletions. The store counts on whichever thread notices the event, and any
    thread may read.

    Attributes:
        commits: successful commits of this process.
        external_commits: times that the store has noticed commits of other processes, or anything else new to read.
        deletions: times that the store has noticed that another process deleted runs.
        failovers: changes of the PostgreSQL server. The new server may lack commits, and reuse their event numbers.
        lossy_failovers: the failovers that have lost events which this process had seen.
    """

    __slots__ = ("commits", "deletions", "external_commits", "failovers", "lossy_failovers")

    def __init__(self) -> None:
        self.commits = 0
        self.external_commits = 0
        self.deletions = 0
        self.failovers = 0
        self.lossy_failovers = 0

    def count_commit(self) -> None:
        self.commits += 1

    def count_external_commit(self) -> None:
        self.external_commits += 1

    def count_deletion(self) -> None:
        self.deletions += 1

    def count_failover(self, *, has_lost_events: bool) -> None:
        if has_lost_events:
            self.lossy_failovers += 1  # Count this first, because an observer reads it when it sees `failovers` change.
        self.failovers += 1
