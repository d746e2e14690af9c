"""Who is measured on SQLite, with what settings, and in which environment."""

from typing import NamedTuple

from suite.environments import OUR_ENVIRONMENT


class Contender(NamedTuple):
    """One column of the tables.

    Attributes:
        name: Its name on the command line.
        title: The column's title.
        environment: The virtual environment that it runs in.
        script: Its file in the benchmarks folder.
        variant: Its settings for all phases but the fleet's.
        fleet_variant: Its settings when thousands of runs wait.
        modules: What a program that uses it imports.
        polls: Whether `variant` polls every 10 ms while it is idle.
    """

    name: str
    title: str
    environment: str
    script: str
    variant: str
    fleet_variant: str
    modules: str
    polls: bool = False


OURS = "osprotocol"

CONTENDERS = (
    Contender("osp", OURS, OUR_ENVIRONMENT, "osp_bench.py", "full", "full", "osprotocol"),
    Contender("dbos", "DBOS", "peers", "dbos_bench.py", "shipped", "shipped", "dbos"),
    Contender("dbos-wal", "DBOS with WAL", "peers", "dbos_bench.py", "tuned", "wal", "dbos", polls=True),
    Contender(
        "langgraph",
        "LangGraph",
        "langgraph",
        "langgraph_bench.py",
        "sync",
        "sync",
        "langgraph.graph, langgraph.checkpoint.sqlite.aio",
    ),
)
