"""The wire models for a person's or group's *reach*: the addresses at which they get notifications.

A *channel* is a way to deliver them, such as mail or Slack. In Slack people can also vote, which is why a Slack account
must be confirmed. The docstrings of the classes are published in the OpenAPI document.

A new field of `Address` needs more than a line here. `_services/notifications/recipients.py` and `addresses.py` convert
addresses to and from a form with other names (`outcomes` is ``wants_results``). And `Wire` rejects unknown keys, so a
client of the previous release cannot read a response that has the field.
"""

from pydantic import Field

from osprotocol._foundation import limits
from osprotocol.protocol._wire import Instant, Wire


class Address(Wire):
    """An address for notifications.

    Attributes:
        channel: name of the channel, such as ``mail``.
        to: the address in that channel, for example an e-mail address. Empty if the channel needs none.
        after_ms: milliseconds to wait. The notification is sent only if the request is still open then.
        outcomes: whether to also notify the person of how their runs end, and how people decide on them.
        problems: whether to also send failed runs, runs that need attention, and lasting incidents.
    """

    channel: str
    to: str = ""
    after_ms: int = Field(default=0, ge=0, le=limits.DURATION_MS)
    outcomes: bool = False
    problems: bool = False


class FailingAddress(Wire):
    """An address where notifications do not arrive.

    Attributes:
        since: the first failure since the last success.
        problem: why the last try failed.
    """

    channel: str
    to: str
    since: Instant
    problem: str


class Reach(Wire):
    """Where a person or a group gets notifications.

    Attributes:
        owner: a user, a group such as ``@finance``, or ``*`` for requests without approvers.
        failing: those of the addresses where notifications do not arrive.
        channels: names of the channels of the server.
        unconfirmed: the Slack accounts among the addresses that the user has not confirmed. They cannot vote.
    """

    owner: str
    addresses: tuple[Address, ...]
    failing: tuple[FailingAddress, ...] = ()
    channels: tuple[str, ...] = ()
    unconfirmed: tuple[str, ...] = ()


class ReachBody(Wire):
    """Choose where notifications go. The new addresses replace all old ones."""

    addresses: tuple[Address, ...]


class ReachTest(Wire):
    """The result of a test notification.

    Attributes:
        ok: whether the channel accepted it.
        problem: why not.
    """

    channel: str
    to: str
    ok: bool
    problem: str | None = None
