"""What a shape is given, and what it gives back."""

import uuid
from typing import NamedTuple


class Row(NamedTuple):
    """A value for each round. With values to compare it `against`, the target is the highest ratio of the two."""

    what: str
    unit: str
    target: float | None
    values: list[float]
    against: list[float] | None = None


class Setting(NamedTuple):
    """`place` is the URL of a PostgreSQL database, or a folder for SQLite files."""

    place: str
    is_quick: bool
    rounds: int

    @property
    def is_postgres(self) -> bool:
        return self.place.startswith("postgresql:")

    @property
    def engine(self) -> str:
        return "PostgreSQL" if self.is_postgres else "SQLite"

    def size(self, full: int) -> int:
        """A tenth of it in a quick run."""
        return full // 10 if self.is_quick else full

    def new_database(self) -> str:
        """The URL of one that nobody has used."""
        name = f"shape_{uuid.uuid4().hex}"
        return f"{self.place}?schema={name}" if self.is_postgres else f"{self.place}/{name}.db"
