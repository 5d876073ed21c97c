"""Take back each role that the form "role" has granted: python temporary_role.py 9000 [SECONDS]"""

import sys
from datetime import datetime, timedelta

from countersign import APIError, Call, CallbackEvent, Countersign, Reply, handle_callback
from flask import Flask, request

gate = Countersign()
duration = timedelta(seconds=int(sys.argv[2]) if sys.argv[2:] else 3600)


def revoke(event: CallbackEvent) -> None:
    """Schedule the opposite of a grant. The gate stores that call, and a repeated callback gets the same ticket."""
    grant = event["data"]
    if grant.get("form") != "role" or grant.get("took_effect") not in ("yes", "unknown"):
        return
    call = Call(upstream=grant["upstream"], method="DELETE", path=grant["path"])
    call["metadata"] = {"revokes": grant["ticket_id"]}
    key = f"revoke-{grant['ticket_id']}-{grant['version']}"
    due = datetime.fromisoformat(event["timestamp"]) + duration
    scheduled: Call = {**call, "not_before": due}
    try:
        ticket = gate.submit(**scheduled, idempotency_key=key, timeout=5)
    except APIError as error:
        if error.status != 422:
            raise
        ticket = gate.submit(**call, idempotency_key=key, timeout=5)  # the time has passed, so revoke now
    if ticket["state"] not in ("approved", "executing", "succeeded"):
        raise RuntimeError(f"the role of {grant['ticket_id']} is not revoked")  # the callback comes again


app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 1 << 20


@app.post("/hook")
def hook() -> Reply:
    return handle_callback(request.get_data(), request.headers, revoke)


app.run(port=int(sys.argv[1]))
