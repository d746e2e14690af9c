"""Forks that call none of Python's hooks."""

import pytest

from tests.blocking.programs import check_uwsgi, python

pytestmark = pytest.mark.slow

FORK = """
import osprotocol
from tests.blocking.flows import doubled
osprotocol.start(doubled, 1)
osprotocol._foundation.platform._last_pid = 0  # as in a child
inherited = osprotocol._blocking.background._backgrounds[-1]
inherited.pause()
osprotocol.start(doubled, 2)
print(len(osprotocol.blocking().runs().items))
"""


def test_a_child_that_finds_a_client_without_its_thread_connects_again(tmp_path):
    done = python("-c", FORK, OSP_URL=str(tmp_path / "runs.db"))
    assert (done.stdout, done.stderr) == ("2\n", "")


@pytest.mark.parametrize("options", [["--master"], []])
def test_it_works_under_uwsgi(tmp_path, options):
    check_uwsgi(str(tmp_path / "runs.db"), *options)
