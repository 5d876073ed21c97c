"""A strict mail server: strict_smtp.py PORT CERTIFICATE KEY MAILDIR.

It needs STARTTLS and the XOAUTH2 token "token-2". Like Postfix, it reports a greeting without a full name only at RCPT.
"""

import base64
import ssl
import sys
import threading

from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import SMTP, AuthResult, Envelope, Session


class Strict(Mailbox):
    async def auth_XOAUTH2(self, server: SMTP, args: list[str]) -> AuthResult:
        known = base64.b64decode(args[1]) == b"user=gate@example.com\x01auth=Bearer token-2\x01\x01"
        return AuthResult(success=known, handled=False)

    async def handle_RCPT(self, server: SMTP, session: Session, envelope: Envelope, address: str, options: list[str]) -> str:
        if "." not in session.host_name:
            return "504 5.5.2 Helo command rejected: need fully-qualified hostname"
        envelope.rcpt_tos.append(address)
        return "250 OK"


port, certificate, key, maildir = sys.argv[1:]
context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
context.load_cert_chain(certificate, key)
Controller(
    Strict(maildir), hostname="127.0.0.1", port=int(port), ready_timeout=120,
    tls_context=context, require_starttls=True, auth_required=True, auth_exclude_mechanism=["PLAIN", "LOGIN"],
).start()
threading.Event().wait()
