"""Perform one order of the scenarios with the package, and print a report. packages_drivers_test.go has both formats."""

import asyncio
import base64
import inspect
import json
import sys

import countersign

order = json.loads(sys.argv[2])
gate = getattr(countersign, sys.argv[1])()


def on_question(question, _ticket):
    return order["answers"][question["number"] - 1]


async def settled(value):
    return await value if inspect.isawaitable(value) else value


async def perform():
    match order["operation"]:
        case "call":
            call = {"upstream": "billing", "method": "POST", "path": order["path"], "body": order["body"]}
            options = {"timeout": order.get("timeout"), "on_question": on_question if "answers" in order else None}
            result = await settled(gate.call(**call, **options, idempotency_key=order["key"]))
            return {
                "ticket": result.ticket,
                "status": result.status,
                "location": result.headers.get("location"),
                "bytes": base64.b64encode(result.content).decode(),
                "json": None if isinstance(result.body, bytes) else result.body,
            }
        case "list":
            tickets = gate.list(path=order["path"], state=["succeeded", "denied"], page_size=2)
            if inspect.isasyncgen(tickets):
                tickets = [ticket async for ticket in tickets]
            return {"listed": [ticket["id"] for ticket in tickets]}
        case "wait":
            return {"ticket": await settled(gate.wait(order["id"], timeout=order.get("timeout")))}
        case "get":
            return {"ticket": await settled(gate.get(order["id"]))}
        case "cancel":
            return {"ticket": await settled(gate.cancel(order["id"], reason="wrong customer"))}
        case "answer":
            return {"ticket": await settled(gate.answer(order["id"], order["answers"][0]))}


try:
    report = asyncio.run(perform())
except countersign.CountersignError as error:
    report = {"ticket": error.ticket, "error": type(error).__name__, "message": str(error)}
    if isinstance(error, countersign.APIError):
        report |= {"code": error.code, "request": error.request_id}
    if isinstance(error, countersign.TicketError) and error.result:
        report |= {"status": error.result.status, "json": error.result.body}
print(json.dumps(report))
