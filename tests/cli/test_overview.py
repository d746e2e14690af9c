"""`osp --help` begins with examples, and lists the commands in groups."""

import re
import shlex

from osprotocol.cli.app import load
from osprotocol.cli.overview import COMMANDS_BY_HEADING, EXAMPLES
from tests.cli.conftest import Osp


def sections_of(help: str) -> dict[str, list[str]]:
    """Return the first word of each line below each heading."""
    found = re.findall(r"^(\S.*):\n((?:  .*\n)+)", help, re.MULTILINE)
    return {heading: [line.split()[0] for line in body.splitlines()] for heading, body in found}


def test_three_examples_come_first_and_the_options_last(osp: Osp) -> None:
    sections = sections_of(osp("--help").out)
    assert list(sections) == ["Examples", *COMMANDS_BY_HEADING, "Options"]
    assert sections["Examples"] == ["osp"] * 3


def test_each_command_is_in_exactly_one_group(osp: Osp) -> None:
    sections, application = sections_of(osp("--help").out), load()
    registered = [entry.name or "" for entry in (*application.registered_commands, *application.registered_groups)]
    assert sorted(name for heading in COMMANDS_BY_HEADING for name in sections[heading]) == sorted(registered)


def test_the_examples_work(osp: Osp) -> None:
    run, listing, worker = (shlex.split(line)[1:] for line, _ in EXAMPLES)
    assert "Tokyo" in osp(*run, "--no-wait", "--json").out
    assert osp(*listing).code == 0
    assert (worker[0], osp("workflows", *worker[1:]).code) == ("worker", 0)  # the worker itself would not end
