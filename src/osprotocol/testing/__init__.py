"""Tools for tests of workflows: virtual time, scripted people, a temporary database, and `verify`."""

from typing import TYPE_CHECKING

from osprotocol.testing.blocking import BlockingClock, BlockingVirtualClient
from osprotocol.testing.client import VirtualClient, connect
from osprotocol.testing.clock import VirtualClock
from osprotocol.testing.people import Given, People, Person
from osprotocol.testing.script import Message
from osprotocol.testing.verifier import Verifier, verify

if TYPE_CHECKING:  # at run time it is the module, which can be called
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
