"""The two clients. They only perform the steps of an Operation."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, cast

import httpx

from ._core import Operation
from ._encode import encode_filter
from ._handlers import call_async, call_sync
from ._retry import Steps, T, check_server
from .types import Call, Filter, Question, Result, Ticket, TicketSummary

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

# A handler gets each question of an approver once. It returns the answer, or None to leave that to a person.
Handler = Callable[[Question, Ticket], str | None]
AsyncHandler = Callable[[Question, Ticket], Awaitable[str | None] | str | None]

# Each waiting call holds a connection, so a limit would make the other requests wait for approvers.
LIMITS = httpx.Limits(max_connections=None, max_keepalive_connections=20)


class Countersign:
    """A client of one caller. Threads can share it.

    url and key default to COUNTERSIGN_URL and COUNTERSIGN_KEY. allow_http allows plain http to another host, which
    exposes the key to the network. A timeout is in seconds. It raises GaveUpError, and does not cancel the ticket.
    """

    def __init__(
        self,
        url: str | None = None,
        key: str | None = None,
        *,
        allow_http: bool = False,
        http_client: httpx.Client | None = None,
    ) -> None:
        self._server = check_server(url, key, allow_http)
        self._http = http_client or httpx.Client(limits=LIMITS, trust_env=not self._server.local)

    def call(
        self,
        *,
        idempotency_key: str,
        timeout: float | None = None,
        on_question: Handler | None = None,
        **call: Unpack[Call],
    ) -> Result:
        """Submit a call, wait for its end, and return the upstream's response. Raise an error unless it took effect."""
        return self._run(Operation(self._server, timeout).call(call, idempotency_key, on_question))

    def submit(self, *, idempotency_key: str, timeout: float | None = None, **call: Unpack[Call]) -> Ticket:
        """Submit a call, and return its ticket. That does not mean that the call was approved or sent."""
        return self._run(Operation(self._server, timeout).submit(call, idempotency_key))

    def wait(self, ticket_id: str, *, timeout: float | None = None, on_question: Handler | None = None) -> Ticket:
        """Return the ticket once it has ended, in any way. Read its took_effect."""
        return self._run(Operation(self._server, timeout).wait(ticket_id, on_question))

    def get(self, ticket_id: str, *, timeout: float | None = None) -> Ticket:
        """Return the ticket as it is now."""
        return self._run(Operation(self._server, timeout).get(ticket_id))

    def cancel(self, ticket_id: str, *, reason: str | None = None, timeout: float | None = None) -> Ticket:
        """Cancel a call. If the ticket is then not done, the call is already being sent."""
        return self._run(Operation(self._server, timeout).cancel(ticket_id, reason))

    def answer(
        self, ticket_id: str, answer: str, *, question: int | None = None, timeout: float | None = None
    ) -> Ticket:
        """Answer the question with this number, or else the open one."""
        return self._run(Operation(self._server, timeout).answer(ticket_id, answer, question))

    def list(self, *, timeout: float | None = None, **filters: Unpack[Filter]) -> Iterator[TicketSummary]:
        """Yield the caller's tickets, newest first, from all pages. The timeout applies to each page."""
        query = encode_filter(filters)
        while True:
            page = self._run(Operation(self._server, timeout).page(query))
            yield from page["items"]
            if not page["next_page_token"]:
                return
            query["page_token"] = page["next_page_token"]

    def close(self) -> None:
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run(self, steps: Steps[T]) -> T:
        resume = partial(steps.send, None)
        while True:
            try:
                step = resume()
            except StopIteration as end:
                return cast(T, end.value)
            if isinstance(step, httpx.Request):
                try:
                    resume = partial(steps.send, self._http.send(step, follow_redirects=False))
                except (httpx.RequestError, RuntimeError) as lost:
                    resume = partial(steps.throw, lost)
            elif callable(step):
                resume = partial(steps.send, call_sync(step))
            else:
                time.sleep(step)
                resume = partial(steps.send, None)


class AsyncCountersign:
    """A client of one caller, for asyncio.

    url and key default to COUNTERSIGN_URL and COUNTERSIGN_KEY. allow_http allows plain http to another host, which
    exposes the key to the network. A timeout is in seconds. It raises GaveUpError, and does not cancel the ticket.
    """

    def __init__(
        self,
        url: str | None = None,
        key: str | None = None,
        *,
        allow_http: bool = False,
        http_client: httpx.AsyncClient | None = None,
    ) -> None:
        self._server = check_server(url, key, allow_http)
        self._given = http_client
        self._own: tuple[asyncio.AbstractEventLoop, httpx.AsyncClient] | None = None

    async def call(
        self,
        *,
        idempotency_key: str,
        timeout: float | None = None,
        on_question: AsyncHandler | None = None,
        **call: Unpack[Call],
    ) -> Result:
        """Submit a call, wait for its end, and return the upstream's response. Raise an error unless it took effect."""
        return await self._run(Operation(self._server, timeout).call(call, idempotency_key, on_question))

    async def submit(self, *, idempotency_key: str, timeout: float | None = None, **call: Unpack[Call]) -> Ticket:
        """Submit a call, and return its ticket. That does not mean that the call was approved or sent."""
        return await self._run(Operation(self._server, timeout).submit(call, idempotency_key))

    async def wait(
        self, ticket_id: str, *, timeout: float | None = None, on_question: AsyncHandler | None = None
    ) -> Ticket:
        """Return the ticket once it has ended, in any way. Read its took_effect."""
        return await self._run(Operation(self._server, timeout).wait(ticket_id, on_question))

    async def get(self, ticket_id: str, *, timeout: float | None = None) -> Ticket:
        """Return the ticket as it is now."""
        return await self._run(Operation(self._server, timeout).get(ticket_id))

    async def cancel(self, ticket_id: str, *, reason: str | None = None, timeout: float | None = None) -> Ticket:
        """Cancel a call. If the ticket is then not done, the call is already being sent."""
        return await self._run(Operation(self._server, timeout).cancel(ticket_id, reason))

    async def answer(
        self, ticket_id: str, answer: str, *, question: int | None = None, timeout: float | None = None
    ) -> Ticket:
        """Answer the question with this number, or else the open one."""
        return await self._run(Operation(self._server, timeout).answer(ticket_id, answer, question))

    async def list(self, *, timeout: float | None = None, **filters: Unpack[Filter]) -> AsyncIterator[TicketSummary]:
        """Yield the caller's tickets, newest first, from all pages. The timeout applies to each page."""
        query = encode_filter(filters)
        while True:
            page = await self._run(Operation(self._server, timeout).page(query))
            for ticket in page["items"]:
                yield ticket
            if not page["next_page_token"]:
                return
            query["page_token"] = page["next_page_token"]

    async def aclose(self) -> None:
        await self._http().aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _http(self) -> httpx.AsyncClient:
        """Return the client of this event loop. Connections cannot outlive their loop, as after asyncio.run."""
        if self._given:
            return self._given
        loop, own = asyncio.get_running_loop(), self._own
        if own is None or own[0] is not loop:
            own = self._own = loop, httpx.AsyncClient(limits=LIMITS, trust_env=not self._server.local)
        return own[1]

    async def _run(self, steps: Steps[T]) -> T:
        http = self._http()
        resume = partial(steps.send, None)
        while True:
            try:
                step = resume()
            except StopIteration as end:
                return cast(T, end.value)
            if isinstance(step, httpx.Request):
                try:
                    resume = partial(steps.send, await http.send(step, follow_redirects=False))
                except (httpx.RequestError, RuntimeError) as lost:
                    resume = partial(steps.throw, lost)
            elif callable(step):
                resume = partial(steps.send, await call_async(step))
            else:
                await asyncio.sleep(step)
                resume = partial(steps.send, None)
