"""What each method does, without I/O. Both clients perform these steps."""

import base64
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import quote, urlencode

import httpx

from ._encode import encode_call, encode_json, encode_key
from ._errors import APIError, CountersignError, NoResultError, ticket_error
from ._retry import Requests, Steps, json_with
from .types import Call, Question, Result, Ticket

OnQuestion = Callable[[Question, Ticket], object]

POLL = 50  # seconds; many proxies time out after a minute
ERROR_DOWNLOAD_LIMIT = 10

_read_ticket: Callable[[httpx.Response], Ticket | None] = json_with("id", "done", "version")


def _path(ticket_id: str) -> str:
    return "/v1/tickets/" + quote(ticket_id, safe="")


def _read_bytes(response: httpx.Response) -> bytes | None:
    return response.content if "AsyncResult" in response.headers else None


class Operation(Requests):
    """One use of a client's method."""

    def call(self, call: Call, key: str, on_question: OnQuestion | None) -> Steps[Result]:
        submitted = yield from self.submit(call, key)
        ticket = yield from self._follow(submitted, on_question)
        self.advice = ""
        if ticket.get("took_effect") != "yes":
            raise ticket_error(ticket, (yield from self._result_of_failure(ticket)))
        try:
            result = yield from self._result(ticket)
        except NoResultError:
            raise
        except CountersignError as cause:
            raise NoResultError(ticket, f"its response cannot be read: {str(cause).removesuffix('.')}") from cause
        looks_failed = ticket["error"] is not None or result.status >= 400
        if ticket.get("finding") and looks_failed:
            raise NoResultError(ticket, f"its response ({result.status}) does not say so")
        return result

    def submit(self, call: Call, key: str) -> Steps[Ticket]:
        self.advice = "The call may still be sent. Run it again with the same idempotency key."
        return self.send("/v1/tickets", _read_ticket, encode_call(call), {"Idempotency-Key": encode_key(key)})

    def wait(self, ticket_id: str, on_question: OnQuestion | None) -> Steps[Ticket]:
        self.patient, self.advice = True, f"The call of {ticket_id} may still be sent."
        ticket = yield from self.get(ticket_id)
        return (yield from self._follow(ticket, on_question))

    def get(self, ticket_id: str) -> Steps[Ticket]:
        return self.send(_path(ticket_id), _read_ticket)

    def cancel(self, ticket_id: str, reason: str | None) -> Steps[Ticket]:
        self.advice = f"The call of {ticket_id} may still be sent."
        return self.send(_path(ticket_id) + "/cancel", _read_ticket, encode_json({"reason": reason}))

    def answer(self, ticket_id: str, answer: str, number: int | None) -> Steps[Ticket]:
        if number is None:
            asked = (yield from self.get(ticket_id))["question"]
            number = asked["number"] if asked else 1
        try:
            return (yield from self._answer(ticket_id, answer, number))
        except APIError as error:
            if error.status != 409:
                raise
            ticket = yield from self.get(ticket_id)  # an attempt whose response was lost may have arrived
            question = ticket["question"]
            if question and question["number"] == number and question.get("answer") == answer:
                return ticket
            raise

    def page(self, query: Mapping[str, str]) -> Steps[dict[str, Any]]:
        return self.send("/v1/tickets?" + urlencode(query), json_with("items", "next_page_token"))

    def _answer(self, ticket_id: str, answer: object, number: int) -> Steps[Ticket]:
        """The number makes a retry safe: it cannot answer a newer question."""
        body = encode_json({"question": number, "answer": answer})
        return self.send(_path(ticket_id) + "/answers", _read_ticket, body)

    def _follow(self, ticket: Ticket, on_question: OnQuestion | None) -> Steps[Ticket]:
        self.ticket, self.patient = ticket, True
        self.advice = (
            f"The call of {ticket['id']} may still be sent. Wait again, or run it again with the same idempotency key."
        )
        handled = None
        while not ticket["done"]:
            question = ticket["question"] if ticket["state"] == "needs_info" else None
            if on_question and question and question["number"] != handled:
                handled = question["number"]
                answer = yield partial(on_question, question, ticket)
                try:
                    if answer:
                        yield from self._answer(ticket["id"], answer, handled)
                except APIError as error:
                    if error.status != 409:  # a conflict means that the question is closed
                        raise
            self.ticket = ticket = yield from self._poll(ticket, any_change=on_question is not None)
        return ticket

    def _poll(self, ticket: Ticket, any_change: bool) -> Steps[Ticket]:
        """Wait for the ticket's end, or for any change."""
        began = time.monotonic()
        polled = yield from self.send(
            f"{_path(ticket['id'])}?wait={POLL}s",
            lambda response: ticket if response.status_code == 304 else _read_ticket(response),
            headers={"If-None-Match": f'"{ticket["version"]}"'} if any_change else {},
            held=POLL,
        )
        if not polled["done"] and polled["version"] == ticket["version"]:  # a server that shuts down does not wait
            yield max(0.0, min(began + 1 - time.monotonic(), self.left()))
        return polled

    def _result_of_failure(self, ticket: Ticket) -> Steps[Result | None]:
        """The outcome is known, so a response that cannot be read must not delay or hide it."""
        self.deadline = min(self.deadline, time.monotonic() + ERROR_DOWNLOAD_LIMIT)
        if ticket.get("send_state") == "sent":
            with suppress(CountersignError):
                return (yield from self._result(ticket))
        return None

    def _result(self, ticket: Ticket) -> Steps[Result]:
        path = _path(ticket["id"]) + "/result"
        stored = yield from self.send(path, json_with("status", "headers", "digest"))
        if stored["truncated"] and ticket["method"] != "HEAD":
            raise NoResultError(ticket, "its response is truncated")
        if "body" in stored:
            content = yield from self.send(path + "?raw=true", _read_bytes)
        else:
            content = base64.b64decode(stored.get("body_base64", ""))
        headers = httpx.Headers([(item["name"], item["value"]) for item in stored["headers"]], encoding="utf-8")
        return Result(stored["status"], headers, stored.get("body", content or None), content, ticket)
