"""`MailServer`: takes mail by SMTP on a free port of this machine, in the event loop of the test."""

import asyncio
import ssl
from email import message_from_bytes, policy
from email.message import EmailMessage
from types import TracebackType
from typing import Any, Self

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session

from tests.patience import PATIENCE_S

PASSWORD = "s3cr3t:p@ss"


class MailServer:
    """Use it with ``async with``.

    Whoever signs in has to know `PASSWORD`.

    Attributes:
        answer: to each message.
        envelopes: the sender and the recipients of each message.
        password: that it accepts.
    """

    def __init__(self, answer: str = "250 OK", *, tls: ssl.SSLContext | None = None, **options: Any) -> None:
        """With `tls`, a connection is encrypted from its start. The options are those of aiosmtpd."""
        self.answer, self.password = answer, PASSWORD
        self._tls, self._options = tls, {"auth_require_tls": False, **options}
        self.envelopes: list[tuple[str | None, list[str]]] = []
        self._conversations: list[SMTP] = []
        self._received: asyncio.Queue[EmailMessage] = asyncio.Queue()

    async def __aenter__(self) -> Self:
        def check(server: Any, session: Session, envelope: Envelope, mechanism: str, given: Any) -> AuthResult:
            assert isinstance(given, LoginPassword)
            return AuthResult(success=given.password.decode() == self.password, handled=False)

        def new() -> SMTP:
            self._conversations.append(SMTP(self, hostname="mail.test", authenticator=check, **self._options))
            return self._conversations[-1]

        self._server = await asyncio.get_running_loop().create_server(new, "127.0.0.1", 0, ssl=self._tls)
        self.port: int = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        self._server.close()
        for one in self._conversations:
            if one.transport is not None:
                one.transport.close()
        await asyncio.sleep(0)  # then they are closed

    @property
    def url(self) -> str:
        """For `OSP_CHANNEL_MAIL`."""
        return f"smtp://127.0.0.1:{self.port}?from=runs@example.org"

    async def handle_DATA(self, server: Any, session: Session, envelope: Envelope) -> str:
        """Take a message; aiosmtpd calls this."""
        assert isinstance(envelope.content, bytes)
        message = message_from_bytes(envelope.content, policy=policy.default)
        assert isinstance(message, EmailMessage)
        self.envelopes.append((envelope.mail_from, envelope.rcpt_tos))
        if self.answer.startswith("2"):
            self._received.put_nowait(message)
        return self.answer

    async def next(self) -> EmailMessage:
        """The next message."""
        return await asyncio.wait_for(self._received.get(), PATIENCE_S)

    @property
    def is_idle(self) -> bool:
        """Whether `next` would wait."""
        return self._received.empty()


def text_of(message: EmailMessage, kind: str = "plain") -> str:
    """The text, or the page, of a message."""
    part = message.get_body((kind,))
    assert part is not None
    return str(part.get_content())
