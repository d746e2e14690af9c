"""The wire models for outgoing webhooks, through which a server posts the events of runs to other systems.

A class whose name ends in ``Body`` is what a client sends; the others are responses.
"""

from pydantic import Field

from osprotocol._foundation import limits
from osprotocol.protocol._wire import InputInstant, Instant, Wire


class FailedDelivery(Wire):
    """A message that a webhook did not accept.

    Attributes:
        id: the ``webhook-id`` of the message. Its last part is the number of the event.
        at: when the event happened.
        tries: number of tries so far.
        problem: why the last try failed.
        next_at: the next try; null if there is none, because the message was given up.
    """

    id: str
    at: Instant
    tries: int
    problem: str
    next_at: Instant | None = None


class WebhookInfo(Wire):
    """A webhook, without its secret.

    Attributes:
        url: where messages are posted.
        events: types of events, or groups such as ``run.*``.
        private: whether the URL may be in the network of the server.
        off_at: when it was switched off; null while it is on.
        off_reason: why it is off.
        failing_since: the first failure since the last success; null if the last try succeeded.
        oldest_at: time of the oldest undelivered event.
        waiting: number of undelivered messages, at most about 1,000. Further events follow from the journal.
        failed: the newest messages that the webhook did not accept.
    """

    name: str
    url: str
    events: tuple[str, ...]
    private: bool
    created_at: Instant
    off_at: Instant | None = None
    off_reason: str | None = None
    failing_since: Instant | None = None
    oldest_at: Instant | None = None
    waiting: int = 0
    failed: tuple[FailedDelivery, ...] = ()


class NewWebhook(WebhookInfo):
    """A webhook with its new secret.

    Attributes:
        secret: the secret that signs the messages, shown only once; null if it did not change, or for a repeated
            request.
    """

    secret: str | None = None


class WebhookBody(Wire):
    """Add a webhook, or change the URL and the events of the webhook of that name.

    Attributes:
        events: types of events, or groups such as ``run.*``. Default: runs that start or end, and requests that open or
            close.
    """

    name: str
    url: str
    events: tuple[str, ...] = Field(default=(), max_length=limits.PAGE_SIZE)


class ResumeWebhookBody(Wire):
    """Switch a webhook on.

    Attributes:
        skip: drop the undelivered messages.
    """

    skip: bool = False


# This asks for a redelivery of webhook messages. It is unrelated to the replay of a run.
class ReplayBody(Wire):
    """Send messages again.

    Attributes:
        since: time of the first event.
    """

    since: InputInstant


class WebhookTest(Wire):
    """The result of a test message.

    Attributes:
        ok: whether the webhook accepted it.
        problem: why not.
    """

    ok: bool
    problem: str | None = None
