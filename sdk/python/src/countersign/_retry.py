"""Requests with retries, and without I/O. A generator yields each step, and a client performs it."""

import math
import os
import random
import re
import time
from collections.abc import Callable, Generator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from email.utils import parsedate_to_datetime
from typing import Any, TypeVar

import httpx

from ._errors import APIError, GaveUpError
from .types import Ticket

T = TypeVar("T")

# A step is a request to send, a pause in seconds, or a call of the user's handler.
Step = httpx.Request | float | Callable[[], object]
Steps = Generator[Step, Any, T]

RETRY_PERIOD = 60.0
LONGEST_BACKOFF = 5.0
ATTEMPT_LIMIT = 30.0


@dataclass(frozen=True)
class Server:
    url: str
    key: str = field(repr=False)
    local: bool  # plain http to this machine, which must not go through HTTP_PROXY


def check_server(url: str | None, key: str | None, allow_http: bool) -> Server:
    url = (os.environ.get("COUNTERSIGN_URL", "") if url is None else url).strip()
    key = (os.environ.get("COUNTERSIGN_KEY", "") if key is None else key).strip()
    if not re.fullmatch(r"(?i)https?://[^/@?#\s][^@?#\s]*", url):
        raise ValueError("Set COUNTERSIGN_URL or url to an address such as https://countersign.example.com.")
    parsed = httpx.URL(url)
    loopback = re.fullmatch(r"localhost|127\.[\d.]+|::1", parsed.host)
    if parsed.scheme == "http" and not loopback and not allow_http:
        raise ValueError(f"Plain http to {parsed.host} would expose the key. Use https, or set allow_http.")
    if not re.fullmatch(r"[!-~]+", key):
        raise ValueError("Set COUNTERSIGN_KEY or key to the caller's key.")
    return Server(url.rstrip("/"), key, local=parsed.scheme == "http" and bool(loopback))


def json_with(*fields: str) -> Callable[[httpx.Response], Any]:
    """Return a reader of JSON objects with these fields. It returns None for any other response."""

    def read(response: httpx.Response) -> object:
        with suppress(ValueError):
            value = response.json()
            if isinstance(value, dict) and all(name in value for name in fields):
                return value
        return None

    return read


class Requests:
    """The requests of one method, which share a deadline."""

    def __init__(self, server: Server, timeout: float | None) -> None:
        self.server = server
        self.deadline = math.inf if timeout is None else time.monotonic() + timeout
        self.patient = timeout is not None  # otherwise the retries of a request end after RETRY_PERIOD
        self.advice = ""  # what an error says about the call
        self.ticket: Ticket | None = None

    def left(self) -> float:
        return self.deadline - time.monotonic()

    def send(
        self,
        path: str,
        read: Callable[[httpx.Response], T | None],
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        held: float = 0,
    ) -> Steps[T]:
        """Send a request that is safe to repeat, and that the server can hold for so many seconds."""
        end = self.deadline if self.patient else time.monotonic() + RETRY_PERIOD
        backoff, retried = 0.2, False
        while True:
            delay = backoff * random.uniform(0.5, 1)
            try:
                response: httpx.Response = yield self._request(path, body, headers or {}, held)
            except httpx.RequestError as lost:
                cause: Exception = lost
            except RuntimeError as broken:  # the client or its event loop is closed, but the request may have left
                raise self._gave_up(broken) from broken
            else:
                value = read(response) if response.is_success or response.status_code == 304 else None
                if value is not None:
                    return value
                cause = self._temporary_error(response, retried)
                delay = max(delay, _retry_after(response.headers.get("Retry-After", "")))
            if time.monotonic() + delay >= end:
                raise self._gave_up(cause) from cause
            yield delay
            backoff, retried = min(2 * backoff, LONGEST_BACKOFF), True

    def _gave_up(self, cause: Exception) -> GaveUpError:
        why = (str(cause) or type(cause).__name__).removesuffix(".")
        return GaveUpError(f"The client gave up: {why}. {self.advice}", self.ticket)

    def _request(self, path: str, body: bytes | None, headers: Mapping[str, str], held: float) -> httpx.Request:
        headers = {"Authorization": f"Bearer {self.server.key}", "User-Agent": "countersign-python", **headers}
        if body:
            headers = {"Content-Type": "application/json", **headers}
        left = max(self.left(), 0.001)
        timeout = httpx.Timeout(min(ATTEMPT_LIMIT, left), read=min(ATTEMPT_LIMIT + held, left))
        method, url = "POST" if body else "GET", self.server.url + path
        return httpx.Request(method, url, content=body, headers=headers, extensions={"timeout": timeout.as_dict()})

    def _temporary_error(self, response: httpx.Response, retried: bool) -> APIError:
        """Return the error of a response that is worth a retry. Raise that of any other."""
        status = response.status_code
        problem = json_with("request_id", "code", "detail")(response) or {}
        busy = status >= 500 or status in (408, 429) or problem.get("code") == "idempotency_in_progress"
        from_proxy = not problem and self.ticket is not None  # the URL was right, so the service is away
        wrong_key = "auth-failures" in problem.get("violated-policies", ())
        if wrong_key or not (busy or from_proxy):
            raise APIError(status, problem, self.advice if self.ticket or retried else "", self.ticket)
        return APIError(status, problem)


def _retry_after(text: str) -> float:
    """Read seconds or a date as seconds from now."""
    try:
        return float(text) if text.isdecimal() else parsedate_to_datetime(text).timestamp() - time.time()
    except ValueError:
        return 0.0
