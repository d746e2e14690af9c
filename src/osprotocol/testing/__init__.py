"""Tools for tests of workflows: virtual time, scripted people, a temporary database, and `verify`."""

from osprotocol.testing.blocking import BlockingClock, BlockingVirtualClient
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
    "connect",
    "verify",
]
