import asyncio
import json
from datetime import datetime, timezone

import pytest
from standardwebhooks import Webhook

from countersign import handle_callback, handle_callback_async

SECRET = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
EVENT = {"type": "ticket.succeeded", "data": {"reason": "Zoë"}}


def signed(event, time=None):
    body, time = json.dumps(event, ensure_ascii=False).encode(), time or datetime.now(timezone.utc)
    signature = Webhook(SECRET).sign("msg_1", time, body)
    return body, {
        "Webhook-Id": "msg_1",
        "Webhook-Timestamp": str(int(time.timestamp())),
        "Webhook-Signature": signature,
    }


def test_only_a_verified_event_of_a_ticket_reaches_the_handler():
    events = []
    for (body, headers), status in [
        (signed(EVENT), 204),
        (signed({"type": "endpoint.test", "data": {}}), 200),
        ((b"\xff", signed(EVENT)[1]), 401),
        (signed(EVENT, datetime(2020, 1, 1, tzinfo=timezone.utc)), 401),
        ((b"", {}), 401),
        (signed({**EVENT, "more": "a" * (1 << 20)}), 413),
    ]:
        assert handle_callback(body, headers, events.append, secret=SECRET).status == status
    assert events == [EVENT]


async def fail(_event):
    raise RuntimeError("no database")


def test_an_async_handler_that_fails_gets_a_500():
    assert asyncio.run(handle_callback_async(*signed(EVENT), fail, secret=SECRET)).status == 500


@pytest.mark.filterwarnings("ignore:coroutine")
def test_a_handler_that_would_never_run_gets_a_500(caplog):
    assert handle_callback(*signed(EVENT), fail, secret=SECRET).status == 500
    assert "handle_callback_async" in caplog.text


def test_a_missing_secret_is_an_error():
    with pytest.raises(ValueError, match="CALLBACK_SECRET"):
        handle_callback(*signed(EVENT), print, secret="")
