"""A cache of the newest log lines of runs on a remote server.

`execution.logs` is synchronous, so it cannot query the server. `HttpEngine` adds the lines that it receives in
responses and on the live stream, and answers from here.
"""

from collections import OrderedDict
from collections.abc import Iterable

from osprotocol._foundation import limits
from osprotocol.protocol.events import LogLine

# The most runs whose lines are kept. The run that was updated least recently is evicted first.
_MAX_RUNS = 200


class RecentLogs:
    """The newest log messages of each run, by line number."""

    def __init__(self) -> None:
        self._lines_by_run: OrderedDict[str, dict[int, str]] = OrderedDict()

    def add(self, run_id: str, lines: Iterable[LogLine]) -> None:
        """Add lines, which may arrive in any order or twice, and evict what exceeds the limits."""
        message_by_number = self._lines_by_run.setdefault(run_id, {})
        self._lines_by_run.move_to_end(run_id)
        message_by_number.update((line.number, line.message) for line in lines)
        for number in sorted(message_by_number)[: -limits.LOG_LINES_IN_MEMORY]:
            del message_by_number[number]
        while len(self._lines_by_run) > _MAX_RUNS:
            self._lines_by_run.popitem(last=False)

    def last_number(self, run_id: str) -> int:
        """Return the number of a run's newest cached line; 0 if there is none."""
        return max(self._lines_by_run.get(run_id, {}), default=0)

    def messages(self, run_id: str) -> list[str]:
        """Return a run's cached messages, oldest first."""
        message_by_number = self._lines_by_run.get(run_id, {})
        return [message_by_number[number] for number in sorted(message_by_number)]
