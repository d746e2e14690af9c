"""Which pairs of features met, and how closely."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import combinations

from tests.lab.sim.crossings.runs import Run

SCOPES = ("run", "family", "limit", "worker")
"""Where two features can meet, the closest first. A family includes its retries and forks."""


class Meetings:
    """The features that happened to the runs of one world, and the runs that shared something."""

    def __init__(self) -> None:
        self.features_by_run: dict[str, set[str]] = defaultdict(set)
        self._families: dict[str, set[str]] = defaultdict(set)
        self._members: dict[tuple[str, object], set[Run]] = defaultdict(set)
        self._groups: set[tuple[str, frozenset[str]]] = set()

    def note(self, run_id: str, *features: str) -> None:
        """These features have happened to a run."""
        self.features_by_run[run_id].update(features)

    def add(self, run: Run) -> None:
        """A run has been accepted."""
        self._families[run.ancestry[-1].lineage[-1].ancestry[-1].id].add(run.id)

    def share(self, scope: str, name: object, run: Run) -> None:
        """A run comes to a limit or a worker. It meets those that came before it and have not ended."""
        members = self._members[scope, name] = {run, *(one for one in self._members[scope, name] if not one.is_final)}
        self._groups.add((scope, frozenset(one.id for one in members)))

    def forget_members(self) -> None:
        """After a restore, nobody meets the runs of the lost database."""
        self._members.clear()

    def groups(self) -> list[tuple[str, set[str]]]:
        """Return each set of features that met, with its scope."""
        groups: list[tuple[str, Iterable[str]]] = [("run", [run_id]) for run_id in self.features_by_run]
        groups += [*(("family", members) for members in self._families.values()), *self._groups]
        return [(scope, set().union(*(self.features_by_run[one] for one in members))) for scope, members in groups]


class Coverage:
    """The pairs that met in any of several worlds."""

    def __init__(self, features: Sequence[str]) -> None:
        self._bits = {feature: 1 << number for number, feature in enumerate(features)}
        self.clear()

    def clear(self) -> None:
        self._partners = {scope: dict.fromkeys(self._bits, 0) for scope in SCOPES}

    def add(self, meetings: Meetings) -> None:
        for scope, features in meetings.groups():
            bits, partners = sum(self._bits[one] for one in features), self._partners[scope]
            for feature in features:
                partners[feature] |= bits

    def closest(self) -> dict[tuple[str, str], str | None]:
        """Return for every pair the closest scope in which it met, or None."""
        return {
            (one, other): next((scope for scope in SCOPES if self._partners[scope][one] & self._bits[other]), None)
            for one, other in combinations(self._bits, 2)
        }

    def missing(self) -> list[tuple[str, str]]:
        """Return the pairs that have not met."""
        return [pair for pair, scope in self.closest().items() if scope is None]
