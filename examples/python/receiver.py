"""Receive signed callbacks on a port: python receiver.py 9000"""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from standardwebhooks import Webhook, WebhookVerificationError

webhook = Webhook(os.environ["CALLBACK_SECRET"])
handled: set[str] = set()  # keep these in your database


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
        if self.headers["Webhook-Id"] not in handled:  # a callback can arrive twice
            handled.add(self.headers["Webhook-Id"])
            print(event["type"], event["data"].get("ticket_id"), event["data"].get("result"), flush=True)
            if finding := event["data"].get("finding"):  # an operator has resolved an unknown outcome
                print("refunded" if finding["outcome"] == "succeeded" else "not refunded", flush=True)
        self.reply(204)

    def reply(self, status: int, challenge_response: str = "") -> None:
        self.send_response(status)
        if challenge_response:
            self.send_header("Webhook-Challenge-Response", challenge_response)
        self.end_headers()


HTTPServer(("127.0.0.1", int(sys.argv[1])), Receiver).serve_forever()
