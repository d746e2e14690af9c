"""`Mail`: sends letters by SMTP."""

from __future__ import annotations

import hashlib
import re
import smtplib
import ssl
from contextlib import suppress
from email import policy
from email.header import Header
from email.message import EmailMessage
from email.utils import format_datetime, parseaddr
from typing import Final
from urllib.parse import parse_qs, unquote, urlsplit

from osprotocol._clock import to_datetime
from osprotocol._http.address import is_loopback
from osprotocol._invisible import has_invisible
from osprotocol.errors import InvalidOptionError
from osprotocol.server.channels.messages import Letter
from osprotocol.server.settings import ChannelSettings

_PATIENCE_S: Final = 15.0
"""For each step of the conversation."""
_EXAMPLE: Final = "use smtps://USER:PASSWORD@HOST?from=ADDRESS"
_POLICY: Final = policy.default.clone(refold_source="none")
_RECIPIENT: Final = re.compile(r'(?!.*=\?)[^\s@<>,;:"()\\]+@[^\s@<>,;:"()\\]+')
"""One address, without a display name or an encoded word."""


class Mail:
    """A mail server.

    Args:
        settings: with a URL such as ``smtps://user:password@smtp.example.org?from=runs@example.org``.

    Raises:
        InvalidOptionError: the URL is none, or nobody would be the sender. It does not repeat the URL.
    """

    def __init__(self, settings: ChannelSettings) -> None:
        try:
            parts = urlsplit(settings.url)
            port, host = parts.port, parts.hostname
        except ValueError:
            port, host = None, None
            parts = urlsplit("")
        if host is None or parts.path not in ("", "/"):
            raise InvalidOptionError(settings.source, f"is not the URL of a mail server; {_EXAMPLE}")
        self._host, self._is_secure, self._is_near = host, parts.scheme.lower() == "smtps", is_loopback(host)
        self._user, self._password = unquote(parts.username or ""), unquote(parts.password or "")
        self._port = port or (465 if self._is_secure else 587 if self._user else 25)
        given = parse_qs(parts.query)
        self._sender = given.get("from", [self._user])[0]
        self._from = parseaddr(self._sender)[1]
        if "@" not in self._from or not _is_sender(self._sender) or given.keys() - {"from"}:
            raise InvalidOptionError(settings.source, f"has no sender; {_EXAMPLE}")

    def send(self, to: str, letter: Letter) -> str | None:
        """Send a letter, which takes a while; gives why that failed, or None."""
        if not _RECIPIENT.fullmatch(to) or has_invisible(to):  # nothing has checked the address of a company account
            return "this is not an e-mail address"
        message = self.message(to, letter)
        try:
            server = self._connect()
            try:
                server.send_message(message, self._from, [to])
            finally:  # what goes wrong with the goodbye does not change whether it was taken
                with suppress(smtplib.SMTPException, OSError):
                    server.quit()
            return None
        except smtplib.SMTPAuthenticationError as error:
            return f"the mail server rejects the user name or password ({error.smtp_code})"
        except smtplib.SMTPRecipientsRefused as error:
            return f"the mail server rejects the address ({next(iter(error.recipients.values()))[0]})"
        except smtplib.SMTPResponseException as error:
            return f"the mail server answered {error.smtp_code}"
        except smtplib.SMTPNotSupportedError:
            return "the mail server offers no encryption, so the password was not sent"
        except (smtplib.SMTPException, OSError) as error:
            reason = getattr(error, "verify_message", None) or getattr(error, "strerror", None) or type(error).__name__
            return f"no connection to the mail server ({reason})"

    def _connect(self) -> smtplib.SMTP:
        if self._is_secure:
            context = ssl.create_default_context()
            server: smtplib.SMTP = smtplib.SMTP_SSL(self._host, self._port, timeout=_PATIENCE_S, context=context)
        else:
            server = smtplib.SMTP(self._host, self._port, timeout=_PATIENCE_S)
        try:
            server.ehlo_or_helo_if_needed()
            if not self._is_secure and not self._is_near and (self._user or server.has_extn("starttls")):
                server.starttls(context=ssl.create_default_context())
            if self._user:
                server.login(self._user, self._password)
        except BaseException:
            server.close()
            raise
        return server

    def message(self, to: str, letter: Letter) -> EmailMessage:
        """The letter as mail. Those about one request are in one thread; a repeated one has the same id."""
        message = EmailMessage(_POLICY)
        message.set_raw("Subject", _encoded(f"Re: {letter.subject}" if letter.is_reply else letter.subject))
        message["From"], message["To"] = self._sender, to
        message["Date"] = format_datetime(to_datetime(letter.at))
        message["Auto-Submitted"] = "auto-generated"
        domain = self._from.rpartition("@")[2]
        root = f"<{letter.thread}.{_short(to)}@{domain}>"
        if letter.thread and not letter.is_reply:
            message["Message-ID"] = root
        else:
            message["Message-ID"] = f"<{letter.at}.{_short(to + letter.subject)}@{domain}>"
        if letter.is_reply:
            message["In-Reply-To"] = message["References"] = root
        message.set_content(letter.text)
        message.add_alternative(letter.html, subtype="html")
        return message


def _encoded(subject: str) -> str:
    """The source of a header that a reader decodes to exactly this text.

    `EmailMessage` would decode what looks like an encoded word, and write the line breaks in it.
    """
    is_plain = subject.isascii() and subject.isprintable() and "=?" not in subject
    return Header(subject, "us-ascii" if is_plain else "utf-8", header_name="Subject").encode()


def _is_sender(text: str) -> bool:
    """Whether it fits into one header, also with the encoded words in its display name decoded."""
    try:
        return text.isprintable() and str(_POLICY.header_factory("From", text)).isprintable()
    except ValueError:
        return False


def _short(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:12]
