"""The API's documents, which openapi.yaml describes. A newer server can add fields and states."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Any, Literal, TypedDict

import httpx

Effect = Literal["yes", "no", "unknown"]

# Python 3.10 has no NotRequired, so a base class has the fields that are always there.


class _Call(TypedDict):
    upstream: str
    method: str
    path: str


class Call(_Call, total=False):
    """An HTTP call to be approved and sent. A str or bytes body is sent as it is, and any other value as JSON."""

    query: Mapping[str, str | int | bool | Sequence[str]]
    headers: Mapping[str, str]
    body: object
    justification: str
    on_behalf_of: str
    callback: Mapping[str, object]
    not_before: str | datetime
    supersedes: str
    metadata: Mapping[str, str]


class Filter(TypedDict, total=False):
    """Selects the tickets of a list."""

    state: str | Sequence[str]
    took_effect: str | Sequence[str]
    created_after: str | date
    created_before: str | date
    caller: str
    rule: str
    upstream: str
    person: str
    path: str
    q: str
    report: str
    metadata: str | Mapping[str, str]
    page_size: int


class _Question(TypedDict):
    person: str
    text: str
    asked_at: str


class Question(_Question, total=False):
    number: int
    answer: str


class Finding(TypedDict):
    outcome: str
    reason: str
    person: str
    at: str


class _TicketSummary(TypedDict):
    id: str
    state: str
    done: bool
    took_effect: Effect | None
    reason: str
    error: dict[str, Any] | None
    metadata: dict[str, str]
    send_state: str
    may_have_been_made: bool
    version: int
    caller: str
    on_behalf_of: str
    requesters: list[str]
    approvers: list[str]
    upstream: str
    method: str
    path: str
    query: str
    raw_query: str
    justification: str
    callback: dict[str, Any]
    rule: str
    digest: str
    fingerprint: str
    created_at: str
    updated_at: str
    expires_at: str
    approved_at: str | None
    execute_by: str | None
    execution_started_at: str | None
    finished_at: str | None
    cancel_requested_at: str | None
    not_before: str | None
    supersedes: str | None
    superseded_by: str | None
    stalled: dict[str, Any] | None
    links: dict[str, Any]


class TicketSummary(_TicketSummary, total=False):
    """A ticket in a list."""

    finding: Finding
    report: dict[str, Any]
    summary: dict[str, Any]
    waiting: dict[str, Any]
    run: dict[str, Any]
    in_run: dict[str, Any]
    names: dict[str, str]
    requester_proved: bool
    result_truncated: bool


class _Ticket(TicketSummary):
    question: Question | None
    waiting_for: list[str]
    stage: dict[str, Any] | None
    decisions: list[dict[str, Any]]
    break_glass: dict[str, Any] | None
    notification: dict[str, Any]
    evidence: dict[str, Any]
    on_hold: str


class Ticket(_Ticket, total=False):
    """One call and its state. Trust took_effect, which is None until the ticket is done."""

    warnings: list[str]
    minor_warnings: list[str]
    remarks: list[str]
    upstream_key: str
    reads: bool
    grant: dict[str, Any]
    grant_offer: dict[str, Any]
    duplicate: dict[str, Any]


class _CallbackData(TypedDict):
    ticket_id: str
    caller: str
    state: str
    done: bool
    sequence: int
    version: int
    metadata: dict[str, str]
    links: dict[str, str]
    error: dict[str, Any] | None
    result: dict[str, Any] | None
    result_omitted: str | None
    evidence: dict[str, Any]


class CallbackData(_CallbackData, total=False):
    took_effect: Effect
    send_state: str
    may_have_been_made: bool
    reason: str
    finding: Finding
    question: Question
    report: dict[str, Any]
    upstream: str
    method: str
    path: str
    query: str
    rule: str
    form: str
    requesters: list[str]
    requester_emails: dict[str, str]
    approvers: list[str]
    superseded_by: str
    exit_status: int


class CallbackEvent(TypedDict):
    """The body of a callback."""

    type: str
    timestamp: str
    data: CallbackData


@dataclass(frozen=True)
class Result:
    """The upstream's response."""

    status: int
    headers: httpx.Headers = field(repr=False)
    body: Any
    """JSON is parsed, other text is a str, and binary data is bytes. An empty body is None."""
    content: bytes = field(repr=False)
    """The exact body."""
    ticket: Ticket = field(repr=False)
