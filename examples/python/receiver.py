"""Receive signed callbacks on a port: python receiver.py 9000"""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from standardwebhooks import Webhook, WebhookVerificationError

webhook = Webhook(os.environ["CALLBACK_SECRET"])
outcomes: dict[str, dict[str, Any]] = {}  # keep these in your database
ADVICE = {"yes": "refunded", "no": "not refunded", "unknown": "check the billing system"}


def store(data: dict[str, Any]) -> bool:
    """Store a ticket's outcome, and return whether it has changed."""
    kept = outcomes.get(data["ticket_id"])
    if kept and data["version"] <= kept["version"]:
        return False  # a repeat, or out of order
    if kept and kept["send_state"] != "not_sent" and data["took_effect"] == "unknown":
        return False  # the gate has lost the response in a restore
    outcomes[data["ticket_id"]] = {name: data[name] for name in ("version", "took_effect", "send_state")}
    return kept is None or data["took_effect"] != kept["took_effect"]


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        size = int(self.headers.get("Content-Length", "0"))
        if not 0 <= size <= 1 << 20:
            return self.reply(413)
        try:
            event = webhook.verify(self.rfile.read(size), dict(self.headers))
        except (WebhookVerificationError, ValueError):
            return self.reply(401)
        if challenge := self.headers.get("Webhook-Challenge"):
            return self.reply(204, webhook.endpoint_verification_response(challenge))
        data = event["data"]
        if data.get("done") and store(data):  # a later callback can correct the outcome
            print(event["type"], data["ticket_id"], data["result"], flush=True)
            print(ADVICE[data["took_effect"]], flush=True)
        self.reply(204)

    def reply(self, status: int, challenge_response: str = "") -> None:
        self.send_response(status)
        if challenge_response:
            self.send_header("Webhook-Challenge-Response", challenge_response)
        self.end_headers()


HTTPServer(("127.0.0.1", int(sys.argv[1])), Receiver).serve_forever()
