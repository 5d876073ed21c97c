"""Take back each role that the form "role" has granted: python temporary_role.py 9000 [SECONDS]"""

import os
import sys
from datetime import datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import httpx
from standardwebhooks import Webhook

webhook = Webhook(os.environ["CALLBACK_SECRET"])
duration = timedelta(seconds=int(sys.argv[2]) if sys.argv[2:] else 3600)


def revoke(grant: dict[str, Any], due: datetime) -> None:
    """Schedule the opposite call. The gate stores it, and a repeated callback gets the same ticket."""
    call = {"upstream": grant["upstream"], "method": "DELETE", "path": grant["path"]}
    call["metadata"] = {"revokes": grant["ticket_id"]}
    url = os.environ["COUNTERSIGN_URL"] + "/v1/tickets?fields=state"
    key = f"revoke-{grant['ticket_id']}-{grant['version']}"
    headers = {"Authorization": f"Bearer {os.environ['COUNTERSIGN_KEY']}", "Idempotency-Key": key}
    response = httpx.post(url, headers=headers, json=call | {"not_before": due.isoformat()})
    if response.status_code == 422:  # the time has passed, so revoke now
        response = httpx.post(url, headers=headers, json=call)
    if response.raise_for_status().json()["state"] not in ("approved", "executing", "succeeded"):
        raise RuntimeError(f"the role of {grant['ticket_id']} is not revoked")


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:  # after an exception, the gate gets no response and tries again
        size = min(abs(int(self.headers.get("Content-Length", "0"))), 1 << 20)
        event = webhook.verify(self.rfile.read(size), dict(self.headers))
        data = event["data"]
        if data.get("form") == "role" and data.get("took_effect") in ("yes", "unknown"):
            revoke(data, datetime.fromisoformat(event["timestamp"]) + duration)
        self.send_response(204)
        if challenge := self.headers.get("Webhook-Challenge"):
            self.send_header("Webhook-Challenge-Response", webhook.endpoint_verification_response(challenge))
        self.end_headers()


HTTPServer(("127.0.0.1", int(sys.argv[1])), Receiver).serve_forever()
