"""`Mail`: sends messages by SMTP."""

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
from osprotocol.server.channels.messages import NotificationMessage
from osprotocol.server.settings import ChannelSettings

_TIMEOUT_S: Final = 15.0
"""For each step of the SMTP session."""
_EXAMPLE: Final = "use smtps://USER:PASSWORD@HOST?from=ADDRESS"
_POLICY: Final = policy.default.clone(refold_source="none")
_RECIPIENT: Final = re.compile(r'(?!.*=\?)[^\s@<>,;:"()\\]+@[^\s@<>,;:"()\\]+')
"""One address, without a display name or an encoded word."""


class Mail:
    """Sends through one mail server.

    Args:
        settings: with a URL such as ``smtps://user:password@smtp.example.org?from=runs@example.org``.

    Raises:
        InvalidOptionError: the URL is not valid, or names no sender. The error does not repeat the URL.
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
        self._host, self._is_secure, self._is_loopback = host, parts.scheme.lower() == "smtps", is_loopback(host)
        self._user, self._password = unquote(parts.username or ""), unquote(parts.password or "")
        self._port = port or (465 if self._is_secure else 587 if self._user else 25)
        query = parse_qs(parts.query)
        self._sender = query.get("from", [self._user])[0]
        self._from = parseaddr(self._sender)[1]
        if "@" not in self._from or not _is_valid_sender(self._sender) or query.keys() - {"from"}:
            raise InvalidOptionError(settings.source, f"has no sender; {_EXAMPLE}")

    def send(self, to: str, message: NotificationMessage) -> str | None:
        """Send a message, blocking; return why that failed, or None."""
        if not _RECIPIENT.fullmatch(to) or has_invisible(to):  # the address of an SSO account is not validated earlier
            return "this is not an e-mail address"
        mail = self.message(to, message)
        try:
            server = self._connect()
            try:
                server.send_message(mail, self._from, [to])
            finally:  # an error in QUIT does not change whether the mail was accepted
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
            server: smtplib.SMTP = smtplib.SMTP_SSL(self._host, self._port, timeout=_TIMEOUT_S, context=context)
        else:
            server = smtplib.SMTP(self._host, self._port, timeout=_TIMEOUT_S)
        try:
            server.ehlo_or_helo_if_needed()
            if not self._is_secure and not self._is_loopback and (self._user or server.has_extn("starttls")):
                server.starttls(context=ssl.create_default_context())
            if self._user:
                server.login(self._user, self._password)
        except BaseException:
            server.close()
            raise
        return server

    def message(self, to: str, message: NotificationMessage) -> EmailMessage:
        """Return the message as mail. Mails about one request share a thread; a resent one has the same id."""
        mail = EmailMessage(_POLICY)
        mail.set_raw("Subject", _encoded(f"Re: {message.subject}" if message.is_reply else message.subject))
        mail["From"], mail["To"] = self._sender, to
        mail["Date"] = format_datetime(to_datetime(message.at))
        mail["Auto-Submitted"] = "auto-generated"
        domain = self._from.rpartition("@")[2]
        root = f"<{message.thread}.{_short_hash(to)}@{domain}>"
        if message.thread and not message.is_reply:
            mail["Message-ID"] = root
        else:
            mail["Message-ID"] = f"<{message.at}.{_short_hash(to + message.subject)}@{domain}>"
        if message.is_reply:
            mail["In-Reply-To"] = mail["References"] = root
        mail.set_content(message.text)
        mail.add_alternative(message.html, subtype="html")
        return mail


def _encoded(subject: str) -> str:
    """Return a raw header value that a mail client decodes to exactly this text.

    `EmailMessage` would decode anything that looks like an encoded word, and write out the line breaks in it.
    """
    is_plain = subject.isascii() and subject.isprintable() and "=?" not in subject
    return Header(subject, "us-ascii" if is_plain else "utf-8", header_name="Subject").encode()


def _is_valid_sender(text: str) -> bool:
    """Return whether the text fits in one header, even with the encoded words in its display name decoded."""
    try:
        return text.isprintable() and str(_POLICY.header_factory("From", text)).isprintable()
    except ValueError:
        return False


def _short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:12]
