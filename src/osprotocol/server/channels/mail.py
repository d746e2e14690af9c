"""`Mail`: sends messages by SMTP."""

from __future__ import annotations

import hashlib
import re
import smtplib
import ssl
from base64 import b64encode
from contextlib import suppress
from email import policy
from email.header import Header
from email.message import EmailMessage
from email.utils import format_datetime, parseaddr
from typing import Final
from urllib.parse import unquote, unquote_plus, unquote_to_bytes, urlsplit

from osprotocol._foundation.clock import to_datetime
from osprotocol._foundation.invisible import escape_invisible, has_invisible
from osprotocol._http.address import is_loopback
from osprotocol._values.redaction import MASK, redact_text
from osprotocol.errors import InvalidOptionError
from osprotocol.server.channels.messages import NotificationMessage
from osprotocol.server.settings import ChannelSettings

_TIMEOUT_S: Final = 15.0
"""For each step of the SMTP session."""
_EXAMPLE: Final = "use smtps://USER:PASSWORD@HOST?from=ADDRESS"
_POLICY: Final = policy.default.clone(refold_source="none")
_RECIPIENT: Final = re.compile(r'(?!.*=\?)[^\s@<>,;:"()\\]+@[^\s@<>,;:"()\\]+')
"""One address, without a display name or an encoded word."""
_REPLY_CHARACTERS: Final = 200
_TLS_PORT: Final = 465
_CONTINUE: Final = 334
_AUTHENTICATED: Final = 235
_NO_BASIC_AUTH: Final = re.compile(rb"\b5\.7\.(30|139)\b")
"""The status codes with which Microsoft 365 says that it takes no passwords."""


class _UnsupportedError(Exception):
    """The mail server lacks something. The text is worded for users."""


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
            raise InvalidOptionError(
                settings.source,
                f"is not the URL of a mail server; {_EXAMPLE}, and percent-encode / ? # in the password",
            )
        self._host, self._is_loopback = host, is_loopback(host)
        self._is_secure = parts.scheme.lower() == "smtps" or port == _TLS_PORT
        self._user, self._password = unquote(parts.username or ""), unquote_to_bytes(parts.password or "")
        self._port = port or (_TLS_PORT if self._is_secure else 587 if self._user else 25)
        query = {name: value for name, _, value in (one.partition("=") for one in parts.query.split("&")) if value}
        self._sender = _sender_in(query["from"]) if "from" in query else self._user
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
            if _NO_BASIC_AUTH.search(error.smtp_error if isinstance(error.smtp_error, bytes) else b""):
                advice = "if Microsoft 365 has passwords for SMTP turned off, send through a connector or Graph"
                return f"the mail server rejects the sign-in ({error.smtp_code}); {advice}"
            return f"the mail server rejects the user name or password ({error.smtp_code})"
        except smtplib.SMTPRecipientsRefused as error:
            return f"the mail server rejects the address ({self._reply(*next(iter(error.recipients.values())))})"
        except smtplib.SMTPResponseException as error:
            return f"the mail server answered {self._reply(error.smtp_code, error.smtp_error)}"
        except _UnsupportedError as error:
            return str(error)
        except smtplib.SMTPNotSupportedError:
            return "the mail server accepts only addresses in ASCII"
        except (smtplib.SMTPException, OSError) as error:
            reason = getattr(error, "verify_message", None) or getattr(error, "strerror", None) or type(error).__name__
            return f"no connection to the mail server ({reason})"

    def _reply(self, code: int, text: bytes | str) -> str:
        """Return a refusal in one line. It may quote the message, whose links are secret."""
        line = " ".join((text.decode("utf-8", "replace") if isinstance(text, bytes) else text).split())
        if self._password:
            line = line.replace(self._password.decode("utf-8", "replace"), MASK)
        return f"{code} {escape_invisible(redact_text(line, fully=True))[:_REPLY_CHARACTERS]}".rstrip()

    def _connect(self) -> smtplib.SMTP:
        server = self._open()
        try:
            server.ehlo_or_helo_if_needed()
            if not isinstance(server, smtplib.SMTP_SSL):
                self._start_tls(server)
            if self._user:
                self._log_in(server)
        except BaseException:
            server.close()
            raise
        return server

    def _open(self) -> smtplib.SMTP:
        if self._is_secure:
            try:
                context = ssl.create_default_context()
                return smtplib.SMTP_SSL(self._host, self._port, timeout=_TIMEOUT_S, context=context)
            except ssl.SSLError as error:
                # A port such as 587 greets in plain text. `_start_tls` then insists on encryption.
                if error.reason not in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
                    raise
        return smtplib.SMTP(self._host, self._port, timeout=_TIMEOUT_S)

    def _start_tls(self, server: smtplib.SMTP) -> None:
        """Encrypt the connection if the server can.

        Raises:
            _UnsupportedError: it cannot, and the URL or a password for another machine requires it.
        """
        is_local = self._is_loopback and not self._is_secure
        if not server.has_extn("starttls"):
            if self._is_secure or (self._user and not is_local):
                unsent = "the password" if self._user else "the message"
                raise _UnsupportedError(f"the mail server offers no encryption, so {unsent} was not sent")
            return
        context = ssl.create_default_context()
        if is_local:  # plain text would do here, and a local server has no certificate for this name
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            server.starttls(context=context)
        except smtplib.SMTPResponseException:
            if not is_local:
                raise
        server.ehlo_or_helo_if_needed()

    def _log_in(self, server: smtplib.SMTP) -> None:
        """Authenticate. `smtplib` can send only ASCII, while credentials are UTF-8 (RFC 4616)."""
        user, offered = self._user.encode(), server.esmtp_features.get("auth", "").upper().split()
        if (user + self._password).isascii() and {"PLAIN", "LOGIN", "CRAM-MD5"} & set(offered):
            server.login(self._user, self._password.decode())
            return
        if "PLAIN" in offered:
            mechanism, answers = "PLAIN", [b"\0" + user + b"\0" + self._password]
        elif "LOGIN" in offered:
            mechanism, answers = "LOGIN", [user, self._password]
        else:
            raise _UnsupportedError("the mail server offers no sign-in with a password (AUTH PLAIN or LOGIN)")
        code, reply = server.docmd("AUTH", mechanism)
        for answer in answers:
            if code == _CONTINUE:
                code, reply = server.docmd(b64encode(answer).decode())
        if code != _AUTHENTICATED:
            raise smtplib.SMTPAuthenticationError(code, reply)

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


def _sender_in(value: str) -> str:
    """Decode the sender in a URL. A plus sign is a space in the display name, and itself in the address."""
    name, *address = re.split("(?i)<|%3C", value, maxsplit=1)
    return f"{unquote_plus(name)}<{unquote(address[0])}" if address else unquote(value)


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
