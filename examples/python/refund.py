"""Submit a refund, wait for the approvers, and print the result: python refund.py ch_42"""

import os
import sys
from typing import Any

import httpx

gate = httpx.Client(
    base_url=os.environ["COUNTERSIGN_URL"],
    headers={"Authorization": f"Bearer {os.environ['COUNTERSIGN_KEY']}"},
    timeout=60,
)


def submit(charge: str, amount: int) -> str:
    """Return the ticket's id. The key comes from the charge, so a second run gets the same ticket."""
    response = gate.post(
        "/v1/tickets",
        headers={"Idempotency-Key": f"refund-{charge}"},
        json={
            "upstream": "billing",
            "method": "POST",
            "path": "/refunds",
            "body": {"charge": charge, "amount": amount},
            "justification": "charged twice",
        },
    )
    return str(response.raise_for_status().json()["id"])


def wait(ticket_id: str) -> dict[str, Any]:
    """Return the ticket once it has ended."""
    while True:
        response = gate.get(f"/v1/tickets/{ticket_id}", params={"wait": "50s"})
        ticket: dict[str, Any] = response.raise_for_status().json()
        if ticket["done"]:
            return ticket


def advice(ticket: dict[str, Any]) -> str:
    """Say what to tell the user. Submit again only after "no". An operator's finding can change the answer later."""
    return {"yes": "refunded", "no": "not refunded", "unknown": "check the billing system"}[ticket["took_effect"]]


def result(ticket_id: str) -> str:
    """Wait, and return the upstream's response. Raise an error unless the call succeeded."""
    ticket = wait(ticket_id)
    if ticket["state"] != "succeeded" or ticket["took_effect"] != "yes":
        raise RuntimeError(f"ticket {ticket_id} ended as {ticket['state']}: {advice(ticket)}")
    return gate.get(f"/v1/tickets/{ticket_id}/result", params={"raw": "true"}).raise_for_status().text


if __name__ == "__main__":
    print(result(submit(sys.argv[1], 4900)))
