"""Tools for tests of workflows: virtual time, scripted people, a temporary database, and `verify`.

There are three entry points. `connect` (`client.py`) returns an async test client. `blocking` (`blocking.py`) returns
the blocking test client, which is also the pytest fixture ``osp``. `verify` (`verifier.py`) checks that a workflow
survives replays and crashes.
"""

from typing import TYPE_CHECKING

from osprotocol.testing.blocking import BlockingClock, BlockingVirtualClient
from osprotocol.testing.client import VirtualClient, connect
from osprotocol.testing.clock import VirtualClock
from osprotocol.testing.people import Given, People, Person
from osprotocol.testing.script import Message
from osprotocol.testing.verifier import Verifier, verify

# At run time `blocking` is the module, which `blocking.py` makes callable. Type checkers need the function.
if TYPE_CHECKING:
    from osprotocol.testing.blocking import connect_blocking as blocking

__all__ = [
    "BlockingClock",
    "BlockingVirtualClient",
    "Given",
    "Message",
    "People",
    "Person",
    "Verifier",
    "VirtualClient",
    "VirtualClock",
    "blocking",
    "connect",
    "verify",
]
