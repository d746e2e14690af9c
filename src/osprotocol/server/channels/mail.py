"""Sends notifications as e-mail, over SMTP.

A mail channel is configured with an ``smtp://`` or ``smtps://`` URL. Each message gets a connection of its own, which
is encrypted if the mail server can do so. Encryption is required with ``smtps://`` or port 465, and whenever a password
goes to another machine. `Channels` calls `MailSender.send` in a thread, and the text of a failure is shown to users.

`send` builds the e-mail with `message`, and gets a session from `_connect`, which calls `_open`, `_start_tls` and
`_log_in` in this order.
"""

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
"""The timeout for each network operation of the SMTP session, not for the whole session."""
_URL_ADVICE: Final = "use smtps://USER:PASSWORD@HOST?from=ADDRESS"
_POLICY: Final = policy.default.clone(refold_source="none")
"""Leaves raw headers as they are, so that the subject from `_encode_subject` is not decoded and folded again."""
_MAX_FIRST_WORD_CHARACTERS: Final = 78 - len("Subject: ")
"""The room in the first line of the Subject header."""
_RECIPIENT: Final = re.compile(r'(?!.*=\?)[^\s@<>,;:"()\\]+@[^\s@<>,;:"()\\]+')
"""Matches a single address, without a display name or an encoded word (``=?utf-8?...?=``, RFC 2047)."""
_MAX_REPLY_CHARACTERS: Final = 200
_TLS_PORT: Final = 465
_SUBMISSION_PORT: Final = 587
_RELAY_PORT: Final = 25
_SMTP_AUTH_CONTINUE: Final = 334
"""The SMTP reply code with which the server asks for the next part of the credentials."""
_SMTP_AUTH_SUCCEEDED: Final = 235
_NO_BASIC_AUTH: Final = re.compile(rb"\b5\.7\.(30|139)\b")
"""The status codes with which Microsoft 365 says that it accepts no passwords."""


class _UnsupportedError(Exception):
    """The mail server lacks a feature that sending requires. The message is worded for users."""


class MailSender:
    """Sends through one mail server.

    Args:
        settings: has a URL such as ``smtps://user:password@smtp.example.org?from=runs@example.org``.

    Raises:
        InvalidOptionError: the URL is not valid, names no valid sender, or has a parameter other than ``from``. The
            error names the setting (`settings.source`), and does not repeat the URL.
    """

    def __init__(self, settings: ChannelSettings) -> None:
        try:
            url_parts = urlsplit(settings.url)
            port, host = url_parts.port, url_parts.hostname
        except ValueError:
            port, host = None, None
            url_parts = urlsplit("")
        if host is None or url_parts.path not in ("", "/"):
            raise InvalidOptionError(
                settings.source,
                f"is not the URL of a mail server; {_URL_ADVICE}, and percent-encode / ? # in the password",
            )
        self._host, self._is_loopback = host, is_loopback(host)
        # Whether the URL demands TLS, even on this machine.
        self._requires_tls = url_parts.scheme.lower() == "smtps" or port == _TLS_PORT
        self._user, self._password = unquote(url_parts.username or ""), unquote_to_bytes(url_parts.password or "")
        self._port = port or _default_port(requires_tls=self._requires_tls, signs_in=bool(self._user))
        query = _split_query(url_parts.query)
        # `_from_header` is the From header, which may have a display name. `_from_address` is the bare address in it.
        self._from_header = _decode_sender(query["from"]) if "from" in query else self._user
        self._from_address = parseaddr(self._from_header)[1]
        if "@" not in self._from_address or not _is_valid_sender(self._from_header) or query.keys() - {"from"}:
            raise InvalidOptionError(settings.source, f"has no sender; {_URL_ADVICE}")

    def send(self, to: str, message: NotificationMessage) -> str | None:
        """Send a message to the address `to`, blocking. Return why sending failed, or None on success."""
        if not _RECIPIENT.fullmatch(to) or has_invisible(to):  # the address of an SSO account is not validated earlier
            return "this is not an e-mail address"
        mail = self.message(to, message)
        try:
            server = self._connect()
            try:
                server.send_message(mail, self._from_address, [to])
            finally:  # an error in QUIT does not change whether the mail was accepted
                with suppress(smtplib.SMTPException, OSError):
                    server.quit()
            return None
        # The order matters: this is a subclass of `SMTPResponseException`, and every SMTP error is an `OSError`.
        except smtplib.SMTPAuthenticationError as error:
            if _NO_BASIC_AUTH.search(error.smtp_error if isinstance(error.smtp_error, bytes) else b""):
                advice = "if Microsoft 365 has passwords for SMTP turned off, send through a connector or Graph"
                return f"the mail server rejects the sign-in ({error.smtp_code}); {advice}"
            return f"the mail server rejects the user name or password ({error.smtp_code})"
        except smtplib.SMTPRecipientsRefused as error:
            # `error.recipients` maps the only recipient to the code and the text of the server's reply.
            code, text = next(iter(error.recipients.values()))
            return f"the mail server rejects the address ({self._format_reply(code, text)})"
        except smtplib.SMTPResponseException as error:
            return f"the mail server answered {self._format_reply(error.smtp_code, error.smtp_error)}"
        except _UnsupportedError as error:
            return str(error)
        except smtplib.SMTPNotSupportedError:
            return "the mail server accepts only addresses in ASCII"
        except (smtplib.SMTPException, OSError) as error:
            # A certificate error has `verify_message`, and an error of the operating system has `strerror`.
            reason = getattr(error, "verify_message", None) or getattr(error, "strerror", None) or type(error).__name__
            return f"no connection to the mail server ({reason})"

    def _format_reply(self, code: int, text: bytes | str) -> str:
        """Format an error reply of the mail server as one short line.

        The line is redacted, because a reply may quote the password, or the message with its secret links.
        """
        line = " ".join((text.decode("utf-8", "replace") if isinstance(text, bytes) else text).split())
        if self._password:
            line = line.replace(self._password.decode("utf-8", "replace"), MASK)
        return f"{code} {escape_invisible(redact_text(line, fully=True))[:_MAX_REPLY_CHARACTERS]}".rstrip()

    def _connect(self) -> smtplib.SMTP:
        """Return a session that is ready to send: encrypted if possible, and signed in if the URL has a user."""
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
        """Open the connection, with TLS from the first byte if the URL demands TLS and the port speaks it."""
        if self._requires_tls:
            try:
                context = ssl.create_default_context()
                return smtplib.SMTP_SSL(self._host, self._port, timeout=_TIMEOUT_S, context=context)
            except ssl.SSLError as error:
                # These two errors mean that the port greets in plain text, as 587 does. Connect without TLS then;
                # `_start_tls` will insist on encryption.
                if error.reason not in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
                    raise
        return smtplib.SMTP(self._host, self._port, timeout=_TIMEOUT_S)

    def _start_tls(self, server: smtplib.SMTP) -> None:
        """Upgrade a plain connection with STARTTLS, if the server offers that.

        If the server does not offer it, sending continues unencrypted, except in the cases below. For a server on this
        machine, unless the URL demands TLS, the certificate is not checked and a rejected STARTTLS is ignored.

        Raises:
            _UnsupportedError: the server does not offer it, but the URL demands TLS or a password would go to another
                machine.
        """
        is_tls_optional = self._is_loopback and not self._requires_tls
        if not server.has_extn("starttls"):
            if self._requires_tls or (self._user and not is_tls_optional):
                unsent = "the password" if self._user else "the message"
                raise _UnsupportedError(f"the mail server offers no encryption, so {unsent} was not sent")
            return
        context = ssl.create_default_context()
        if is_tls_optional:  # a local server has no certificate for this name
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            server.starttls(context=context)
        except smtplib.SMTPResponseException:
            if not is_tls_optional:
                raise
        # After STARTTLS, SMTP requires a new greeting, and the server may then offer other features.
        server.ehlo_or_helo_if_needed()

    def _log_in(self, server: smtplib.SMTP) -> None:
        """Sign in with the user name and password of the URL.

        Credentials are UTF-8 (RFC 4616), but `smtplib` can send only ASCII. For other credentials, the AUTH exchange is
        done here by hand.
        """
        user = self._user.encode()
        offered_mechanisms = server.esmtp_features.get("auth", "").upper().split()
        if (user + self._password).isascii() and {"PLAIN", "LOGIN", "CRAM-MD5"} & set(offered_mechanisms):
            server.login(self._user, self._password.decode())
            return
        if "PLAIN" in offered_mechanisms:
            mechanism, answers = "PLAIN", [b"\0" + user + b"\0" + self._password]
        elif "LOGIN" in offered_mechanisms:
            mechanism, answers = "LOGIN", [user, self._password]
        else:
            raise _UnsupportedError("the mail server offers no sign-in with a password (AUTH PLAIN or LOGIN)")
        code, reply = server.docmd("AUTH", mechanism)
        for answer in answers:
            if code == _SMTP_AUTH_CONTINUE:
                code, reply = server.docmd(b64encode(answer).decode())
        if code != _SMTP_AUTH_SUCCEEDED:
            raise smtplib.SMTPAuthenticationError(code, reply)

    def message(self, to: str, message: NotificationMessage) -> EmailMessage:
        """Build the e-mail for a message, with a plain-text and an HTML body.

        Mails to one recipient about one request form a thread. The ``Message-ID`` of the first mail depends only on the
        request and the recipient. So later mails can refer to it although it is not stored, and a resent first mail has
        the same id.
        """
        mail = EmailMessage(_POLICY)
        mail.set_raw("Subject", _encode_subject(f"Re: {message.subject}" if message.is_reply else message.subject))
        mail["From"], mail["To"] = self._from_header, to
        mail["Date"] = format_datetime(to_datetime(message.at))
        # This header tells mail systems not to send automatic replies, such as out-of-office notes (RFC 3834).
        mail["Auto-Submitted"] = "auto-generated"
        domain = self._from_address.rpartition("@")[2]
        # `message.thread` is the request's id; "" if the message is not about exactly one request.
        thread_root_id = f"<{message.thread}.{_short_hash(to)}@{domain}>"
        if message.thread and not message.is_reply:
            mail["Message-ID"] = thread_root_id
        else:
            mail["Message-ID"] = f"<{message.at}.{_short_hash(to + message.subject)}@{domain}>"
        if message.is_reply:
            mail["In-Reply-To"] = mail["References"] = thread_root_id
        mail.set_content(message.text)
        mail.add_alternative(message.html, subtype="html")
        return mail


def _default_port(*, requires_tls: bool, signs_in: bool) -> int:
    if requires_tls:
        return _TLS_PORT
    return _SUBMISSION_PORT if signs_in else _RELAY_PORT


def _split_query(query: str) -> dict[str, str]:
    """Return the non-empty parameters of a query string, without decoding them.

    `parse_qsl` would turn the plus sign of an address such as runs+test@example.org into a space.
    """
    pairs = (pair.partition("=") for pair in query.split("&"))
    return {name: value for name, _, value in pairs if value}


def _decode_sender(value: str) -> str:
    """Decode the ``from`` parameter of a URL.

    A plus sign means a space in the display name, but stays a plus sign in the address: ``My+App<runs+x@example.org>``
    becomes ``My App<runs+x@example.org>``.
    """
    # Split at the opening bracket, which may be percent-encoded. Without one, `address` is empty.
    name, *address = re.split("(?i)<|%3C", value, maxsplit=1)
    return f"{unquote_plus(name)}<{unquote(address[0])}" if address else unquote(value)


def _encode_subject(subject: str) -> str:
    """Return a raw Subject header that a mail client decodes to exactly this text.

    Assigning the subject to an `EmailMessage` is not safe: it would decode anything that looks like an encoded word,
    and write out the line breaks that are hidden in it.
    """
    # Plain text is folded only at spaces. A fold before the first word would be read as a leading space.
    is_foldable = len(subject.partition(" ")[0]) <= _MAX_FIRST_WORD_CHARACTERS
    is_plain = is_foldable and subject.isascii() and subject.isprintable() and "=?" not in subject
    return Header(subject, "us-ascii" if is_plain else "utf-8", header_name="Subject").encode()


def _is_valid_sender(text: str) -> bool:
    """Return whether the text fits in one header, even with the encoded words in its display name decoded."""
    try:
        return text.isprintable() and str(_POLICY.header_factory("From", text)).isprintable()
    except ValueError:
        return False


def _short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:12]
