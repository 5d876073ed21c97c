import json
import logging
import os
from collections.abc import Callable, Iterable
from typing import NamedTuple, Protocol, cast

from standardwebhooks import Webhook, WebhookVerificationError

from ._handlers import call_async, call_sync
from .types import CallbackEvent

MAX_BODY = 1 << 20

logger = logging.getLogger("countersign")


class Headers(Protocol):
    def items(self) -> Iterable[tuple[str, str]]: ...


class Reply(NamedTuple):
    """The response to a callback. Return it in Flask, or return Response(*reply) in FastAPI."""

    content: str
    status: int


def handle_callback(
    body: bytes, headers: Headers, on_event: Callable[[CallbackEvent], object], *, secret: str | None = None
) -> Reply:
    """Verify a callback's signature, answer Countersign's challenge, and pass each event of a ticket to on_event.

    The secret defaults to CALLBACK_SECRET. If on_event fails, the status is 500, so the callback comes again.
    """
    event = _verify(body, headers, secret)
    if isinstance(event, Reply):
        return event
    try:
        call_sync(lambda: on_event(event))
    except Exception:
        logger.exception("Countersign will send this callback again, because its handler failed.")
        return Reply("", 500)
    return Reply("", 204)


async def handle_callback_async(
    body: bytes, headers: Headers, on_event: Callable[[CallbackEvent], object], *, secret: str | None = None
) -> Reply:
    """Do what handle_callback does, and await on_event if it is async."""
    event = _verify(body, headers, secret)
    if isinstance(event, Reply):
        return event
    try:
        await call_async(lambda: on_event(event))
    except Exception:
        logger.exception("Countersign will send this callback again, because its handler failed.")
        return Reply("", 500)
    return Reply("", 204)


def _verify(body: bytes, headers: Headers, secret: str | None) -> CallbackEvent | Reply:
    """Return the event of a ticket, or the reply to any other request."""
    secret = (os.environ.get("CALLBACK_SECRET", "") if secret is None else secret).strip()
    if not secret:
        raise ValueError("Set CALLBACK_SECRET or secret.")
    webhook = Webhook(secret)
    if len(body) > MAX_BODY:
        return Reply("", 413)
    try:
        event = webhook.verify(body, dict(headers.items()))
    except (WebhookVerificationError, ValueError):
        return Reply("The signature or its time is wrong.", 401)
    if event["type"].startswith("endpoint."):
        return Reply(json.dumps(event["data"]), 200)  # this repeats the challenge
    return cast(CallbackEvent, event)
