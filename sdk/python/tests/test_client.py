"""The cases that the real gate does not produce on demand. test/sdktest has the real one."""

import asyncio
import base64
import json
import pickle
import threading
import traceback
from copy import copy
from datetime import date, datetime, timezone
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

import countersign
from countersign import APIError, AsyncCountersign, Countersign, GaveUpError, NoResultError, TicketError

KEY = "csk_secret"
CALL = {"upstream": "billing", "method": "POST", "path": "/refunds", "idempotency_key": "refund-1"}


def ticket(**fields):
    return 200, {"id": "tkt_1", "version": 1, "done": False, "state": "pending", "error": None, **fields}, {}


def ended(state, effect, **fields):
    return ticket(done=True, state=state, took_effect=effect, **fields)


def problem(status, code, fields=None, headers=None):
    return status, {"code": code, "detail": "no", "request_id": "req_1", **(fields or {})}, headers or {}


def stored(**fields):
    return 200, {"status": 200, "headers": [], "digest": "", "truncated": False, **fields}, {}


class Script(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # connections stay open

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(copy(self))
        status, body, headers = self.server.responses.pop(0)
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        content = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_header("Content-Length", len(content))
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_GET


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Script) as server:
        server.requests, server.responses = [], []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


@pytest.fixture
def gate(server):
    with Countersign(f"http://127.0.0.1:{server.server_port}/", KEY + "\n") as gate:
        yield gate


@pytest.mark.parametrize(
    ("state", "effect", "name"),
    [
        ("denied", "unknown", "InDoubtError"),
        ("succeeded", "unknown", "InDoubtError"),
        ("succeeded", "partly", "InDoubtError"),
        ("succeeded", None, "InDoubtError"),
        ("succeeded", "no", "FailedError"),
        ("vetoed", "no", "TicketError"),
    ],
)
def test_the_effect_decides_before_the_state(server, gate, state, effect, name):
    server.responses = [ended(state, effect)]
    with pytest.raises(TicketError) as raised:
        gate.call(**CALL)
    same = pickle.loads(pickle.dumps(raised.value))
    assert (type(same), same.ticket["state"], str(same)) == (getattr(countersign, name), state, str(raised.value))


def test_unknown_states_and_fields_are_no_error(server, gate):
    headers = [{"name": "Link", "value": "a"}, {"name": "link", "value": "ü€"}]
    server.responses = [ticket(state="thinking"), ended("settled", "yes", novel=1), stored(headers=headers)]
    result = gate.call(**CALL)
    assert (result.body, result.headers["link"], result.ticket["novel"]) == (None, "a, ü€", 1)


@pytest.mark.parametrize("response", [(200, "<html>", {}), (200, {}, {}), (307, "", {"Location": "/x"}), (404, "", {})])
def test_a_page_of_another_server_is_no_success(server, gate, response):
    server.responses = [response]
    with pytest.raises(APIError, match="not from Countersign"):
        gate.call(**CALL)


def test_the_pages_of_a_proxy_do_not_end_a_wait_and_are_not_the_result(server, gate):
    page, raw = (200, "<html>", {}), (200, "1", {"AsyncResult": 200})
    server.responses = [ticket(), (404, "", {}), ended("succeeded", "yes"), stored(body=1), page, raw]
    assert gate.call(**CALL).content == b"1"


@pytest.mark.parametrize("first", [ticket(), (502, "", {}), problem(409, "idempotency_in_progress")])
def test_a_later_refusal_says_that_the_call_may_still_be_sent(server, gate, first):
    server.responses = [first, problem(401, "unauthenticated")]
    with pytest.raises(APIError, match="may still be sent") as raised:
        gate.call(**CALL)
    assert (raised.value.code, raised.value.request_id) == ("unauthenticated", "req_1")


def test_a_wrong_key_is_not_retried(server, gate):
    server.responses = [problem(429, "quota_exceeded", {"violated-policies": ["auth-failures"]})]
    with pytest.raises(APIError):
        gate.get("tkt_1")


@pytest.mark.parametrize("after", ["3600", "Fri, 01 Jan 2100 00:00:00 GMT"])
def test_no_retry_comes_before_retry_after(server, gate, after):
    server.responses = [problem(429, "quota_exceeded", headers={"Retry-After": after})]
    with pytest.raises(GaveUpError, match="quota_exceeded.*may still be sent") as raised:
        gate.submit(**CALL)
    assert len(server.requests) == 1
    assert KEY not in "".join(traceback.format_exception(raised.value)) + repr(vars(gate))


def asking(version, number):
    return ticket(version=version, state="needs_info", question={"number": number})


def test_a_question_is_handled_once_and_may_be_closed_before_its_answer(server, gate):
    server.responses = [asking(1, 1), asking(2, 1), asking(3, 2), problem(409, "conflict"), ended("denied", "no")]
    answers = [None, "yes"]
    assert gate.wait("tkt_1", on_question=lambda *_: answers.pop(0))["state"] == "denied"
    assert json.loads(server.requests[3].body) == {"question": 2, "answer": "yes"}


def test_a_response_that_cannot_be_read_still_says_that_the_call_took_effect(server, gate):
    server.responses = [ended("succeeded", "yes"), problem(410, "shredded")]
    with pytest.raises(NoResultError, match="took effect.*shredded"):
        gate.call(**CALL)


def test_a_list_continues_after_an_empty_page(server, gate):
    server.responses = [
        (200, {"items": items, "next_page_token": token}, {}) for items, token in [([], "a"), ([1], "")]
    ]
    assert list(gate.list(created_after=date(2027, 1, 2), rule=None, metadata={"a": "1"})) == [1]
    assert server.requests[1].path == "/v1/tickets?created_after=2027-01-02&metadata=a%3A1&page_token=a"


@pytest.mark.parametrize(
    ("body", "headers", "sent", "media"),
    [
        ('{"a": 1.10}', None, b'{"a": 1.10}', "application/json"),
        ("a,ü", {"content-type": "text/csv"}, "a,ü".encode(), None),
        (b"\xff", None, b"\xff", None),
    ],
)
def test_text_and_bytes_are_sent_as_they_are(server, gate, body, headers, sent, media):
    server.responses = [ticket()]
    due = datetime(2027, 1, 2, tzinfo=timezone.utc)
    gate.submit(**CALL | {"idempotency_key": 'für "a"'}, body=body, headers=headers, not_before=due)
    submit = json.loads(server.requests[0].body)
    assert (base64.b64decode(submit["body_base64"]), submit["headers"].get("Content-Type")) == (sent, media)
    assert submit["not_before"] == "2027-01-02T00:00:00+00:00"
    assert server.requests[0].headers["Idempotency-Key"] == r'"f%C3%BCr \"a\""'


@pytest.mark.parametrize(
    "fields",
    [
        {"idempotency_key": None},
        {"body": [float("nan")]},
        {"body": [Decimal(1)]},
        {"body": {"a": 1}, "headers": {"content-type": "text/csv"}},
    ],
)
def test_nothing_is_submitted_without_a_key_or_with_a_value_that_json_lacks(server, gate, fields):
    with pytest.raises((TypeError, ValueError)):
        gate.call(**CALL | fields)
    assert server.requests == []


@pytest.mark.parametrize(
    ("url", "key"),
    [
        ("", KEY),
        ("localhost:8080", KEY),
        (f"https://a:{KEY}@b", KEY),
        ("http://b.test", KEY),
        ("https://b", KEY + " x"),
    ],
)
def test_a_bad_setting_is_an_error_that_shows_no_secret(url, key):
    with pytest.raises(ValueError) as raised:
        Countersign(url, key)
    assert KEY not in str(raised.value)


def test_an_async_client_outlives_its_event_loop(server):
    server.responses = [ticket(), ticket()]
    gate = AsyncCountersign(f"http://127.0.0.1:{server.server_port}", KEY)
    assert [asyncio.run(gate.submit(**CALL))["id"] for _ in range(2)] == ["tkt_1", "tkt_1"]


def test_a_closed_client_says_that_the_call_may_still_be_sent(gate):
    gate.close()
    with pytest.raises(GaveUpError, match="may still be sent"):
        gate.call(**CALL)


def test_a_response_that_cannot_be_read_does_not_hide_a_failure(server, gate):
    server.responses = [ended("failed", "no", send_state="sent"), problem(410, "shredded")]
    with pytest.raises(countersign.FailedError) as raised:
        gate.call(**CALL)
    assert raised.value.result is None


def test_a_local_request_does_not_go_through_a_proxy(server, monkeypatch):
    url = f"http://127.0.0.1:{server.server_port}"
    monkeypatch.setenv("HTTP_PROXY", url)
    monkeypatch.setenv("no_proxy", "")
    server.responses = [ticket()]
    Countersign(url, KEY).get("tkt_1")
    assert server.requests[0].path == "/v1/tickets/tkt_1"  # a proxy gets the whole URL
