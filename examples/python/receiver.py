"""Receive signed callbacks on a port: python receiver.py 9000"""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from standardwebhooks import Webhook, WebhookVerificationError

webhook = Webhook(os.environ["CALLBACK_SECRET"])
versions: dict[str, int] = {}  # keep these in your database
ADVICE = {"yes": "refunded", "no": "not refunded", "unknown": "check the billing system"}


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
        # Callbacks can arrive twice, and out of order. A later one can correct the outcome.
        if data.get("done") and data["version"] > versions.get(data["ticket_id"], 0):
            versions[data["ticket_id"]] = data["version"]
            print(event["type"], data["ticket_id"], data["result"], flush=True)
            print(ADVICE[data["took_effect"]], flush=True)
        self.reply(204)

    def reply(self, status: int, challenge_response: str = "") -> None:
        self.send_response(status)
        if challenge_response:
            self.send_header("Webhook-Challenge-Response", challenge_response)
        self.end_headers()


HTTPServer(("127.0.0.1", int(sys.argv[1])), Receiver).serve_forever()
