"""Tools for tests of workflows: virtual time, scripted people, a temporary database, and `verify`.

There are three entry points. `connect` (`client.py`) returns an async test client. `blocking` (`blocking.py`) returns
the blocking test client, which is also the pytest fixture ``osp``. `verify` (`verifier.py`) checks that a workflow
survives replays and crashes.
"""

from osprotocol.testing.blocking import BlockingClock, BlockingVirtualClient, blocking
from osprotocol.testing.client import VirtualClient, connect
from osprotocol.testing.clock import VirtualClock
from osprotocol.testing.people import Given, People, Person
from osprotocol.testing.script import Message
from osprotocol.testing.verifier import Verifier, verify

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
