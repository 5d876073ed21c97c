"""Receive signed callbacks on a port: python receiver.py 9000"""

import sys

from countersign import CallbackEvent, Reply, handle_callback
from countersign.types import CallbackData
from flask import Flask, request

outcomes: dict[str, CallbackData] = {}  # keep these in your database
ADVICE = {"yes": "refunded", "no": "not refunded", "unknown": "check the billing system"}


def store(data: CallbackData) -> bool:
    """Store a ticket's outcome, and return whether it has changed."""
    kept = outcomes.get(data["ticket_id"])
    if kept and data["version"] <= kept["version"]:
        return False  # a repeat, or out of order
    if kept and kept["send_state"] != "not_sent" and data["took_effect"] == "unknown":
        return False  # the gate has lost the response in a restore
    outcomes[data["ticket_id"]] = data
    return kept is None or data["took_effect"] != kept["took_effect"]


def on_event(event: CallbackEvent) -> None:
    data = event["data"]
    if data["done"] and store(data):  # a later callback can correct the outcome
        print(event["type"], data["ticket_id"], data["result"], flush=True)
        print(ADVICE[data["took_effect"]], flush=True)


app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 1 << 20


@app.post("/hook")
def hook() -> Reply:
    return handle_callback(request.get_data(), request.headers, on_event)


app.run(port=int(sys.argv[1]), threaded=False)
